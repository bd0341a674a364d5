//! Gets the databases of a lost group back, as an operator does who follows the advice of each refusal.

use super::Clouds;
use crate::mixed::model::Database;
use crate::site::output;
use orion_api::admin::{Group, OperationStatus};

/// The words by which a refusal points to another copy.
const BETTER_COPY: &str = "more complete";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rescue {
    /// `orion recover`.
    Recovery,
    /// A takeover by the group of this server.
    At(usize),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Careful,
    Forced,
}

/// Tries `first`, and then each copy that a refusal names and that is among `left`. Returns the way that
/// worked.
///
/// A takeover by hand always needs `--force`. It is forced only after the copies that it names have refused
/// too, so it has no excuse for losing a write that the level covers. A recovery is never forced.
pub async fn rescue(clouds: &Clouds, database: &Database, first: Rescue, left: &[Rescue]) -> Rescue {
    let mut tried = vec![(Rescue::Recovery, Mode::Forced)];
    let (mut way, mut mode) = (first, Mode::Careful);
    loop {
        tried.push((way, mode));
        let Err(refusal) = attempt(clouds, database, way, mode).await else {
            return way;
        };
        clouds
            .journal
            .note(format_args!("{}", refusal.replace('\n', " ")));
        let named = || left.iter().filter(|other| names(clouds, &refusal, **other));
        let careful = named().map(|other| (*other, Mode::Careful));
        let forced = [&way]
            .into_iter()
            .chain(named())
            .map(|other| (*other, Mode::Forced));
        let next = careful.chain(forced).find(|next| !tried.contains(next));
        (way, mode) = next.unwrap_or_else(|| panic!("{database} cannot be rescued: {refusal}"));
    }
}

fn names(clouds: &Clouds, refusal: &str, way: Rescue) -> bool {
    let name = match way {
        Rescue::Recovery => "orion recover".to_owned(),
        Rescue::At(server) => format!("group \"{}\"", clouds.group(server)),
    };
    refusal.contains(BETTER_COPY) && refusal.contains(&name)
}

async fn attempt(clouds: &Clouds, database: &Database, way: Rescue, mode: Mode) -> Result<(), String> {
    let Rescue::At(taker) = way else {
        clouds
            .journal
            .note(format_args!("recover {}", database.place.group));
        let mut recover = clouds.server_of(database).site.nodes[0].command("recover");
        recover.arg("--group-is-lost");
        return output(recover).await.map(drop);
    };
    let site = &clouds.servers[taker].site;
    let options = if mode == Mode::Forced { " --force" } else { "" };
    let command = format!("promote {} --target-group {}{options}", database.name, site.group);
    clouds.journal.note(format_args!("{command}"));
    site.db(&command).await?;
    let is_done = |group: &Group| {
        group
            .takeovers
            .iter()
            .all(|takeover| takeover.status != OperationStatus::Running)
    };
    site.until("the takeover ends", is_done).await;
    Ok(())
}

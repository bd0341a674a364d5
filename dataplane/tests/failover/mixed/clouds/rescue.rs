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

/// Tries `first`, and then each copy that a refusal names and that is among `left`. Returns the way that
/// worked.
///
/// A takeover by hand always needs `--force`. It is forced only when it names no other copy that is left, so
/// it has no excuse for losing a write that the level covers.
pub async fn rescue(clouds: &Clouds, database: &Database, first: Rescue, left: &[Rescue]) -> Rescue {
    let mut untried = left.to_vec();
    let mut way = first;
    loop {
        untried.retain(|other| *other != way);
        let Err(refusal) = attempt(clouds, database, way, "").await else {
            return way;
        };
        if let Some(better) = untried.iter().find(|other| names(clouds, &refusal, **other)) {
            clouds.journal.note(format_args!("refused: {refusal}"));
            way = *better;
            continue;
        }
        assert!(
            way != Rescue::Recovery,
            "the recovery names no other copy: {refusal}"
        );
        let forced = attempt(clouds, database, way, " --force").await;
        forced.unwrap_or_else(|error| panic!("the takeover of {database} failed: {error}"));
        return way;
    }
}

fn names(clouds: &Clouds, refusal: &str, way: Rescue) -> bool {
    let name = match way {
        Rescue::Recovery => "orion recover".to_owned(),
        Rescue::At(server) => format!("group \"{}\"", clouds.group(server)),
    };
    refusal.contains(BETTER_COPY) && refusal.contains(&name)
}

async fn attempt(clouds: &Clouds, database: &Database, way: Rescue, options: &str) -> Result<(), String> {
    let Rescue::At(taker) = way else {
        clouds
            .journal
            .note(format_args!("recover {}", database.place.group));
        let mut recover = clouds.server_of(database).site.nodes[0].command("recover");
        recover.arg("--group-is-lost");
        return output(recover).await.map(drop);
    };
    let site = &clouds.servers[taker].site;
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

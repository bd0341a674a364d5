//! What happens to a database directly before a loss.

use super::{Clouds, sibling_of, standby_of};
use crate::mixed::deck::is_enabled;
use crate::mixed::ledger::{self, Ledger};
use crate::mixed::model::Database;
use crate::s3::FaultRates;
use orion_api::admin::Durability;
use rand::RngExt;
use rand::seq::IndexedRandom;
use rustix::process::Signal;
use std::time::Duration;
use tokio::time::sleep;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Prelude {
    /// The writers and readers just go on.
    Nothing,
    /// The archive cannot be written.
    StallArchive,
    /// The standby is paused.
    StallStandby,
    /// The database moves to the other source, which the loss then hits.
    Move,
    Branch,
    Import,
    Drop,
}

/// Each with its name for `ORION_WITHOUT`, and its weight.
const ALL: [(Prelude, &str, u32); 7] = [
    (Prelude::Nothing, "plain-loss", 1),
    (Prelude::StallArchive, "stall-archive", 3),
    (Prelude::StallStandby, "stall-standby", 3),
    (Prelude::Move, "move-and-loss", 3),
    (Prelude::Branch, "branch-and-loss", 1),
    (Prelude::Import, "import-and-loss", 1),
    (Prelude::Drop, "drop-and-loss", 1),
];

pub fn names() -> impl Iterator<Item = &'static str> {
    ALL.into_iter().map(|(_, name, _)| name)
}

impl Prelude {
    /// The model cannot say whether a new or dropped database outlives a loss that its level does not cover,
    /// so those preludes need the level `needed`.
    pub fn choose(clouds: &mut Clouds, database: &Database, needed: Durability) -> Prelude {
        let is_covered = clouds.level_of(database) >= needed;
        let is_possible = |prelude| match prelude {
            Prelude::Branch => is_covered && clouds.level >= needed,
            Prelude::Import => clouds.level >= needed,
            // A promotion names a database, so the group must keep one.
            Prelude::Drop => is_covered && clouds.model.live_on(database.place.server).count() > 1,
            // The same holds for a standby that has no copy of the moved database yet.
            Prelude::Move if needed < Durability::Standby => {
                clouds.model.live_on(prelude.source_of(database)).count() > 0
            }
            _ => true,
        };
        let mut possible = ALL.to_vec();
        possible.retain(|(prelude, name, _)| is_enabled(name) && is_possible(*prelude));
        let chosen = possible.choose_weighted(&mut clouds.rng, |(.., weight)| *weight);
        chosen.map_or(Prelude::Nothing, |(prelude, ..)| *prelude)
    }

    /// The source that has the database afterwards.
    pub fn source_of(self, database: &Database) -> usize {
        match self {
            Prelude::Move => sibling_of(database.place.server),
            _ => database.place.server,
        }
    }

    /// The faults that this leaves behind last until [`end_faults`].
    pub async fn perform(self, clouds: &mut Clouds, database: &Database) {
        let source = self.source_of(database);
        let (site, standby) = (
            &clouds.servers[source].site,
            &clouds.servers[standby_of(source)].site,
        );
        let pause = Duration::from_millis(clouds.rng.random_range(200..700));
        match self {
            Prelude::Nothing => sleep(pause).await,
            Prelude::StallArchive => {
                site.store.fail_those_with(Some("PUT /bucket/root/archive/"));
                sleep(pause).await;
            }
            Prelude::StallStandby => {
                standby.nodes[0].signal(Signal::STOP);
                sleep(pause).await;
            }
            Prelude::Move => {
                slow_down(clouds, standby_of(source));
                clouds.move_to(database, source).await;
            }
            Prelude::Branch => branch(clouds, database).await,
            Prelude::Import => import(clouds, source).await,
            Prelude::Drop => {
                let dropped = clouds
                    .server_of(database)
                    .client
                    .drop_database(&database.name)
                    .await;
                clouds.model.drop(database.id, dropped.expect("a drop"));
            }
        }
    }
}

/// Makes a standby take as long for a new copy as if the database were large.
pub fn slow_down(clouds: &Clouds, standby: usize) {
    clouds.servers[standby].site.store.make(FaultRates {
        slow: 1000,
        ..FaultRates::default()
    });
}

/// Ends the faults of the pair of a source.
pub fn end_faults(clouds: &Clouds, source: usize) {
    clouds.servers[source].site.store.fail_those_with(None);
    let standby = &clouds.servers[standby_of(source)];
    standby.calm_store();
    standby.site.nodes[0].signal(Signal::CONT);
}

/// The parent's writers pause, so that the rows of the branch are known without a read of it.
async fn branch(clouds: &mut Clouds, parent: &Database) {
    clouds.aim_writers(|database| database.id != parent.id).await;
    let rows = clouds.server_of(parent).durable_rows(&parent.name).await;
    let command = format!("branch {} {}", parent.name, clouds.new_name());
    add(clouds, parent.place.server, &command, &rows).await;
}

async fn import(clouds: &mut Clouds, source: usize) {
    let folder = tempfile::tempdir().expect("a folder");
    let (file, row) = (folder.path().join("import.db"), clouds.writers.next_row());
    let fill = format!("{}; INSERT INTO ledger (n) VALUES ({row})", ledger::CREATE);
    let connection = rusqlite::Connection::open(&file).expect("a file");
    connection.execute_batch(&fill).expect("filled");
    let command = format!("import {} {}", clouds.new_name(), file.display());
    add(clouds, source, &command, &[row]).await;
}

/// Runs a command that creates the next database with these rows.
async fn add(clouds: &mut Clouds, source: usize, command: &str, rows: &[i64]) {
    let site = &clouds.servers[source].site;
    site.db(command).await.expect(command);
    let created = site.database(clouds.new_name().as_str()).await;
    clouds
        .model
        .add(created, clouds.place(source), Ledger::with_rows(rows));
}

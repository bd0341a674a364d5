//! A [`Survey`] notes what the entries after a gap say about each database, without applying any page.

use super::entries::{self, Found};
use crate::archive::chain::Chain;
use crate::archive::{Error, Replayed};
use crate::group::Replay;
use openraft::entry::RaftEntry;
use orion_api::{DatabaseId, Epoch, Version};
use orion_core::entry::{Commit, Kind, Materialized, Pages, Tie, TransactionPart};
use orion_raft::raft::Entry;
use orion_storage::base::{Bases, Checkpoint};
use std::collections::HashMap;
use std::ops::{Range, RangeInclusive};
use uuid::Uuid;

/// What the archive has after its first defect.
#[derive(Default)]
pub(super) struct Survey {
    /// The indexes of the readable entries.
    pub(super) runs: Vec<Range<u64>>,
    /// The transactions across databases, in the order of the log.
    pub(super) ties: Vec<Tie>,
    /// The group's format level before the defect.
    pub(super) format_level: u32,
    timelines: HashMap<(DatabaseId, Epoch), Timeline>,
    /// The index after the last place where entries may be missing.
    whole_from: u64,
}

/// What the entries say about one epoch of one database.
#[derive(Clone, Default)]
pub(super) struct Timeline {
    /// The versions whose pages are in the archive, as runs without holes.
    commits: Vec<RangeInclusive<Version>>,
    /// The versions of its large commits, whose pages are in their own bases.
    large_commits: Vec<Version>,
    /// The highest version that an entry names.
    pub(super) newest: Version,
    /// Its images in packs, oldest first.
    pub(super) images: Vec<Checkpoint>,
    /// The bases that entries have switched it to.
    pub(super) bases: Vec<Epoch>,
    /// The index of the last entry that shows which version it had at that point.
    shown_at: Option<u64>,
    /// The transaction whose chunks came last, and how many of them came without a hole.
    chunks: (u64, u32),
}

impl Timeline {
    /// The last version that the archive's commits lead to from `start`.
    pub(super) fn reach(&self, start: Version) -> Version {
        let run = self.commits.iter().find(|run| run.contains(&start.next()));
        run.map_or(start, |run| *run.end())
    }

    /// The last version up to which the archive has the entry of every commit after `start`.
    pub(super) fn logged_until(&self, start: Version) -> Version {
        let mut version = self.reach(start);
        while self.large_commits.contains(&version.next()) {
            version = self.reach(version.next());
        }
        version
    }

    fn add_commit(&mut self, version: Version) {
        match self.commits.last_mut() {
            Some(run) if run.end().next() == version => *run = *run.start()..=version,
            Some(run) if run.contains(&version) => {}
            _ => self.commits.push(version..=version),
        }
    }
}

impl Survey {
    /// Reads the entries after the end of `replayed`. Afterwards that has every database which they bring to the
    /// group, each with the pages that it had at the defect or at its arrival.
    pub(super) async fn take(chain: &Chain, replayed: &mut Replayed) -> Result<Survey, Error> {
        let mut survey = Survey {
            format_level: replayed.state.catalog().format_level(),
            ..Survey::default()
        };
        let state = &mut replayed.state;
        let visit = |found: Found<'_>| match found {
            Found::Entry(entry, _) => survey.note(entry, state),
            Found::Damage => {
                survey.whole_from = u64::MAX;
                Ok(())
            }
        };
        entries::each(chain, replayed.next, visit).await?;
        Ok(survey)
    }

    pub(super) fn timeline(&self, database: DatabaseId, epoch: Epoch) -> Timeline {
        let timeline = self.timelines.get(&(database, epoch));
        timeline.cloned().unwrap_or_default()
    }

    /// Whether no commit can be missing after the newest version of a timeline.
    pub(super) fn shows_end_of(&self, timeline: &Timeline) -> bool {
        timeline.shown_at.is_some_and(|index| index >= self.whole_from)
    }

    fn note(&mut self, entry: &Entry, state: &mut Replay) -> Result<(), Error> {
        let index = entry.index();
        match self.runs.last_mut() {
            Some(run) if run.end == index => run.end += 1,
            _ => self.runs.push(index..index + 1),
        }
        if let Some(run) = self.runs.last() {
            self.whole_from = run.start;
        }
        let mut parts = Vec::new();
        for kind in state.commands_after_gap(entry)? {
            match kind {
                Kind::Commit(commit) => parts.extend(self.note_commit(commit, index)),
                Kind::Pages(chunk) => self.note_chunk(chunk),
                Kind::Materialized(materialized) => self.note_checkpoint(materialized),
                // A drop would discard the pages that the database starts with.
                Kind::Drop(_) => {}
                _ if !state.apply_after_gap(entry.log_id(), kind)? => {}
                Kind::Create(create) => self.note_arrival(&create.database, index),
                Kind::Import(import) => self.note_arrival(&import.create.database, index),
                _ => {}
            }
        }
        // Below level 8, only the shared entry shows a transaction.
        if is_joint(entry) {
            for (position, own) in parts.iter().copied().enumerate() {
                let earlier = parts[..position].iter().copied();
                self.ties.extend(earlier.map(|other| Tie { own, other }));
            }
        }
        Ok(())
    }

    fn timeline_mut(&mut self, database: &[u8], epoch: u64) -> Option<&mut Timeline> {
        let key = (id_of(database)?, Epoch(epoch));
        Some(self.timelines.entry(key).or_default())
    }

    fn note_arrival(&mut self, database: &[u8], index: u64) {
        if let Some(timeline) = self.timeline_mut(database, 1) {
            timeline.shown_at = Some(index);
        }
    }

    fn note_commit(&mut self, commit: &Commit, index: u64) -> Option<TransactionPart> {
        let body = commit.body().ok()?;
        let version = body.base_version().next();
        self.ties.extend(body.records.iter().filter_map(Tie::of));
        let timeline = self.timeline_mut(&body.database, body.epoch)?;
        timeline.newest = timeline.newest.max(version);
        timeline.shown_at = Some(index);
        match &body.new_base {
            Some(base) => {
                timeline.bases.push(Epoch(base.number));
                timeline.large_commits.push(version);
            }
            None if body.parts == 0 || timeline.chunks == (body.transaction, body.parts) => {
                timeline.add_commit(version);
            }
            None => {}
        }
        Some(TransactionPart {
            database: body.database()?,
            epoch: body.epoch(),
            version,
        })
    }

    fn note_chunk(&mut self, chunk: &Pages) {
        if let Some(timeline) = self.timeline_mut(&chunk.database, chunk.epoch)
            && !chunk.pages.is_empty()
            && (chunk.part == 0 || timeline.chunks == (chunk.transaction, chunk.part))
        {
            timeline.chunks = (chunk.transaction, chunk.part + 1);
        }
    }

    /// A checkpoint is a committed version of its epoch, even if the state machine has refused the command.
    fn note_checkpoint(&mut self, materialized: &Materialized) {
        let Some(timeline) = self.timeline_mut(&materialized.database, materialized.epoch) else {
            return;
        };
        timeline.newest = timeline.newest.max(Version(materialized.version));
        match named_by(materialized) {
            Some(at) if Bases::is_pack(at.epoch) => timeline.images.push(at),
            Some(at) => timeline.bases.push(at.epoch),
            None => {}
        }
    }
}

fn is_joint(entry: &Entry) -> bool {
    let openraft::EntryPayload::Normal(proposal) = &entry.payload else {
        return false;
    };
    matches!(&proposal.command.kind, Some(Kind::Batch(batch)) if batch.joint_term.is_some())
}

pub(super) fn id_of(bytes: &[u8]) -> Option<DatabaseId> {
    bytes.try_into().ok().map(DatabaseId::from_bytes)
}

/// The checkpoint, if the command names its pack or its base.
fn named_by(materialized: &Materialized) -> Option<Checkpoint> {
    Some(Checkpoint {
        database: id_of(&materialized.database)?,
        epoch: Epoch(materialized.base?),
        version: Version(materialized.version),
        id: Uuid::from_slice(&materialized.checkpoint).ok()?,
    })
}

//! Models the state that a node derives from a log: `overlay::Snapshot` without page bytes, under the
//! production rules of the state machine.

use super::store::{Store, epoch_of};
use super::{InjectedBug, NEW, OLD, PAGES, Pages, Protocol, State};
use crate::group::rules::{self, Position};
use orion_api::{Epoch, Version};

#[derive(Clone, Copy, Debug, Hash, PartialEq, Eq)]
pub(super) enum Entry {
    Blank,
    Commit {
        epoch: Epoch,
        base: u64,
        page: usize,
        content: u64,
    },
    Materialized {
        epoch: Epoch,
        version: u64,
        checkpoint: usize,
    },
}

#[derive(Clone, Debug, Default)]
pub(super) struct Applied {
    pub(super) version: u64,
    pub(super) materialized: u64,
    pub(super) checkpoint: Option<usize>,
    /// Version and content.
    overlay: [Option<(u64, u64)>; PAGES],
    /// What each page must be: how many commits of it were applied.
    pub(super) truth: Pages,
}

impl Applied {
    /// After the first `entries` of an incarnation's log.
    pub(super) fn of(protocol: &Protocol, state: &State, life: usize, entries: usize) -> Applied {
        let mut applied = Applied::default();
        if let (NEW, Some(seed)) = (life, state.takeover.seed) {
            // The expected pages come from the old log, not from the result of the takeover.
            let version = state.store.checkpoints[seed].version;
            for entry in &state.groups[OLD].log {
                if applied.version < version {
                    applied.apply(protocol, OLD, entry);
                }
            }
            applied.rebase(version, seed);
        }
        for entry in &state.groups[life].log[..entries] {
            applied.apply(protocol, life, entry);
        }
        applied
    }

    fn apply(&mut self, protocol: &Protocol, life: usize, entry: &Entry) {
        let at = Position {
            epoch: epoch_of(life),
            version: Version(self.version),
            materialized: Version(self.materialized),
        };
        let read = |epoch| {
            if protocol.makes(InjectedBug::AnyEpoch) {
                at.epoch
            } else {
                epoch
            }
        };
        match *entry {
            Entry::Blank => {}
            Entry::Commit {
                epoch,
                base,
                page,
                content,
            } => {
                if rules::commit(&at, read(epoch), Version(base)).is_ok()
                    || protocol.makes(InjectedBug::AnyBaseVersion)
                {
                    self.version += 1;
                    self.overlay[page] = Some((self.version, content));
                    self.truth[page] += 1;
                }
            }
            Entry::Materialized {
                epoch,
                version,
                checkpoint,
            } => {
                if rules::materialized(&at, read(epoch), Version(version)).is_ok()
                    || protocol.makes(InjectedBug::AnyCheckpoint)
                {
                    self.rebase(version, checkpoint);
                }
            }
        }
    }

    /// Drops the overlay changes that a checkpoint of `version` contains.
    pub(super) fn rebase(&mut self, version: u64, checkpoint: usize) {
        self.version = self.version.max(version);
        (self.materialized, self.checkpoint) = (version, Some(checkpoint));
        for slot in &mut self.overlay {
            *slot = slot.filter(|(changed, _)| *changed > version);
        }
    }

    /// A page as it is read.
    pub(super) fn page(&self, store: &Store, page: usize) -> u64 {
        self.overlay[page].map_or_else(|| store.pages(self.checkpoint)[page], |(_, content)| content)
    }

    /// What a base lacks of it.
    pub(super) fn changes(&self) -> Changes {
        Changes {
            version: self.version,
            pages: self.overlay.map(|slot| slot.map(|(_, content)| content)),
        }
    }
}

/// Pages that are still to be written for a checkpoint of `version`.
#[derive(Clone, Copy, Debug, Hash, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Changes {
    pub(super) version: u64,
    pub(super) pages: [Option<u64>; PAGES],
}

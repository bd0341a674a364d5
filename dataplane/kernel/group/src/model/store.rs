//! Models the object store: a base for each epoch, their checkpoints, and the owner chain.
//!
//! SlateDB is modelled by its guarantees: only the last writer to open a base can write and create
//! checkpoints. Every write is durable at once, which is the worst case. Put-if-absent of one object is
//! atomic.

use super::machine::Changes;
use super::{InjectedBug, NEW, OLD, Pages, Protocol};
use orion_api::{DatabaseId, Epoch, Version};
use orion_core::page::Chain;
use orion_storage::base::Checkpoint;
use orion_storage::owner::{self, Added, Cause, Claim, Incarnation, Owner};
use uuid::Uuid;

pub(super) fn epoch_of(life: usize) -> Epoch {
    Epoch(life as u64 + 1)
}

#[derive(Clone, Debug, Default, Hash, PartialEq, Eq)]
pub(super) struct Store {
    pub(super) bases: [Base; 2],
    /// Known elsewhere by their places here.
    pub(super) checkpoints: Vec<Stored>,
    /// The second entry of the owner chain, with its checkpoint.
    pub(super) successor: Option<(Cause, Option<usize>)>,
}

#[derive(Clone, Debug, Default, Hash, PartialEq, Eq)]
pub(super) struct Base {
    /// How many writers it has had.
    pub(super) opened: u8,
    pub(super) head: Pages,
}

#[derive(Clone, Debug, Hash, PartialEq, Eq)]
pub(super) struct Stored {
    pub(super) life: usize,
    pub(super) version: u64,
    pages: Pages,
}

/// What came of one write to a base.
pub(super) enum Written {
    Fenced,
    /// A page; these are left.
    Page(Changes),
    Checkpoint(usize),
}

impl Store {
    pub(super) fn pages(&self, checkpoint: Option<usize>) -> Pages {
        checkpoint.map_or(Pages::default(), |at| self.checkpoints[at].pages)
    }

    /// A writer, which fences those before it.
    pub(super) fn open(&mut self, life: usize) -> u8 {
        self.bases[life].opened += 1;
        self.bases[life].opened
    }

    /// The next page that changed, or else the checkpoint.
    pub(super) fn write(
        &mut self,
        protocol: &Protocol,
        life: usize,
        writer: u8,
        mut changes: Changes,
    ) -> Written {
        let base = &mut self.bases[life];
        if writer != base.opened && !protocol.makes(InjectedBug::NoFencing) {
            return Written::Fenced;
        }
        for (page, stored) in base.head.iter_mut().enumerate() {
            if let Some(content) = changes.pages[page].take() {
                *stored = content;
                return Written::Page(changes);
            }
        }
        self.checkpoints.push(Stored {
            life,
            version: changes.version,
            pages: base.head,
        });
        Written::Checkpoint(self.checkpoints.len() - 1)
    }

    /// Claims the second epoch. Claims of one cause are of one operation.
    pub(super) fn claim(&mut self, protocol: &Protocol, cause: Cause, checkpoint: Option<usize>) -> Claim {
        let next = self.owner(NEW, cause, checkpoint);
        let first = self.owner(OLD, Cause::Created, None);
        if let Some(tombstone) = owner::follows(&next, Some(first)).expect("there is no gap") {
            return Claim::Lost(tombstone);
        }
        let added = match self.successor {
            Some((cause, at)) if !protocol.makes(InjectedBug::OverwrittenOwner) => {
                Added::Occupied(self.owner(NEW, cause, at))
            }
            _ => {
                self.successor = Some((cause, checkpoint));
                Added::Now
            }
        };
        owner::outcome(&next, added)
    }

    fn owner(&self, life: usize, cause: Cause, checkpoint: Option<usize>) -> Owner {
        let checkpoint = checkpoint.map(|at| self.checkpoint(at));
        Owner {
            database: database(),
            epoch: epoch_of(life),
            group: "main".parse().expect("a name"),
            incarnation: Incarnation(epoch_of(life).0),
            start_version: checkpoint.map_or(Version(0), |checkpoint| checkpoint.version),
            checkpoint,
            chain: Chain::START,
            cause,
            operation: Uuid::from_u128(cause as u128),
        }
    }

    /// The checkpoint in the form that production functions take. [`place_of`] is the inverse.
    pub(super) fn checkpoint(&self, at: usize) -> Checkpoint {
        Checkpoint {
            database: database(),
            epoch: epoch_of(self.checkpoints[at].life),
            version: Version(self.checkpoints[at].version),
            id: Uuid::from_u128(at as u128),
        }
    }
}

pub(super) fn place_of(checkpoint: Checkpoint) -> usize {
    checkpoint.id.as_u128() as usize
}

fn database() -> DatabaseId {
    DatabaseId::from_bytes([7; 16])
}

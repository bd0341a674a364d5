//! A [`History`] tells whether changes that a webhook has delivered may have been undone since.

use orion_engine::database::Database;
use serde::{Deserialize, Serialize};

/// The low bits, which hold the version of the last restore in place.
const VERSION_BITS: u32 = 48;

/// The last restore in place of a database, and its last recovery or takeover that may have lost writes.
///
/// It is stored as one integer. The low bits are the restore's version, and the bits above them the epoch of
/// the loss.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct History(u64);

impl History {
    pub fn of(database: &Database) -> History {
        let entry = database.entry();
        History((entry.lifetime_lossy_epoch().0 % (1 << 15)) << VERSION_BITS | entry.lifetime_restored().0)
    }

    /// Whether a recovery or a takeover, and no restore, separates this history from an earlier one.
    pub fn has_only_lost_writes_since(self, earlier: History) -> bool {
        self != earlier && (self.0 ^ earlier.0).is_multiple_of(1 << VERSION_BITS)
    }

    /// Why a webhook that was started in another history must stop.
    pub fn break_since(self, earlier: Option<History>) -> Option<&'static str> {
        match earlier {
            Some(earlier) if earlier == self => None,
            Some(earlier) if self.has_only_lost_writes_since(earlier) => Some(
                "the database was recovered or taken over, and may have lost writes that the receiver already has",
            ),
            _ => Some("the database was restored in place, so the receiver may have changes that are undone"),
        }
    }
}

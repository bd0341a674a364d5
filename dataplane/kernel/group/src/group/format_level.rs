//! The group's *format level* limits which entries may be proposed, so that members of different releases can
//! read each other's entries.
//!
//! Each release reads levels N and N − 1, and each member records its highest level in the membership. The
//! leader raises the group's level with an entry once all members can read the new level. Until then a
//! release can be rolled back. Afterwards the older release refuses to start, and names the level that it
//! lacks.
//!
//! INVARIANT: an entry of a level is proposed only after every member has declared that it reads that level.
//! A node that cannot read it is not admitted afterwards. Tested by
//! `the_level_is_raised_when_all_members_read_it`, `a_release_that_is_too_old_is_refused`,
//! `no_old_release_joins_during_a_level_raise_whose_client_left`.

use super::{Error, Group};
use orion_core::entry::{Kind, SetFormatLevel};
use orion_raft::raft::Place;

impl Group {
    /// The newest level that all members read.
    pub fn readable_format(&self) -> u32 {
        let metrics = self.metrics();
        let members = metrics.membership_config.membership().nodes();
        members.map(|(_, place)| place.format_level).min().unwrap_or(0)
    }

    /// On the leader: records this node's highest format level in the membership, and whether it has a root
    /// key.
    pub async fn note_own_format(&self) -> Result<(), Error> {
        let _one = self.changing_members.begin().await;
        let metrics = self.metrics();
        let has_root_key = self.keys().has_root_key();
        match metrics.membership_config.membership().get_node(&self.node.0) {
            Some(place) if (place.format_level, place.has_root_key) != (self.reads_format, has_root_key) => {
                let place = Place {
                    format_level: self.reads_format,
                    has_root_key,
                    ..place.clone()
                };
                self.set_place(self.node, place).await
            }
            _ => Ok(()),
        }
    }

    /// Waits until the group writes what this release cannot read.
    pub(super) async fn outgrown(&self) -> Error {
        let mut unreadable = self.catalog.unreadable_level.subscribe();
        // The catalog lives as long as the group, so the sender is never dropped during this wait.
        let level = unreadable
            .wait_for(|level| *level > 0)
            .await
            .map_or(0, |level| *level);
        Error::FormatLevel {
            level,
            reads: self.reads_format,
        }
    }

    /// On the leader: raises the format level to `level`. Succeeds without a change if it is already that
    /// high.
    pub async fn raise_format(&self, level: u32) -> Result<(), Error> {
        self.check_leads()?;
        // No node may join during the change.
        let one = self.changing_members.begin().await;
        if level <= self.catalog.format_level() {
            return Ok(());
        }
        let readable = self.readable_format();
        if level > readable {
            let message = format!("a member supports format levels only up to {readable}");
            return Err(Error::Membership(message));
        }
        let set = Kind::SetFormatLevel(SetFormatLevel { level });
        self.write_within(Some(one), set).await.map(drop)
    }
}

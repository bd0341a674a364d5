//! Reports the progress of a requested key rotation, which revokes a database's tokens, in the condition
//! TokensRotated.

use crate::ROTATE_TOKEN;
use crate::planner::Planner;
use orion_crds::database::{condition, reason};

/// How far another key for a database's tokens is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rotation {
    /// There is no Secret with its tokens: people sign them themselves.
    NoSecrets,
    /// The group does not require tokens.
    NoTokens,
    /// Its group still writes a format without keys of databases.
    OldFormat,
    /// The name of the key Secret is taken by a Secret with another owner.
    NameTaken(String),
    /// It is on its way; what is waited for.
    UnderWay(String),
    /// Nothing is to be done.
    Done,
}

impl Planner<'_> {
    /// Only where the annotation is set, or a key that was lost cannot be replaced.
    pub(super) fn report_tokens(&mut self) {
        let annotations = self.observed.database.metadata.annotations.as_ref();
        let is_asked = annotations.is_some_and(|annotations| annotations.contains_key(ROTATE_TOKEN));
        let rotation = &self.observed.rotation;
        if !is_asked && !matches!(rotation, Rotation::NameTaken(_)) {
            return;
        }
        let taken;
        let (reason, message) = match rotation {
            Rotation::NoSecrets => (
                reason::NOT_SUPPORTED,
                "this server does not manage the database's tokens: create a key (`orion token keys`), sign new tokens (`orion token create`), and make the database trust that key (`orion db set-token-keys`)",
            ),
            Rotation::NoTokens => (reason::NOT_SUPPORTED, "the group does not require tokens"),
            Rotation::OldFormat => (
                reason::FORMAT_PENDING,
                "the group's format level does not support per-database keys; the rotation starts when the level is raised",
            ),
            Rotation::NameTaken(name) => {
                taken = format!(
                    "the Secret {name} is needed for the database's key but has another owner; delete it"
                );
                (reason::NAME_TAKEN, taken.as_str())
            }
            Rotation::UnderWay(what) => (reason::ROTATING_KEYS, what.as_str()),
            Rotation::Done => (
                reason::AS_WISHED,
                "the database's own key signs its tokens; older tokens are rejected",
            ),
        };
        self.set_condition(
            condition::TOKENS_ROTATED,
            *rotation == Rotation::Done,
            reason,
            message,
        );
    }
}

//! What is said of the wish that a database's tokens be revoked: how far the key is that takes the place of the present one.

use crate::ROTATE_TOKEN;
use crate::steps::Planner;
use orion_crds::database::{condition, reason};

/// How far another key for a database's tokens is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rotation {
    /// There is no Secret with its tokens: people sign them themselves.
    NoSecrets,
    /// Its group asks nobody for a token.
    NoTokens,
    /// Its group still writes a format without keys of databases.
    OldFormat,
    /// A Secret of somebody else's has the name of the one that its key would be in.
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
                "nobody keeps its tokens here: make a key (`orion token keys`), sign new ones (`orion token create`), and let the database count that key (`orion db set-token-keys`)",
            ),
            Rotation::NoTokens => (reason::NOT_SUPPORTED, "its group asks nobody for a token"),
            Rotation::OldFormat => (
                reason::FORMAT_PENDING,
                "its group still writes a format without keys of single databases; it begins when that is raised",
            ),
            Rotation::NameTaken(name) => {
                taken = format!(
                    "the Secret {name} belongs to somebody else, and a key is to be in it; delete it"
                );
                (reason::NAME_TAKEN, taken.as_str())
            }
            Rotation::UnderWay(what) => (reason::ROTATING_KEYS, what.as_str()),
            Rotation::Done => (
                reason::AS_WISHED,
                "a key of its own signs its tokens; those of before are refused",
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

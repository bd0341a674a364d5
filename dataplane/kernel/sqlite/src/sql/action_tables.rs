//! The tables in which `orion-actions` keeps its state.
//!
//! The change feed leaves them out, or a webhook would report its own progress for ever. Their rows make the server
//! act, so a token needs all rights on data to change them.

const NAMES: [&str; 5] = [
    "_orion_actions",
    "_orion_locks",
    "_orion_notifications",
    "_orion_saga_steps",
    "_orion_sagas",
];

pub(super) fn contain(table: &str) -> bool {
    NAMES.iter().any(|name| name.eq_ignore_ascii_case(table))
}

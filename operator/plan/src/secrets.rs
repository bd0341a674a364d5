//! The names of a Database's Secrets. Each Secret has exactly one purpose.

use orion_crds::Database;
use std::collections::BTreeSet;

/// The Secret of the application's token.
pub fn main_secret_name(database: &Database) -> String {
    let named = database.spec.connection.secret_name.clone();
    named.unwrap_or_else(|| format!("{}-db", own_name(database)))
}

/// The Secret of a database's own keys.
pub fn keys_secret_name(database: &Database) -> String {
    format!("{}-db-keys", own_name(database))
}

/// A Secret that is to hold two things: each would be written over the other for ever. The schema refuses
/// such a spec; one that is older than that rule still has it.
pub fn shared_secret(database: &Database) -> Option<String> {
    let mut taken = BTreeSet::from([keys_secret_name(database)]);
    let tokens = database.spec.tokens.iter().map(|token| token.secret_name.clone());
    let mut all = std::iter::once(main_secret_name(database)).chain(tokens);
    all.find(|name| !taken.insert(name.clone()))
}

fn own_name(database: &Database) -> &str {
    database.metadata.name.as_deref().unwrap_or_default()
}

//! The table `orion_buckets`. A built-in bucket has no row until it is first written.

use super::{FORMAT, integer, invalid, select, text};
use crate::state::Type;
use orion_api::Code;
use orion_api::hrana::ReadPolicy;
use orion_session::{Abort, Transaction};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;

/// The buckets that every database has.
pub(crate) const BUILT_IN: [(&str, Type); 3] = [
    ("kv", Type::Lww),
    ("set", Type::Orswot),
    ("counter", Type::PnCounter),
];

#[derive(Debug)]
pub(crate) struct Bucket {
    pub name: String,
    pub kind: Type,
    pub ttl_seconds: Option<u32>,
    pub consistency: Consistency,
    /// Tells this bucket from an earlier one of the same name.
    pub nonce: i64,
    /// Whether it has ever had a peer or received a message. Only then does a delete leave a tombstone.
    pub is_shared: bool,
    /// The number of the last change.
    pub sequence: i64,
}

impl Bucket {
    pub fn new(name: &str, kind: Type) -> Bucket {
        Bucket {
            name: name.to_owned(),
            kind,
            ttl_seconds: None,
            consistency: Consistency::Consistent,
            nonce: rand::random(),
            is_shared: false,
            sequence: 0,
        }
    }

    pub fn built_in(name: &str) -> Option<Bucket> {
        let found = BUILT_IN.iter().find(|(known, _)| *known == name);
        found.map(|(_, kind)| Bucket::new(name, *kind))
    }

    pub fn names(transaction: &mut Transaction<'_>) -> Result<BTreeSet<String>, Abort> {
        let stored: Vec<[String; 1]> = select(transaction, "SELECT name FROM orion_buckets", [])?;
        let built_in = BUILT_IN.map(|(name, _)| name.to_owned());
        Ok(stored.into_iter().flatten().chain(built_in).collect())
    }

    pub fn find(transaction: &mut Transaction<'_>, name: &str) -> Result<Option<Bucket>, Abort> {
        let sql = "SELECT format, shared, type, ttl_seconds, consistency, nonce, sequence \
                   FROM orion_buckets WHERE name = ?";
        match select::<(i64, i64, _, _, _, _, _)>(transaction, sql, [text(name)])?.pop() {
            None => Ok(Bucket::built_in(name)),
            Some((FORMAT, shared, kind, ttl_seconds, consistency, nonce, sequence)) => Ok(Some(Bucket {
                name: name.to_owned(),
                kind,
                ttl_seconds,
                consistency,
                nonce,
                is_shared: shared != 0,
                sequence,
            })),
            Some((format, ..)) => Err(invalid(format!(
                "bucket {name:?} has format {format}, but this release reads only format {FORMAT}"
            ))),
        }
    }

    pub fn get(transaction: &mut Transaction<'_>, name: &str) -> Result<Bucket, Abort> {
        let missing = || Abort::new(Code::NotFound, Bucket::missing(name));
        Bucket::find(transaction, name)?.ok_or_else(missing)
    }

    /// The message for a bucket that does not exist.
    pub fn missing(name: &str) -> String {
        format!("there is no bucket {name:?}")
    }

    pub fn save(&self, transaction: &mut Transaction<'_>) -> Result<(), Abort> {
        let sql = "INSERT INTO orion_buckets VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8) \
                   ON CONFLICT DO UPDATE SET ttl_seconds = ?4, consistency = ?5, shared = ?7, sequence = ?8";
        let row = [
            text(&self.name),
            integer(FORMAT),
            text(self.kind.to_string()),
            integer(self.ttl_seconds.map(i64::from)),
            text(self.consistency.to_string()),
            integer(self.nonce),
            integer(i64::from(self.is_shared)),
            integer(self.sequence),
        ];
        transaction.execute(sql, row).map(drop)
    }

    /// Takes the number for a change.
    pub fn advance(&mut self, transaction: &mut Transaction<'_>) -> Result<i64, Abort> {
        self.sequence = self.sequence.saturating_add(1);
        self.save(transaction).map(|()| self.sequence)
    }

    /// Deletes a bucket with its keys and peers. Returns whether it existed.
    pub fn delete(transaction: &mut Transaction<'_>, name: &str) -> Result<bool, Abort> {
        transaction.execute("DELETE FROM orion_bucket_keys WHERE bucket = ?", [text(name)])?;
        transaction.execute("DELETE FROM orion_bucket_peers WHERE bucket = ?", [text(name)])?;
        Ok(transaction.execute("DELETE FROM orion_buckets WHERE name = ?", [text(name)])? > 0)
    }

    /// Whether a write to this bucket leaves work for the background.
    pub fn needs_worker(&self) -> bool {
        self.is_shared || self.ttl_seconds.is_some()
    }
}

/// A bucket's name for its read policy.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Consistency {
    Eventual,
    Session,
    Consistent,
    Paranoid,
}

impl Consistency {
    pub fn read_policy(self) -> ReadPolicy {
        match self {
            Consistency::Eventual => ReadPolicy::Local,
            Consistency::Session => ReadPolicy::Session,
            Consistency::Consistent => ReadPolicy::Strong,
            Consistency::Paranoid => ReadPolicy::RevocationSafe,
        }
    }
}

impl fmt::Display for Consistency {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(formatter)
    }
}

//! The table `orion_bucket_peers`.

use super::{integer, select, text};
use crate::json;
use crate::state::Actor;
use orion_api::Value;
use orion_session::{Abort, Transaction};
use serde::Deserialize;

/// LIMIT: the peers of all buckets of a database. Each has a task and a connection.
pub(crate) const PEERS_MAX: usize = 64;

/// A peer of a bucket.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Peer {
    pub bucket: String,
    pub url: String,
    /// Encrypted with a random nonce, so a peer that is set again differs from the one before.
    pub credentials: Vec<u8>,
}

/// What a peer has received.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(crate) struct Progress {
    /// The history of the peer's bucket to which `acknowledged` applies.
    pub replica: Option<Actor>,
    pub acknowledged: i64,
    pub last_error: Option<String>,
}

impl Peer {
    fn args(&self) -> [Value; 3] {
        [
            text(&self.bucket),
            text(&self.url),
            Value::Blob(self.credentials.clone().into()),
        ]
    }

    /// Returns `None` if the peer was removed or set again.
    pub fn progress(&self, transaction: &mut Transaction<'_>) -> Result<Option<Progress>, Abort> {
        let sql = "SELECT replica, acknowledged, last_error FROM orion_bucket_peers \
                   WHERE bucket = ? AND url = ? AND credentials = ?";
        Ok(select(transaction, sql, self.args())?.pop())
    }

    pub fn save_progress(&self, transaction: &mut Transaction<'_>, progress: &Progress) -> Result<(), Abort> {
        let sql = "UPDATE orion_bucket_peers SET replica = ?, acknowledged = ?, last_error = ? \
                   WHERE bucket = ? AND url = ? AND credentials = ?";
        let values = [
            progress.replica.map_or(Value::Null, text),
            integer(progress.acknowledged),
            progress.last_error.as_ref().map_or(Value::Null, text),
        ];
        transaction.execute(sql, [values, self.args()].concat()).map(drop)
    }

    /// Returns the number of keys that the peer has not acknowledged, and the last error.
    pub fn status(&self, transaction: &mut Transaction<'_>) -> Result<(u64, Option<String>), Abort> {
        let sql = "SELECT (SELECT count(*) FROM orion_bucket_keys WHERE bucket = ?1 \
                   AND sequence > acknowledged), last_error FROM orion_bucket_peers \
                   WHERE bucket = ?1 AND url = ?2 AND credentials = ?3";
        Ok(select(transaction, sql, self.args())?.pop().unwrap_or_default())
    }
}

/// Returns the peers of one bucket or of all, each with the number of its bucket's last change.
pub(crate) fn list(
    transaction: &mut Transaction<'_>,
    bucket: Option<&str>,
) -> Result<Vec<(Peer, i64)>, Abort> {
    let sql = "SELECT bucket, url, credentials, sequence FROM orion_bucket_peers JOIN orion_buckets \
               ON name = bucket WHERE ?1 IS NULL OR bucket = ?1 ORDER BY bucket, url LIMIT ?2";
    let rows = select(
        transaction,
        sql,
        [bucket.map_or(Value::Null, text), integer(PEERS_MAX as i64)],
    )?;
    let peer = |(bucket, url, credentials, sequence)| {
        (
            Peer {
                bucket,
                url,
                credentials,
            },
            sequence,
        )
    };
    Ok(rows.into_iter().map(peer).collect())
}

/// Replaces the peers of a bucket. A URL that stays keeps its progress.
pub(crate) fn replace(transaction: &mut Transaction<'_>, bucket: &str, peers: &[Peer]) -> Result<(), Abort> {
    let urls = json::encode(&Vec::from_iter(peers.iter().map(|peer| &peer.url)));
    let sql =
        "DELETE FROM orion_bucket_peers WHERE bucket = ? AND url NOT IN (SELECT value FROM json_each(?))";
    transaction.execute(sql, [text(bucket), text(urls)])?;
    for peer in peers {
        let sql = "INSERT INTO orion_bucket_peers VALUES (?1, ?2, ?3, NULL, 0, NULL) \
                   ON CONFLICT DO UPDATE SET credentials = ?3, last_error = NULL";
        transaction.execute(sql, peer.args())?;
    }
    let sql = "SELECT 1 FROM orion_bucket_peers LIMIT 1 OFFSET ?";
    match transaction.query(sql, [integer(PEERS_MAX as i64)])?.is_empty() {
        true => Ok(()),
        false => Err(super::invalid(format!(
            "the buckets of a database can have at most {PEERS_MAX} peers in all"
        ))),
    }
}

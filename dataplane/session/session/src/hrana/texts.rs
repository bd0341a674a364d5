//! The SQL texts that a client has stored on a stream with `store_sql`, by the id that the client chose.
//!
//! A stream lives for minutes, a node may have 65,536 of them, and their texts are almost all the memory that
//! they use while idle. So there is a limit for each stream ([`Texts`]) and one for the node ([`Stored`]).

use super::fault;
use orion_api::hrana::Error;
use orion_api::{Code, DatabaseId};
use orion_core::memory_pool::Tally;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Bytes of the texts of all streams of a node.
#[derive(Debug, Default)]
pub(super) struct Stored(Mutex<Tally>);

/// LIMIT: the bytes of stored texts on the node, and for one database.
const NODE_BYTES_MAX: u64 = 64 << 20;
const DATABASE_BYTES_MAX: u64 = NODE_BYTES_MAX / 2;
/// The fixed cost of a text, so that empty texts count too.
const TEXT_OVERHEAD: usize = 64;

impl Stored {
    fn take(&self, database: DatabaseId, bytes: u64) -> Result<(), Error> {
        let tally = &mut *self.0.lock();
        if tally.all() + bytes > NODE_BYTES_MAX || tally.of(database) + bytes > DATABASE_BYTES_MAX {
            let message = format!(
                "the SQL text was not stored: open streams have used up this node's {NODE_BYTES_MAX} bytes for stored texts or this database's half of them; send sql instead of sql_id, and close unused streams and texts"
            );
            return Err(Error::new(Code::Overloaded, message));
        }
        tally.add(Some(database), bytes);
        Ok(())
    }
}

/// The texts of one stream. A `default()` instance does not count toward the node's limit: it ends with its
/// request, whose body is already counted.
#[derive(Debug, Default)]
pub struct Texts {
    /// Not a hash table, which would keep its capacity after texts are closed and no longer counted.
    by_id: BTreeMap<i32, Arc<str>>,
    bytes: usize,
    /// The bytes of closed texts that the running request still uses.
    closed_bytes: usize,
    counted: Option<(Arc<Stored>, DatabaseId)>,
}

impl Texts {
    /// Texts that a stream can hold; clients keep far fewer.
    pub const COUNT_MAX: usize = 512;
    /// Bytes that they can have together.
    pub const BYTES_MAX: usize = 1 << 20;

    /// Creates an empty set that counts toward the node's limit.
    pub(super) fn of(node: &Arc<Stored>, database: DatabaseId) -> Texts {
        Texts {
            by_id: BTreeMap::new(),
            bytes: 0,
            closed_bytes: 0,
            counted: Some((Arc::clone(node), database)),
        }
    }

    /// Keeps a text. An id that is in use is an error by the specification.
    pub fn store(&mut self, id: i32, sql: String) -> Result<(), Error> {
        let sql = whole(sql)?;
        // Once, and not for each statement that names it.
        let sql = sql.trim();
        if self.by_id.contains_key(&id) {
            return Err(fault(format!("sql_id {id} is in use on this stream")));
        }
        if self.by_id.len() >= Texts::COUNT_MAX || self.bytes + sql.len() > Texts::BYTES_MAX {
            return Err(fault(format!(
                "a stream can hold at most {} SQL texts of {} bytes together; close some with close_sql",
                Texts::COUNT_MAX,
                Texts::BYTES_MAX
            )));
        }
        if let Some((node, database)) = &self.counted {
            node.take(*database, (sql.len() + TEXT_OVERHEAD) as u64)?;
        }
        self.bytes += sql.len();
        self.by_id.insert(id, sql.into());
        Ok(())
    }

    /// Removes a text if it exists. A text that a request still uses is counted until [`Texts::settle`].
    pub fn close(&mut self, id: i32) {
        if let Some(sql) = self.by_id.remove(&id) {
            self.bytes -= sql.len();
            match Arc::strong_count(&sql) {
                1 => self.give_back(sql.len() + TEXT_OVERHEAD),
                _ => self.closed_bytes += sql.len() + TEXT_OVERHEAD,
            }
        }
    }

    /// Releases the bytes of the texts that were closed. Call this when the request has finished.
    pub(super) fn settle(&mut self) {
        let closed = std::mem::take(&mut self.closed_bytes);
        self.give_back(closed);
    }

    fn give_back(&self, bytes: usize) {
        if let Some((node, database)) = self.counted.as_ref().filter(|_| bytes > 0) {
            node.0.lock().remove(Some(*database), bytes as u64);
        }
    }

    /// The text that is stored under an id.
    pub fn get(&self, id: i32) -> Option<&str> {
        self.by_id.get(&id).map(|sql| &**sql)
    }

    /// The text that a request means: its own, or the stored one that it names.
    pub fn resolve(&self, sql: Option<String>, id: Option<i32>) -> Result<Arc<str>, Error> {
        match (sql, id) {
            (Some(sql), None) => whole(sql).map(Arc::from),
            (None, Some(id)) => self
                .by_id
                .get(&id)
                .cloned()
                .ok_or_else(|| fault(format!("no SQL text is stored under sql_id {id} on this stream"))),
            (Some(_), Some(_)) => Err(fault("give sql or sql_id, not both")),
            (None, None) => Err(fault("one of sql and sql_id is needed")),
        }
    }

    /// Whether nothing is stored.
    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }
}

impl Drop for Texts {
    fn drop(&mut self) {
        self.give_back(self.bytes + self.by_id.len() * TEXT_OVERHEAD + self.closed_bytes);
    }
}

/// Rejects a text with a NUL. SQLite would silently ignore everything after it, even inside a literal.
fn whole(sql: String) -> Result<String, Error> {
    match memchr::memchr(0, sql.as_bytes()) {
        None => Ok(sql),
        Some(at) => Err(Error::new(
            Code::SqlParseError,
            format!("the SQL text has a NUL at byte {at}; give such a value as an argument, or as char(0)"),
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_in_use_is_refused_until_closed() {
        let mut texts = Texts::default();
        texts.store(1, "SELECT 1".into()).expect("free");
        assert!(texts.store(1, "SELECT 2".into()).is_err());
        texts.close(1);
        texts.store(1, "SELECT 2".into()).expect("free again");
        assert_eq!(&*texts.resolve(None, Some(1)).expect("stored"), "SELECT 2");
    }

    #[test]
    fn count_and_bytes_are_bounded() {
        let mut texts = Texts::default();
        assert!(texts.store(0, "x".repeat(Texts::BYTES_MAX + 1)).is_err());
        for id in 0..Texts::COUNT_MAX as i32 {
            texts.store(id, "SELECT 1".into()).expect("below the bound");
        }
        assert!(texts.store(-1, "SELECT 1".into()).is_err());
        texts.close(0);
        texts.store(-1, "SELECT 1".into()).expect("room again");
    }

    #[test]
    fn the_texts_of_all_streams_have_a_limit_together() {
        let node = Arc::default();
        let full = |_| {
            let mut texts = Texts::of(&node, DatabaseId::random());
            let stored = texts.store(1, "x".repeat(Texts::BYTES_MAX - TEXT_OVERHEAD));
            stored.map(|()| texts)
        };
        let many = NODE_BYTES_MAX as usize / Texts::BYTES_MAX;
        let mut streams: Vec<Texts> = (0..many).map(|at| full(at).expect("room")).collect();
        let refused = full(many).expect_err("one too many");
        assert_eq!(refused.known_code(), Some(Code::Overloaded));
        assert!(
            Texts::of(&node, DatabaseId::random())
                .store(1, String::new())
                .is_err(),
            "empty ones count too"
        );
        streams[0].close(1);
        drop(full(many).expect("room again"));
        drop(streams);
        assert_eq!(node.0.lock().all(), 0);
    }

    #[test]
    fn a_closed_text_counts_as_long_as_its_request_has_it() {
        let node = Arc::default();
        let mut texts = Texts::of(&node, DatabaseId::random());
        let use_and_close = |texts: &mut Texts| {
            texts.store(1, "x".repeat(1000)).expect("room");
            let _planned = texts.resolve(None, Some(1)).expect("stored");
            texts.close(1);
            assert_eq!(node.0.lock().all(), 1000 + TEXT_OVERHEAD as u64);
        };
        use_and_close(&mut texts);
        texts.settle();
        use_and_close(&mut texts);
        drop(texts);
        assert_eq!(node.0.lock().all(), 0);
    }

    #[test]
    fn one_database_leaves_capacity_for_the_texts_of_others() {
        let (node, heavy_user) = (Stored::default(), DatabaseId::random());
        node.take(heavy_user, DATABASE_BYTES_MAX).expect("its half");
        assert!(node.take(heavy_user, 1).is_err());
        node.take(DatabaseId::random(), DATABASE_BYTES_MAX)
            .expect("the other half");
    }

    #[test]
    fn closing_an_unknown_text_is_no_error() {
        Texts::default().close(7);
    }
}

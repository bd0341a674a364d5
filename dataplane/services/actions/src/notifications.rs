//! PostgreSQL's notifications, as rows of a table.
//!
//! A NOTIFY is an insert in the sender's transaction, so it commits and rolls back with it. A [`Listener`] watches the
//! table from any node. An id is the time in microseconds, raised where necessary, so ids also rise after a restore.

use crate::Server;
use crate::rows::decode;
use crate::watch::{Step, Watch};
use orion_api::hrana::Argument;
use orion_api::{Code, Value};
use orion_session::notifications::KEPT_FOR;
use orion_session::{Abort, Error, Session, Transaction};
use serde::Deserialize;
use std::sync::Arc;
use std::time::Instant;

/// The notifications that are read at a time.
const PAGE_ROWS: usize = 100;

pub(crate) fn read(
    transaction: &mut Transaction<'_>,
    after: Option<i64>,
) -> Result<Vec<Vec<Argument>>, Abort> {
    let all = "SELECT id, sender, channel, payload FROM _orion_notifications";
    let rows = match after {
        Some(id) => transaction.query(
            &format!("{all} WHERE id > ? ORDER BY id LIMIT {PAGE_ROWS}"),
            [Value::Integer(id)],
        ),
        None => transaction.query(&format!("{all} ORDER BY id DESC LIMIT 1"), []),
    };
    Ok(rows?
        .into_iter()
        .map(|row| row.into_iter().map(Argument).collect())
        .collect())
}

/// A committed notification.
#[derive(Deserialize)]
pub struct Notification {
    /// Rises in the order of the commits.
    pub id: i64,
    /// The process id of the connection that sent it.
    pub sender: i32,
    /// The channel.
    pub channel: String,
    /// The text, which may be empty.
    pub payload: String,
}

/// Reads the notifications of all channels of a database.
pub struct Listener {
    watch: Watch,
    last_id: i64,
    has_more: bool,
    read_at: Instant,
}

impl Listener {
    /// Starts after the newest notification.
    pub async fn start(server: &Arc<Server>, session: &Session) -> Result<Listener, Error> {
        let mut listener = Listener {
            watch: Watch::new(Arc::clone(server), session.following_moves()),
            last_id: 0,
            has_more: false,
            read_at: Instant::now(),
        };
        listener.read(None).await?;
        Ok(listener)
    }

    /// The id of the last notification that it has passed.
    pub fn last_id(&self) -> i64 {
        self.last_id
    }

    /// Waits for the next notifications. There may be none.
    pub async fn next(&mut self) -> Result<Vec<Notification>, Error> {
        if self.read_at.elapsed() > KEPT_FOR / 2 {
            let message = "the connection has not taken its notifications for ten minutes, and may miss some";
            return Err(Error::new(Code::Quota, message));
        }
        let changed = self.has_more || self.watch.has_changed().await?;
        let read = match changed {
            true => self.read(Some(self.last_id)).await?,
            false => Vec::new(),
        };
        if !self.has_more {
            self.read_at = Instant::now();
        }
        Ok(read)
    }

    async fn read(&mut self, after: Option<i64>) -> Result<Vec<Notification>, Error> {
        let rows = self.watch.read(Step::Notifications(after)).await?.rows;
        let read: Vec<Notification> = rows
            .iter()
            .map(|row| decode(row.get()))
            .collect::<Result<_, _>>()?;
        self.last_id = read.last().map_or(self.last_id, |last| last.id);
        self.has_more = read.len() == PAGE_ROWS;
        Ok(read)
    }
}

//! PostgreSQL's notifications, as rows of a table.
//!
//! A NOTIFY is an insert in the sender's transaction, so it commits and rolls back with it. A [`Listener`] watches the
//! table from any node. An id is the time in microseconds, raised where necessary, so ids also rise after a restore.

use crate::Server;
use crate::rows::decode;
use crate::watch::{Step, Watch};
use orion_api::hrana::{Argument, Statement};
use orion_api::{Code, Value};
use orion_session::{Abort, Error, Session, Transaction};
use serde::Deserialize;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long a notification stays. A listener that has not read for half of this time fails.
const KEPT_FOR: Duration = Duration::from_secs(1200);

/// The notifications that are read at a time.
const PAGE_ROWS: usize = 100;

/// LIMIT: these two are PostgreSQL's.
const NAME_BYTES_MAX: usize = 63;
const PAYLOAD_BYTES_MAX: usize = 7999;

/// The name of a channel as PostgreSQL cuts it in a statement.
pub fn cut(channel: &str) -> &str {
    &channel[..channel.floor_char_boundary(NAME_BYTES_MAX)]
}

/// The channel of a notification, or why it cannot be sent.
pub fn checked<'c>(channel: &'c str, payload: &str) -> Result<&'c str, &'static str> {
    match channel {
        "" => Err("channel name cannot be empty"),
        _ if payload.len() > PAYLOAD_BYTES_MAX => Err("payload string too long"),
        _ => Ok(cut(channel)),
    }
}

/// The statements that send a notification. They must run in one transaction.
pub fn statements(sender: i32, channel: &str, payload: &str) -> Vec<Statement> {
    let args = vec![
        Value::Integer(sender.into()),
        Value::Text(channel.to_owned()),
        Value::Text(payload.to_owned()),
    ];
    let now = "CAST(unixepoch('subsec') * 1e6 AS INTEGER)";
    vec![
        Statement::new(
            "CREATE TABLE IF NOT EXISTS _orion_notifications (id INTEGER PRIMARY KEY, sender INTEGER NOT NULL, \
             channel TEXT NOT NULL, payload TEXT NOT NULL) WITHOUT ROWID",
        ),
        Statement::new(format!(
            "INSERT INTO _orion_notifications SELECT max({now}, coalesce(max(id) + 1, 0)), ?, ?, ? FROM _orion_notifications"
        ))
        .with_args(args),
        Statement::new(format!("DELETE FROM _orion_notifications WHERE id < {now} - {}", KEPT_FOR.as_micros())),
    ]
}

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

//! The statements that send PostgreSQL's notifications. Its port and its triggers both run them.

use orion_api::Value;
use orion_api::hrana::Statement;
use std::time::Duration;

/// How long a notification stays. A listener that has not read for half of this time fails.
pub const KEPT_FOR: Duration = Duration::from_secs(1200);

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

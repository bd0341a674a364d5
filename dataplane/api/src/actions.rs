//! What a database does by itself: its webhooks, schedules, procedures and sagas, as their routes show them.

use serde::{Deserialize, Serialize};

/// The kinds of definition that a database has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ActionKind {
    /// Receivers of the change feed.
    Webhooks,
    /// Procedures that run at set times.
    Schedules,
    /// Named transactions.
    Procedures,
    /// Times to live of a table's rows.
    Ttl,
}

impl ActionKind {
    /// Its segment in a route.
    pub fn as_str(self) -> &'static str {
        match self {
            ActionKind::Webhooks => "webhooks",
            ActionKind::Schedules => "schedules",
            ActionKind::Procedures => "procedures",
            ActionKind::Ttl => "ttl",
        }
    }
}

/// One definition with its state.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Action {
    /// Its name.
    pub name: String,
    /// The body with which it was defined.
    pub definition: serde_json::Value,
    /// `active`, `paused`, `stopped` or `done`. A procedure has no state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<String>,
    /// Why its last attempt has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The fields of its kind, such as a schedule's `due_ms` and a webhook's `backlog`.
    #[serde(flatten)]
    pub details: serde_json::Map<String, serde_json::Value>,
}

impl Action {
    /// One line that says what it does.
    pub fn summary(&self, kind: ActionKind) -> String {
        let text = |field: &str| self.definition[field].as_str().unwrap_or_default();
        let count = |field: &str| self.definition[field].as_array().map_or(0, Vec::len);
        match kind {
            ActionKind::Webhooks => match self.definition["tables"].as_array() {
                Some(tables) => {
                    let tables = Vec::from_iter(tables.iter().filter_map(|table| table.as_str()));
                    format!("{} for {}", text("url"), tables.join(", "))
                }
                None => text("url").to_owned(),
            },
            ActionKind::Schedules => {
                let time = format!("{}{} {}", text("cron"), text("at"), text("time_zone"));
                format!("{} at {}", text("procedure"), time.trim_end())
            }
            ActionKind::Procedures => {
                let plural = if count("statements") == 1 { "" } else { "s" };
                let exposed = if self.definition["exposed"] == true {
                    ", exposed"
                } else {
                    ""
                };
                format!("{} statement{plural}{exposed}", count("statements"))
            }
            ActionKind::Ttl => self.definition.to_string(),
        }
    }

    /// A numeric field of its kind.
    pub fn number(&self, field: &str) -> Option<u64> {
        self.details.get(field)?.as_u64()
    }
}

/// A saga that is unfinished or abandoned.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Saga {
    /// Its id.
    pub id: String,
    /// `running`, `compensating`, `paused` or `abandoned`.
    pub state: String,
    /// The number of steps that are applied and not compensated.
    pub applied_steps: u64,
    /// Why it compensates.
    pub cause: Option<String>,
    /// Why its last attempt has failed.
    pub error: Option<String>,
    /// When it started, as Unix time in milliseconds.
    pub started_ms: u64,
}

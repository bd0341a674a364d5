//! The settings of a connection, for SET, SHOW and `current_setting()`.
//!
//! `rules` says which values are accepted.

mod rules;

use crate::Dialect;
use crate::error::{Error, state};
use crate::sql::{Modes, SetDuration};
use orion_api::Value;
use orion_api::hrana::{Column, StatementResult};
use orion_sql_compiler::Plan;
use orion_sql_types::text::Styles;
use orion_sql_types::{Base, Zone};
use rules::{DEFAULT_ONLY, FIXED, normalized, parse_duration};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const ISOLATION: &str = "default_transaction_isolation";
const READ_ONLY: &str = "default_transaction_read_only";
const DIALECT: &str = "orion.dialect";
const CONCURRENT: &str = "orion.concurrent_transactions";
const TIME_ZONE: &str = "timezone";
const LOCK_TIMEOUT: &str = "lock_timeout";
const STATEMENT_TIMEOUT: &str = "statement_timeout";

const BYTEA_OUTPUT: &str = "bytea_output";

const DEFAULTS: [(&str, &str); 16] = [
    (CONCURRENT, "auto"),
    (BYTEA_OUTPUT, "hex"),
    ("role", "none"),
    ("application_name", ""),
    ("default_tablespace", ""),
    ("jit", "off"),
    (LOCK_TIMEOUT, "0"),
    ("client_encoding", "UTF8"),
    ("datestyle", "ISO, MDY"),
    (ISOLATION, "read committed"),
    (READ_ONLY, "off"),
    ("extra_float_digits", "1"),
    ("intervalstyle", "postgres"),
    ("search_path", "public"),
    (STATEMENT_TIMEOUT, "0"),
    (TIME_ZONE, "UTC"),
];

/// The settings that the server announces, spelled as clients expect them.
const REPORTED: [&str; 13] = [
    "application_name",
    "client_encoding",
    "DateStyle",
    READ_ONLY,
    "in_hot_standby",
    "integer_datetimes",
    "IntervalStyle",
    "is_superuser",
    "server_encoding",
    "server_version",
    "session_authorization",
    "standard_conforming_strings",
    "TimeZone",
];

/// LIMIT: the size of all names and values of a connection.
const BYTES_MAX: usize = 16 << 10;

type Values = BTreeMap<String, String>;

pub(crate) struct Settings {
    database: String,
    pid: i32,
    /// The values after the startup, to which RESET returns.
    initial: Values,
    session: Values,
    /// The values of SET LOCAL.
    local: Values,
    /// The values to which a rollback returns.
    undo: Option<Values>,
    /// What the values say, kept for each statement. A zone that is not known stays a name.
    dialect: Dialect,
    zone: Option<Arc<Zone>>,
    path: Option<String>,
    /// The modes that the current transaction has asked for.
    modes: Modes,
    reported: [Option<String>; REPORTED.len()],
    has_changed: bool,
}

impl Settings {
    pub fn new(
        user: String,
        database: String,
        pid: i32,
        dialect: Dialect,
        mut startup: Values,
    ) -> Result<Settings, Error> {
        let known = FIXED.iter().chain(&DEFAULTS).chain(&DEFAULT_ONLY);
        let mut initial: Values = known
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect();
        initial.insert("session_authorization".to_owned(), user);
        initial.insert(DIALECT.to_owned(), format!("{dialect:?}").to_lowercase());
        let mut settings = Settings {
            database,
            pid,
            session: initial.clone(),
            initial,
            local: Values::new(),
            undo: None,
            dialect,
            zone: None,
            path: None,
            modes: Modes::default(),
            reported: Default::default(),
            has_changed: true,
        };
        let options = startup.remove("options").unwrap_or_default();
        for (name, value) in parse_options(&options)?.into_iter().chain(startup) {
            settings.set(&name.to_lowercase(), Some(&value), SetDuration::Session)?;
        }
        settings.initial = settings.session.clone();
        Ok(settings)
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.local
            .get(name)
            .or_else(|| self.session.get(name))
            .map(String::as_str)
    }

    /// Changes a setting. Without a value, it returns to its initial one.
    pub fn set(&mut self, name: &str, value: Option<&str>, duration: SetDuration) -> Result<(), Error> {
        let value = match value {
            Some(value) if self.dialect == Dialect::Postgres && name == TIME_ZONE => {
                Zone::of_setting(value)?.name().to_owned()
            }
            // Tokens decide what a client may do, so it can only be who it is.
            Some(value)
                if matches!(name, "role" | "session_authorization")
                    && self.get("session_authorization") == Some(value) =>
            {
                value.to_owned()
            }
            Some(value) if self.dialect == Dialect::Postgres && name == "search_path" => value.to_owned(),
            Some(value @ ("hex" | "escape")) if self.dialect == Dialect::Postgres && name == BYTEA_OUTPUT => {
                value.to_owned()
            }
            Some(value) => normalized(name, value)?,
            None => self.initial.get(name).cloned().unwrap_or_default(),
        };
        let others = self
            .session
            .iter()
            .chain(&self.local)
            .filter(|(other, _)| *other != name);
        if others
            .map(|(name, value)| name.len() + value.len())
            .sum::<usize>()
            + name.len()
            + value.len()
            > BYTES_MAX
        {
            let message = format!("the settings of a connection can have at most {BYTES_MAX} bytes");
            return Err(Error::new(state::PROGRAM_LIMIT_EXCEEDED, message));
        }
        self.local.remove(name);
        match duration {
            SetDuration::Session => self.session.insert(name.to_owned(), value),
            SetDuration::Transaction => self.local.insert(name.to_owned(), value),
        };
        self.note_change();
        Ok(())
    }

    fn note_change(&mut self) {
        self.dialect = if self.get(DIALECT) == Some("postgres") {
            Dialect::Postgres
        } else {
            Dialect::Sqlite
        };
        self.path = self
            .get("search_path")
            .filter(|path| *path != "public")
            .map(str::to_owned);
        (self.zone, self.has_changed) = (None, true);
    }

    pub fn dialect(&self) -> Dialect {
        self.dialect
    }

    pub fn zone(&mut self) -> Result<Arc<Zone>, Error> {
        let zone = match self.zone.take() {
            Some(zone) => zone,
            None => Arc::new(Zone::of_setting(self.get(TIME_ZONE).unwrap_or_default())?),
        };
        Ok(Arc::clone(self.zone.insert(zone)))
    }

    /// How the rows of a plan are written. Only whole values of a result can have another style than the usual one.
    pub fn styles(&self, plan: &Plan) -> Result<Styles, Error> {
        let has = |base, is_array: bool| {
            plan.columns.iter().any(|column| {
                column.ty.base == base && (column.ty.is_array() || plan.copy.is_some()) == is_array
            })
        };
        let refuse = |what: &str| {
            Err(Error::unsupported(format!(
                "{what} is not supported in this statement"
            )))
        };
        if let Some(name) = self
            .get("default_text_search_config")
            .filter(|_| plan.searches_english)
            && !matches!(name.trim_start_matches("pg_catalog."), "english" | "")
        {
            return refuse(&format!("the default_text_search_config {name}"));
        }
        let mut styles = Styles::default();
        if plan.formats_intervals || has(Base::Interval, true) || has(Base::Interval, false) {
            match self.get("intervalstyle").unwrap_or_default() {
                "postgres" => {}
                "iso_8601" if !plan.formats_intervals && !has(Base::Interval, true) => {
                    styles.has_iso_intervals = true
                }
                style => return refuse(&format!("the IntervalStyle {style}")),
            }
        }
        if plan.formats_bytes || has(Base::Bytea, true) || has(Base::Bytea, false) {
            styles.escapes_bytes = self.get(BYTEA_OUTPUT) == Some("escape");
            if styles.escapes_bytes && (plan.formats_bytes || has(Base::Bytea, true)) {
                return refuse("the bytea_output escape");
            }
        }
        Ok(styles)
    }

    /// The search path, unless it is the usual one.
    pub fn search_path(&self) -> Option<&str> {
        self.path.as_deref()
    }

    /// Lets a rollback undo the changes from now on, as it does in PostgreSQL's dialect.
    pub fn remember(&mut self) {
        if self.dialect == Dialect::Postgres && self.undo.is_none() {
            self.undo = Some(self.session.clone());
        }
    }

    /// Resets one setting, or all.
    pub fn reset(&mut self, name: Option<&str>) -> Result<(), Error> {
        if let Some(name) = name {
            return self.set(name, None, SetDuration::Session);
        }
        (self.session, self.local) = (self.initial.clone(), Values::new());
        self.note_change();
        Ok(())
    }

    pub fn set_modes(&mut self, modes: Modes) {
        self.modes.is_serializable = modes.is_serializable.or(self.modes.is_serializable);
        self.modes.is_read_only = modes.is_read_only.or(self.modes.is_read_only);
        self.modes.is_concurrent = modes.is_concurrent.or(self.modes.is_concurrent);
    }

    pub fn set_default_modes(&mut self, modes: Modes) -> Result<(), Error> {
        let values = [
            (ISOLATION, modes.is_serializable.map(level)),
            (READ_ONLY, modes.is_read_only.map(switch)),
            (CONCURRENT, modes.is_concurrent.map(switch)),
        ];
        let mut given = values.into_iter().filter(|(_, value)| value.is_some());
        given.try_for_each(|(name, value)| self.set(name, value, SetDuration::Session))
    }

    pub fn end_transaction(&mut self, commits: bool) {
        let undo = self.undo.take().filter(|_| !commits);
        self.modes = Modes::default();
        if undo.is_some() || !self.local.is_empty() {
            self.local.clear();
            self.session = undo.unwrap_or_else(|| std::mem::take(&mut self.session));
            self.note_change();
        }
    }

    pub fn is_serializable(&self) -> bool {
        self.modes
            .is_serializable
            .unwrap_or_else(|| self.get(ISOLATION) == Some(level(true)))
    }

    pub fn is_read_only(&self) -> bool {
        self.modes
            .is_read_only
            .unwrap_or_else(|| self.get(READ_ONLY) == Some(switch(true)))
    }

    /// `None` leaves it to the database's default.
    pub fn is_concurrent(&self) -> Option<bool> {
        let setting = || self.get(CONCURRENT).filter(|value| *value != "auto");
        (self.modes.is_concurrent).or_else(|| Some(setting()? == switch(true)))
    }

    pub fn pid(&self) -> i32 {
        self.pid
    }

    pub fn statement_timeout(&self) -> Option<Duration> {
        parse_duration(self.get(STATEMENT_TIMEOUT)?).filter(|time| !time.is_zero())
    }

    pub fn lock_timeout(&self) -> Option<Duration> {
        parse_duration(self.get(LOCK_TIMEOUT)?).filter(|time| !time.is_zero())
    }

    /// Returns the announced settings that have changed since the last call.
    pub fn take_changes(&mut self) -> Vec<(String, String)> {
        let mut changes = Vec::new();
        if std::mem::take(&mut self.has_changed) {
            for (index, name) in REPORTED.into_iter().enumerate() {
                let value = self.get(&name.to_lowercase()).unwrap_or_default().to_owned();
                if self.reported[index].replace(value.clone()).as_ref() != Some(&value) {
                    changes.push((name.to_owned(), value));
                }
            }
        }
        changes
    }

    fn all(&self) -> BTreeMap<&str, &str> {
        let modes = [
            ("transaction_isolation", level(self.is_serializable())),
            ("transaction_read_only", switch(self.is_read_only())),
        ];
        let stored = self.session.iter().chain(&self.local);
        stored
            .map(|(name, value)| (name.as_str(), value.as_str()))
            .chain(modes)
            .collect()
    }

    /// Returns the result of SHOW for one setting, or for all.
    pub fn show(&self, name: Option<&str>) -> Result<StatementResult, Error> {
        let (all, text) = (self.all(), |text: &str| Value::Text(text.to_owned()));
        let (names, rows) = match name {
            None => (
                vec!["name", "setting"],
                all.iter()
                    .map(|(name, value)| vec![text(name), text(value)])
                    .collect(),
            ),
            Some(name) => {
                let unknown = || {
                    Error::new(
                        state::UNDEFINED_OBJECT,
                        format!("unrecognized configuration parameter \"{name}\""),
                    )
                };
                let title = REPORTED
                    .into_iter()
                    .find(|title| title.eq_ignore_ascii_case(name));
                (
                    vec![title.unwrap_or(name)],
                    vec![vec![text(all.get(name).ok_or_else(unknown)?)]],
                )
            }
        };
        let column = |name: &str| Column {
            name: Some(name.to_owned()),
            decltype: None,
        };
        Ok(StatementResult {
            cols: names.into_iter().map(column).collect(),
            rows,
            ..StatementResult::default()
        })
    }

    /// Returns the value of `:session` in the catalog's definitions.
    pub fn to_json(&self, last_insert_rowid: i64) -> String {
        let (database, pid, settings) = (&self.database, self.pid, self.all());
        serde_json::json!({"database": database, "pid": pid, "rowid": last_insert_rowid, "settings": settings}).to_string()
    }
}

fn level(is_serializable: bool) -> &'static str {
    if is_serializable {
        "serializable"
    } else {
        "read committed"
    }
}

fn switch(is_on: bool) -> &'static str {
    if is_on { "on" } else { "off" }
}

/// Parses the startup parameter `options`: `-c name=value` and `--name=value`, with `\ ` for a space.
fn parse_options(options: &str) -> Result<Vec<(String, String)>, Error> {
    // A startup parameter cannot contain a zero byte.
    let options = options.replace("\\ ", "\0");
    let setting = |option: &str| {
        let unsupported = || {
            Error::unsupported(format!(
                "the option \"{option}\" is not supported; write -c name=value"
            ))
        };
        let (name, value) = option.split_once('=').ok_or_else(unsupported)?;
        let name = name
            .strip_prefix("--")
            .or_else(|| name.strip_prefix("-c"))
            .unwrap_or(name);
        Ok((name.replace('-', "_"), value.replace('\0', " ")))
    };
    options
        .split_whitespace()
        .filter(|word| *word != "-c")
        .map(setting)
        .collect()
}

//! The system variables and the user variables of a connection.
//!
//! INVARIANT: a value that would change an answer takes effect, or is refused.

use crate::error::own;
use orion_api::Value;
use orion_sql_compiler::mysql::{Modes, string};
use orion_sql_executor::{Charge, Error, Memory};
use orion_sql_types::mysql::Class;
use orion_sql_types::{Base, Type};
use std::collections::BTreeMap;
use std::time::Duration;

pub(crate) const VERSION: &str = "8.4.0-Orion";

const COLLATION: &str = "utf8mb4_0900_ai_ci";
const SQL_MODE: &str = "ONLY_FULL_GROUP_BY,STRICT_TRANS_TABLES,NO_ZERO_IN_DATE,NO_ZERO_DATE,ERROR_FOR_DIVISION_BY_ZERO,NO_ENGINE_SUBSTITUTION";

/// The SQL modes that may be set, in MySQL's order. Where a lenient mode would clamp or cut a value, the statement
/// fails.
const MODES: &str = "IGNORE_SPACE,ONLY_FULL_GROUP_BY,NO_UNSIGNED_SUBTRACTION,NO_DIR_IN_CREATE,NO_AUTO_VALUE_ON_ZERO,\
STRICT_TRANS_TABLES,STRICT_ALL_TABLES,NO_ZERO_IN_DATE,NO_ZERO_DATE,ALLOW_INVALID_DATES,ERROR_FOR_DIVISION_BY_ZERO,\
TRADITIONAL,NO_AUTO_CREATE_USER,NO_ENGINE_SUBSTITUTION";
const TRADITIONAL: &str = "STRICT_TRANS_TABLES,STRICT_ALL_TABLES,NO_ZERO_IN_DATE,NO_ZERO_DATE,ERROR_FOR_DIVISION_BY_ZERO,\
NO_ENGINE_SUBSTITUTION";

const UNICODE: &str = "utf8mb4,utf8mb3,utf8,binary";
const NO_LIMIT: &str = "9223372036854775807";

/// What a variable may be set to.
#[derive(Clone, Copy)]
enum Rule {
    /// Only its default.
    Fixed,
    /// Anything, because it has no effect here.
    Stored,
    Switch,
    Count,
    OneOf(&'static str),
    Modes,
    /// With a set other than `UNICODE`, the connection is limited to ASCII.
    CharacterSet,
}

#[rustfmt::skip]
const SYSTEM: [(&str, &str, Rule); 57] = [
    ("auto_increment_increment", "1", Rule::Fixed),
    ("auto_increment_offset", "1", Rule::Fixed),
    ("autocommit", "ON", Rule::Switch),
    ("character_set_client", "utf8mb4", Rule::CharacterSet),
    ("character_set_connection", "utf8mb4", Rule::OneOf("utf8mb4,utf8mb3,utf8")),
    ("character_set_database", "utf8mb4", Rule::Fixed),
    ("character_set_results", "utf8mb4", Rule::CharacterSet),
    ("character_set_server", "utf8mb4", Rule::Fixed),
    ("character_set_system", "utf8mb3", Rule::Fixed),
    ("collation_connection", COLLATION, Rule::OneOf("utf8mb4_0900_ai_ci,utf8mb4_general_ci,utf8mb4_unicode_ci,\
        utf8mb4_unicode_520_ci,utf8mb4_uca1400_ai_ci,utf8mb3_general_ci,utf8mb3_unicode_ci,utf8_general_ci,utf8_unicode_ci,\
        latin1_swedish_ci,utf8mb4_bin,utf8mb4_0900_bin,utf8mb3_bin,utf8_bin")),
    ("collation_database", COLLATION, Rule::Fixed),
    ("collation_server", COLLATION, Rule::Fixed),
    ("consistent_snapshot", "OFF", Rule::Switch),
    ("default_storage_engine", "InnoDB", Rule::Fixed),
    ("div_precision_increment", "4", Rule::Fixed),
    ("explicit_defaults_for_timestamp", "ON", Rule::Fixed),
    ("foreign_key_checks", "ON", Rule::Switch),
    ("group_concat_max_len", "4294967295", Rule::Count),
    ("gtid_mode", "OFF", Rule::Fixed),
    ("information_schema_stats_expiry", "0", Rule::Count),
    ("init_connect", "", Rule::Fixed),
    ("innodb_lock_wait_timeout", "50", Rule::Count),
    ("innodb_read_only", "OFF", Rule::Fixed),
    ("interactive_timeout", "31536000", Rule::Count),
    ("lc_time_names", "en_US", Rule::Fixed),
    ("license", "Apache-2.0", Rule::Fixed),
    ("local_infile", "OFF", Rule::Fixed),
    ("lock_wait_timeout", "31536000", Rule::Count),
    ("lower_case_table_names", "2", Rule::Fixed),
    // Half of the largest message, which leaves room for the translation.
    ("max_allowed_packet", "16777216", Rule::Fixed),
    ("max_execution_time", "0", Rule::Count),
    ("net_buffer_length", "16384", Rule::Fixed),
    ("net_read_timeout", "30", Rule::Count),
    ("net_write_timeout", "60", Rule::Count),
    ("orion_concurrent_transactions", "AUTO", Rule::OneOf("AUTO,ON,OFF")),
    ("performance_schema", "OFF", Rule::Fixed),
    ("read_only", "OFF", Rule::Fixed),
    ("session_track_schema", "OFF", Rule::Switch),
    ("session_track_system_variables", "", Rule::Stored),
    ("socket", "", Rule::Fixed),
    ("sql_auto_is_null", "OFF", Rule::Fixed),
    ("sql_log_bin", "ON", Rule::Switch),
    ("sql_mode", SQL_MODE, Rule::Modes),
    ("sql_notes", "ON", Rule::Switch),
    ("sql_quote_show_create", "ON", Rule::Fixed),
    ("sql_safe_updates", "OFF", Rule::Fixed),
    ("sql_select_limit", NO_LIMIT, Rule::Count),
    ("system_time_zone", "UTC", Rule::Fixed),
    ("terminology_use_previous", "NONE", Rule::Stored),
    ("time_zone", "+00:00", Rule::OneOf("+00:00,+0:00,-00:00,UTC,Etc/UTC,GMT,SYSTEM")),
    ("transaction_isolation", "READ-COMMITTED", Rule::OneOf("READ-UNCOMMITTED,READ-COMMITTED,REPEATABLE-READ,SERIALIZABLE")),
    ("transaction_read_only", "OFF", Rule::Switch),
    ("unique_checks", "ON", Rule::Switch),
    ("version", VERSION, Rule::Fixed),
    ("version_comment", "Orion", Rule::Fixed),
    ("version_compile_os", "Linux", Rule::Fixed),
    ("wait_timeout", "31536000", Rule::Count),
];

/// LIMIT: the value of a system variable.
const TEXT_BYTES_MAX: usize = 1 << 10;

/// The approximate size of a user variable without its name and its value.
const OVERHEAD_BYTES: usize = 128;

/// A value with its type.
#[derive(Clone)]
pub(crate) struct Typed {
    pub value: Value,
    pub ty: Type,
}

impl Typed {
    pub const NULL: Typed = Typed {
        value: Value::Null,
        ty: Base::Unknown.ty(),
    };

    pub fn of(value: Value) -> Typed {
        let class = match value {
            Value::Null => Class::Null,
            Value::Integer(_) => Class::Integer,
            Value::Real(_) => Class::Double,
            Value::Text(_) => Class::Text,
            Value::Blob(_) => Class::Binary,
        };
        Typed {
            value,
            ty: class.ty(),
        }
    }
}

pub(crate) fn size(value: &Value) -> usize {
    match value {
        Value::Text(text) => text.len(),
        Value::Blob(bytes) => bytes.len(),
        _ => size_of::<i64>(),
    }
}

#[derive(Default)]
pub(crate) struct Variables {
    /// The system variables that have been set, as SHOW VARIABLES has them.
    session: BTreeMap<&'static str, String>,
    /// Those that have been set for the current or the next transaction only.
    next: BTreeMap<&'static str, String>,
    user: BTreeMap<String, (Typed, Charge)>,
    /// The number of the collation in the client's handshake, while it is in force and not supported.
    refused_collation: Option<u8>,
    /// See [`Modes::ignores_generated`].
    pub ignores_generated: bool,
}

fn definition(name: &str) -> Result<&'static (&'static str, &'static str, Rule), Error> {
    let name = name
        .strip_prefix("tx_")
        .map_or(name.to_owned(), |rest| format!("transaction_{rest}"));
    let unknown = || Error::new(own::UNKNOWN_VARIABLE, format!("Unknown system variable '{name}'"));
    SYSTEM.iter().find(|it| it.0 == name).ok_or_else(unknown)
}

fn find(list: &'static str, word: &str) -> Option<&'static str> {
    list.split(',').find(|it| it.eq_ignore_ascii_case(word))
}

/// The text of a new value, if the variable can have it.
fn accepted(default: &str, rule: Rule, value: &Value) -> Option<String> {
    let is_switch = matches!(default, "ON" | "OFF" | "AUTO");
    let text = match value {
        Value::Integer(flag @ (0 | 1)) if is_switch => ["OFF", "ON"][*flag as usize].to_owned(),
        Value::Integer(integer) => integer.to_string(),
        Value::Text(text) if text.len() <= TEXT_BYTES_MAX => text.clone(),
        // A client that wants no conversion of results gets UTF-8.
        Value::Null if matches!(rule, Rule::CharacterSet) => default.to_owned(),
        _ => return None,
    };
    match rule {
        Rule::Fixed => text.eq_ignore_ascii_case(default).then(|| default.to_owned()),
        Rule::Stored => Some(text),
        Rule::Switch => find("ON,OFF", &text).map(str::to_owned),
        Rule::Count => text
            .parse::<u64>()
            .ok()
            .map(|it| it.min(i64::MAX as u64).to_string()),
        Rule::OneOf(list) => find(list, &text).map(str::to_owned),
        Rule::CharacterSet => find(UNICODE, &text)
            .or(find("latin1,ascii", &text))
            .map(str::to_owned),
        Rule::Modes => {
            let named = text.split(',').map(str::trim).filter(|name| !name.is_empty());
            let mut named = named.map(|name| find(MODES, name)).collect::<Option<Vec<_>>>()?;
            if named.contains(&"TRADITIONAL") {
                named.extend(TRADITIONAL.split(','));
            }
            let modes = Vec::from_iter(MODES.split(',').filter(|mode| named.contains(mode)));
            Some(modes.join(","))
        }
    }
}

impl Variables {
    /// The variables of a client that has named the collation with this number in its handshake. Many drivers
    /// run SET NAMES next, so the login itself does not fail.
    pub fn of_handshake(collation: u8) -> Variables {
        let mut variables = Variables::default();
        match collation {
            // These are Unicode's caseless ones, and the shells' choices in the C locale.
            0 | 33 | 45 | 192 | 214 | 224 | 246 | 255 | 8 | 11 => {}
            46 | 83 => drop(
                variables
                    .session
                    .insert("collation_connection", "utf8mb4_bin".to_owned()),
            ),
            // These are binary ones of other sets, or follow the rules of one language.
            47 | 49 | 63 | 65 | 76 | 193.. => variables.refused_collation = Some(collation),
            _ => {
                let names = ["character_set_client", "character_set_results"];
                variables
                    .session
                    .extend(names.map(|name| (name, "ascii".to_owned())));
            }
        }
        variables
    }

    /// Fails while the client expects a collation that Orion lacks.
    pub fn check_collation(&self) -> Result<(), Error> {
        match self
            .refused_collation
            .filter(|_| self.text("collation_connection").is_none())
        {
            Some(number) => Err(Error::unsupported(format!(
                "the client has asked for collation {number}, which is not supported; run SET NAMES utf8mb4"
            ))),
            None => Ok(()),
        }
    }

    fn text(&self, name: &'static str) -> Option<&str> {
        self.next.get(name).or(self.session.get(name)).map(String::as_str)
    }

    /// Reads `@name`, `@@name` or `@@global.name`.
    pub fn get(&self, name: &str) -> Result<Typed, Error> {
        let Some(name) = name.strip_prefix("@@") else {
            return Ok(self.user.get(name).map_or(Typed::NULL, |it| it.0.clone()));
        };
        let (own, default, _) = definition(name.trim_start_matches("global."))?;
        let text = self.session.get(own).filter(|_| !name.starts_with("global."));
        Ok(Typed::of(match text.map_or(*default, String::as_str) {
            flag @ ("ON" | "OFF") => Value::Integer((flag == "ON").into()),
            text => text
                .parse()
                .map_or_else(|_| Value::Text(text.to_owned()), Value::Integer),
        }))
    }

    /// Sets variables. `None` stands for a default. After an error, no system variable has changed.
    pub fn set_all(&mut self, values: Vec<(&String, Option<Typed>)>, memory: &Memory) -> Result<(), Error> {
        let before = (self.session.clone(), self.next.clone());
        let mut values = values.into_iter();
        let set = values.try_for_each(|(name, value)| self.set(name, value, memory));
        set.inspect_err(|_| (self.session, self.next) = before)
    }

    fn set(&mut self, name: &str, value: Option<Typed>, memory: &Memory) -> Result<(), Error> {
        let Some(name) = name.strip_prefix("@@") else {
            let mut value = value.unwrap_or(Typed::NULL);
            // The collation of a variable counts as much as that of a column.
            (value.ty.traits.is_collated, value.ty.traits.is_coercible) = (false, false);
            let charge = memory.charge(OVERHEAD_BYTES + name.len() + size(&value.value))?;
            self.user.insert(name.to_owned(), (value, charge));
            return Ok(());
        };
        let (values, name) = match name.split_once('.') {
            // A dump sets this, which concerns only MySQL's replication.
            Some(("global", "gtid_purged")) => return Ok(()),
            Some(("next", name)) => (&mut self.next, name),
            Some(_) => return Err(Error::unsupported("SET GLOBAL is not supported")),
            None => (&mut self.session, name),
        };
        let &(name, default, rule) = definition(name)?;
        let text = value.map_or(Some(default.to_owned()), |it| accepted(default, rule, &it.value));
        let choices = match rule {
            Rule::OneOf(list) => list,
            Rule::Fixed | Rule::CharacterSet => default,
            Rule::Modes => "the default modes and some that do not change the syntax",
            Rule::Switch | Rule::Count | Rule::Stored => "values like its default",
        };
        let message = || format!("Variable '{name}' can't be set to this value; Orion supports {choices}");
        values.insert(
            name,
            text.ok_or_else(|| Error::new(own::WRONG_VARIABLE_VALUE, message()))?,
        );
        Ok(())
    }

    pub fn end_transaction(&mut self) {
        self.next.clear();
    }

    /// The query for SHOW VARIABLES.
    pub fn query(&self, prefix: &str, filter: &str) -> String {
        let row = |&(name, default, _): &(&'static str, &str, Rule)| {
            let value = self
                .session
                .get(name)
                .filter(|_| prefix == "@@")
                .map_or(default, String::as_str);
            format!("SELECT '{name}' AS Variable_name, {} AS Value", string(value))
        };
        format!(
            "SELECT * FROM ({}) AS shown {filter}",
            Vec::from_iter(SYSTEM.iter().map(row)).join(" UNION ALL ")
        )
    }

    pub fn autocommits(&self) -> bool {
        self.text("autocommit") != Some("OFF")
    }

    pub fn is_read_only(&self) -> bool {
        self.text("transaction_read_only") == Some("ON")
    }

    /// Whether a transaction is concurrent. `None` leaves it to the database's default.
    pub fn is_concurrent(&self) -> Option<bool> {
        let value = self.text("orion_concurrent_transactions");
        value.filter(|value| *value != "AUTO").map(|value| value == "ON")
    }

    /// Whether all reads of a transaction see one state.
    pub fn needs_snapshot(&self) -> bool {
        self.text("consistent_snapshot") == Some("ON")
            || matches!(
                self.text("transaction_isolation"),
                Some("REPEATABLE-READ" | "SERIALIZABLE")
            )
    }

    pub fn read_timeout(&self) -> Option<Duration> {
        let millis = self.text("max_execution_time")?.parse().ok();
        millis
            .filter(|it| (1..=u32::MAX.into()).contains(it))
            .map(Duration::from_millis)
    }

    pub fn shows_notes(&self) -> bool {
        self.text("sql_notes") != Some("OFF")
    }

    pub fn modes(&self) -> Modes {
        let has_mode = |mode: &str| self.text("sql_mode").unwrap_or(SQL_MODE).contains(mode);

        let is_lenient = !has_mode("STRICT_");
        let concat_bytes = self
            .text("group_concat_max_len")
            .and_then(|it| it.parse::<u32>().ok());
        Modes {
            is_lenient,
            takes_zero_dates: is_lenient || !has_mode("NO_ZERO_DATE"),
            heeds_case: self
                .text("collation_connection")
                .is_some_and(|name| name.ends_with("_bin")),
            allows_ungrouped: !has_mode("ONLY_FULL_GROUP_BY"),
            ignores_references: self.text("foreign_key_checks") == Some("OFF"),
            keeps_zero: has_mode("NO_AUTO_VALUE_ON_ZERO"),
            ignores_generated: self.ignores_generated,
            subtracts_signed: has_mode("NO_UNSIGNED_SUBTRACTION"),
            concat_bytes: concat_bytes
                .filter(|bytes| *bytes < u32::MAX)
                .map(|bytes| bytes.max(4)),
            select_limit: self
                .text("sql_select_limit")
                .filter(|it| *it != NO_LIMIT)
                .and_then(|it| it.parse().ok()),
        }
    }

    fn check_ascii<'t>(
        &self,
        variable: &'static str,
        mut texts: impl Iterator<Item = &'t str>,
    ) -> Result<(), Error> {
        match self.text(variable).is_none_or(|it| find(UNICODE, it).is_some()) || texts.all(str::is_ascii) {
            true => Ok(()),
            false => Err(Error::unsupported(
                "only ASCII is supported in this character set; run SET NAMES utf8mb4",
            )),
        }
    }

    pub fn check_readable(&self, statement: &str, parameters: &[Typed]) -> Result<(), Error> {
        let texts = parameters.iter().filter_map(|it| text_of(&it.value));
        self.check_ascii("character_set_client", texts.chain([statement]))
    }

    pub fn check_sendable(&self, row: &[Value]) -> Result<(), Error> {
        self.check_ascii("character_set_results", row.iter().filter_map(text_of))
    }
}

fn text_of(value: &Value) -> Option<&str> {
    match value {
        Value::Text(text) => Some(text),
        _ => None,
    }
}

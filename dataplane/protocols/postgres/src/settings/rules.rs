//! Which values a setting can have.
//!
//! INVARIANT: a setting takes effect, cannot change a result, or is refused. A name that is not listed here
//! is refused, unless it has a dot, as an application's own settings do
//! (`a_setting_that_would_change_results_is_refused`).

use super::{
    BYTEA_OUTPUT, CONCURRENT, DIALECT, ISOLATION, LOCK_TIMEOUT, READ_ONLY, STATEMENT_TIMEOUT, TIME_ZONE,
    level, switch,
};
use crate::error::{Error, state};
use crate::values::parse_boolean;
use std::time::Duration;

/// The version whose catalog is emulated. Clients choose their catalog queries by it.
const SERVER_VERSION: &str = concat!("15.0 (Orion ", env!("CARGO_PKG_VERSION"), ")");

/// Settings that SET can only give the value that they have.
pub(super) const FIXED: [(&str, &str); 11] = [
    ("in_hot_standby", "off"),
    ("integer_datetimes", "on"),
    ("is_superuser", "off"),
    ("lc_collate", "C"),
    ("lc_ctype", "C"),
    ("max_identifier_length", "63"),
    ("max_index_keys", "32"),
    ("server_encoding", "UTF8"),
    ("server_version", SERVER_VERSION),
    ("server_version_num", "150000"),
    ("standard_conforming_strings", "on"),
];

/// Settings whose other values would change results in PostgreSQL, and are not supported.
pub(super) const DEFAULT_ONLY: [(&str, &str); 9] = [
    ("array_nulls", "on"),
    ("backslash_quote", "safe_encoding"),
    ("default_table_access_method", "heap"),
    ("default_with_oids", "off"),
    ("exit_on_error", "off"),
    ("quote_all_identifiers", "off"),
    ("session_replication_role", "origin"),
    ("timezone_abbreviations", "Default"),
    ("transform_null_equals", "off"),
];

/// Settings that are only stored. A `*` stands for any text. They concern PostgreSQL's plans, resources,
/// messages and idle connections, or features that are refused where a statement uses them.
const INERT: &str = "application_name backend_flush_after check_function_bodies client_connection_check_interval \
    client_min_messages commit_* compute_query_id constraint_exclusion *_cost cursor_tuple_fraction deadlock_timeout \
    debug_* default_statistics_target default_tablespace default_text_search_config default_toast_compression \
    effective_* enable_* escape_string_warning force_parallel_mode *_collapse_limit geqo* gin_* hash_mem_multiplier \
    icu_validation_level idle_* io_combine_limit jit* lc_messages lc_monetary lc_numeric lc_time log_* \
    maintenance_io_concurrency max_parallel_* max_stack_depth md5_password_warnings min_parallel_* \
    parallel_leader_participation password_encryption plan_cache_mode recursive_worktable_factor row_security \
    restrict_nonsystem_relation_kind \
    scram_iterations ssl_renegotiation_limit stats_fetch_consistency synchronize_seqscans synchronous_commit tcp_* \
    temp_* trace_* track_* *transaction_deferrable transaction_timeout vacuum_* wal_* *work_mem xmlbinary xmloption";

fn is_inert(name: &str) -> bool {
    INERT.split(' ').any(|pattern| match pattern.split_once('*') {
        Some((start, end)) => name.starts_with(start) && name.ends_with(end),
        None => name == pattern,
    })
}

/// Fails unless a setting of this name can be stored without taking effect.
fn check_inert(name: &str) -> Result<(), Error> {
    let is_custom = name.contains('.') && !name.starts_with("orion.");
    match is_custom || is_inert(name) {
        true => Ok(()),
        false => Err(Error::new(
            state::UNDEFINED_OBJECT,
            format!("unrecognized configuration parameter \"{name}\""),
        )),
    }
}

/// Whether two spellings mean one value.
fn is_same(known: &str, given: &str) -> bool {
    known.eq_ignore_ascii_case(given)
        || (matches!(known, "on" | "off") && parse_boolean(given).map(switch) == Some(known))
}

/// Checks a new value, and returns it as SHOW prints it.
pub(super) fn normalized(name: &str, value: &str) -> Result<String, Error> {
    let invalid = |expected: &str| {
        Error::new(
            state::INVALID_PARAMETER_VALUE,
            format!("invalid value \"{value}\" for {name}; use {expected}"),
        )
    };
    let fixed = || {
        Error::new(
            state::CANT_CHANGE_RUNTIME_PARAM,
            format!("{name} cannot be changed"),
        )
    };
    let unsupported = || Error::unsupported(format!("the value \"{value}\" for {name} is not supported"));
    let only = |list: &'static [(&str, &str)]| {
        list.iter()
            .find(|(known, _)| *known == name)
            .map(|(_, only)| *only)
    };
    let lower = value.to_lowercase();
    let value = match name {
        "client_encoding" => match lower.replace(['-', '_', '\''], "").as_str() {
            "utf8" | "unicode" => "UTF8",
            // This means no conversion. psql asks for it in the C locale.
            "sqlascii" => "SQL_ASCII",
            _ => return Err(invalid("UTF8")),
        },
        DIALECT if matches!(&*lower, "postgres" | "sqlite") => &lower,
        DIALECT => return Err(invalid("postgres or sqlite")),
        CONCURRENT if lower == "auto" => &lower,
        CONCURRENT => switch(parse_boolean(value).ok_or_else(|| invalid("on, off or auto"))?),
        "datestyle" if lower.contains("iso") => "ISO, MDY",
        "datestyle" => return Err(unsupported()),
        // An application with a schema for each tenant must not have them share their tables.
        "search_path" => {
            let mut schemas = lower.split(',').map(|schema| schema.trim_matches([' ', '"']));
            match schemas.find(|schema| !matches!(*schema, "" | "$user" | "pg_catalog")) {
                None | Some("public" | "main") => value,
                Some(_) => {
                    return Err(invalid(
                        "public, and write the name of any other schema before each table",
                    ));
                }
            }
        }
        ISOLATION => match lower.as_str() {
            "serializable" | "repeatable read" => level(true),
            "read committed" | "read uncommitted" => level(false),
            _ => return Err(invalid("serializable or read committed")),
        },
        READ_ONLY => switch(parse_boolean(value).ok_or_else(|| invalid("on or off"))?),
        STATEMENT_TIMEOUT | LOCK_TIMEOUT if parse_duration(value).is_none() => {
            return Err(invalid("a time such as 500ms or 5s"));
        }
        STATEMENT_TIMEOUT | LOCK_TIMEOUT | TIME_ZONE => value,
        // Lower values round floats.
        "extra_float_digits" if matches!(value.trim().parse(), Ok(1..=3)) => value,
        // These styles read intervals alike. A statement that would show one in the others is refused.
        "intervalstyle" if matches!(&*lower, "postgres" | "postgres_verbose" | "iso_8601") => &lower,
        BYTEA_OUTPUT if lower == "hex" => &lower,
        "role" if lower == "none" => &lower,
        "extra_float_digits" | "intervalstyle" | BYTEA_OUTPUT => return Err(unsupported()),
        // Only `replica` turns foreign keys and triggers off.
        "session_replication_role" if lower == "local" => &lower,
        "transaction_isolation" | "transaction_read_only" => {
            return Err(Error::unsupported(format!(
                "use SET TRANSACTION to change {name}"
            )));
        }
        "replication" => return Err(Error::unsupported("replication connections are not supported")),
        "role" | "session_authorization" => return Err(fixed()),
        _ if let Some(only) = only(&FIXED) => is_same(only, value).then_some(only).ok_or_else(fixed)?,
        _ if let Some(only) = only(&DEFAULT_ONLY) => {
            is_same(only, value).then_some(only).ok_or_else(unsupported)?
        }
        _ => check_inert(name).map(|()| value)?,
    };
    Ok(value.to_owned())
}

pub(super) fn parse_duration(text: &str) -> Option<Duration> {
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let seconds = match unit {
        "" | "ms" => 0.001,
        "s" => 1.0,
        "min" => 60.0,
        "h" => 3600.0,
        "d" => 86400.0,
        _ => return None,
    };
    Duration::try_from_secs_f64(number.trim().parse::<f64>().ok()? * seconds).ok()
}

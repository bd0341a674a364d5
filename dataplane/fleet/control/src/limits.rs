//! Converts a database's limits between the admin API and log entries. In an entry, 0 means the node's
//! default.

use orion_api::Code;
use orion_api::admin::Limits;
use orion_core::entry;
use orion_engine::database;
use orion_web::admin::Error;

/// Rejects a limit of 0, which would allow nothing, and which entries use for the node's default.
pub(super) fn check(limits: &Limits) -> Result<(), Error> {
    let named = [
        ("size_bytes", limits.size_bytes),
        ("transaction_bytes", limits.transaction_bytes),
        ("statement_time_ms", limits.statement_time_ms),
        ("result_bytes", limits.result_bytes),
        ("streams", limits.streams),
    ];
    match named.iter().find(|(_, value)| *value == Some(0)) {
        None => Ok(()),
        Some((name, _)) => Err(Error::new(
            Code::InvalidRequest,
            format!(
                "limits.{name} must be at least 1; to use the node's default, set it to null or run \
                 `orion db set-limits --reset`"
            ),
        )),
    }
}

/// Converts limits to their form in a log entry.
pub(super) fn wished(limits: &Limits) -> entry::Limits {
    entry::Limits {
        database_bytes: limits.size_bytes.unwrap_or(0),
        transaction_bytes: limits.transaction_bytes.unwrap_or(0),
        statement_ms: limits.statement_time_ms.unwrap_or(0),
        result_bytes: limits.result_bytes.unwrap_or(0),
        streams: limits.streams.unwrap_or(0).try_into().unwrap_or(u32::MAX),
    }
}

/// The limits that are set on the database itself.
pub(super) fn own(limits: &entry::Limits) -> Limits {
    let said = |value: u64| (value > 0).then_some(value);
    Limits {
        size_bytes: said(limits.database_bytes),
        transaction_bytes: said(limits.transaction_bytes),
        statement_time_ms: said(limits.statement_ms),
        result_bytes: said(limits.result_bytes),
        streams: said(limits.streams.into()),
    }
}

/// The limits that apply: the database's own, or else the node's defaults.
pub(super) fn in_force(limits: &entry::Limits, node: &database::Options) -> Limits {
    let own = own(limits);
    let statement_ms = u64::try_from(node.sql.statement_time.as_millis());
    Limits {
        size_bytes: own.size_bytes.or(Some(node.database_bytes)),
        transaction_bytes: own.transaction_bytes.or(Some(node.sql.transaction_bytes)),
        statement_time_ms: own.statement_time_ms.or(statement_ms.ok()),
        result_bytes: own.result_bytes.or(Some(node.sql.result_bytes)),
        streams: own.streams.or(Some(node.streams_max as u64)),
    }
}

/// The limits that are asked for, and those of `others` where none is.
pub(super) fn over(asked: &Limits, others: &entry::Limits) -> entry::Limits {
    let others = own(others);
    wished(&Limits {
        size_bytes: asked.size_bytes.or(others.size_bytes),
        transaction_bytes: asked.transaction_bytes.or(others.transaction_bytes),
        statement_time_ms: asked.statement_time_ms.or(others.statement_time_ms),
        result_bytes: asked.result_bytes.or(others.result_bytes),
        streams: asked.streams.or(others.streams),
    })
}

/// Those of the limits [`in_force`] on another server that differ from this node's defaults.
pub(super) fn beyond_defaults(limits: &Limits, node: &database::Options) -> entry::Limits {
    let defaults = in_force(&entry::Limits::default(), node);
    let own = |of: fn(&Limits) -> Option<u64>| of(limits).filter(|_| of(limits) != of(&defaults));
    wished(&Limits {
        size_bytes: own(|it| it.size_bytes),
        transaction_bytes: own(|it| it.transaction_bytes),
        statement_time_ms: own(|it| it.statement_time_ms),
        result_bytes: own(|it| it.result_bytes),
        streams: own(|it| it.streams),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::PathBuf;

    #[test]
    fn a_limit_of_0_is_refused_by_name() {
        assert!(check(&Limits::default()).is_ok());
        let none = Limits {
            streams: Some(0),
            result_bytes: Some(1),
            ..Limits::default()
        };
        let error = check(&none).expect_err("no stream could be opened");
        assert_eq!(error.code, Code::InvalidRequest);
        assert!(error.message.contains("limits.streams"), "{}", error.message);
    }

    #[test]
    fn unset_database_limits_take_the_nodes_values() {
        let mut node = database::Options::new(PathBuf::new());
        node.streams_max = 7;
        let wish = Limits {
            size_bytes: Some(1 << 20),
            ..Limits::default()
        };
        let entry = wished(&wish);
        assert_eq!(own(&entry), wish);
        let shown = in_force(&entry, &node);
        assert_eq!((shown.size_bytes, shown.streams), (Some(1 << 20), Some(7)));
        assert_eq!(shown.result_bytes, Some(node.sql.result_bytes));
        assert_eq!(shown.statement_time_ms, Some(30_000));
    }
}

//! The limits of a database as command-line options.

use orion_api::admin::{Limits, LimitsChange};

/// The name of a limit, spelled like its option.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum LimitName {
    SizeBytes,
    TransactionBytes,
    StatementTimeMs,
    StatementTimeMaxMs,
    ResultBytes,
    Streams,
}

#[derive(Debug, clap::Args)]
pub(super) struct LimitOptions {
    /// The maximum size of the database. Sizes may have a unit, such as 1GiB.
    #[arg(long, value_parser = crate::config::parse_size)]
    size_bytes: Option<u64>,
    /// The maximum size of the pages that one transaction changes.
    #[arg(long, value_parser = crate::config::parse_size)]
    transaction_bytes: Option<u64>,
    /// The maximum time for all statements of one request, in milliseconds.
    #[arg(long)]
    statement_time_ms: Option<u64>,
    /// The maximum size of the results of one request.
    #[arg(long, value_parser = crate::config::parse_size)]
    result_bytes: Option<u64>,
    /// The maximum number of streams that hold an open transaction, temporary tables or similar state.
    #[arg(long)]
    streams: Option<u64>,
}

/// The change of one limit, which may be set or reset.
pub(super) fn change(
    value: Option<u64>,
    name: LimitName,
    reset: &[LimitName],
) -> anyhow::Result<Option<Option<u64>>> {
    match (value, reset.contains(&name)) {
        (Some(_), true) => Err(anyhow::anyhow!("a limit cannot be both set and reset")),
        (None, false) => Ok(None),
        (value, _) => Ok(Some(value)),
    }
}

impl LimitOptions {
    pub(super) fn change(&self, reset: &[LimitName]) -> anyhow::Result<LimitsChange> {
        let of = |value, name| change(value, name, reset);
        Ok(LimitsChange {
            size_bytes: of(self.size_bytes, LimitName::SizeBytes)?,
            transaction_bytes: of(self.transaction_bytes, LimitName::TransactionBytes)?,
            statement_time_ms: of(self.statement_time_ms, LimitName::StatementTimeMs)?,
            result_bytes: of(self.result_bytes, LimitName::ResultBytes)?,
            streams: of(self.streams, LimitName::Streams)?,
        })
    }
}

impl From<&LimitOptions> for Limits {
    fn from(options: &LimitOptions) -> Limits {
        Limits {
            size_bytes: options.size_bytes,
            transaction_bytes: options.transaction_bytes,
            statement_time_ms: options.statement_time_ms,
            result_bytes: options.result_bytes,
            streams: options.streams,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contradictory_limits_are_refused() {
        let limits = LimitOptions {
            size_bytes: Some(1),
            transaction_bytes: None,
            statement_time_ms: None,
            result_bytes: None,
            streams: None,
        };
        let change = limits.change(&[LimitName::Streams]).expect("another one");
        assert_eq!(
            (change.size_bytes, change.streams, change.result_bytes),
            (Some(Some(1)), Some(None), None)
        );
        assert!(limits.change(&[LimitName::SizeBytes]).is_err());
    }
}

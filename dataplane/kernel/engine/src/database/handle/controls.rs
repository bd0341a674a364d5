//! Enforces a database's block, its monthly quotas and its limit on requests.
//!
//! They apply to the requests that count as usage: see [`RequestOptions::is_metered`].

use super::Database;
use crate::database::{Error, RequestOptions};
use orion_api::admin::{BlockScope, Controls, month_of};
use orion_api::{Code, Moment};
use orion_core::clock::now_ms;
use std::time::{Duration, Instant};

impl Database {
    /// Fails if all requests are blocked, or the month's rows have been read.
    pub fn check_reads(&self, options: &RequestOptions) -> Result<(), Error> {
        self.with_controls(options, |controls| {
            check_block(controls, BlockScope::All)?;
            let used = || self.present().used_this_month(self.group.node).rows_read;
            check_quota("read", controls.quotas.rows_read_per_month, used)
        })
    }

    /// Whether the database has a limit on its requests a second.
    pub fn has_rate_limit(&self) -> bool {
        let controls = self.present().controls.load();
        (controls.as_deref()).is_some_and(|it| it.quotas.requests_per_second.is_some())
    }

    /// Fails if writes are blocked, or the month's rows have been written.
    pub(in crate::database) fn check_writes(&self, options: &RequestOptions) -> Result<(), Error> {
        self.with_controls(options, |controls| {
            check_block(controls, BlockScope::Writes)?;
            let used = || self.present().used_this_month(self.group.node).rows_written;
            check_quota("written", controls.quotas.rows_written_per_month, used)
        })
    }

    /// Fails if a transaction that has written may not go on. A block ends it, and a quota does not.
    pub(in crate::database) fn check_open_write(&self, options: &RequestOptions) -> Result<(), Error> {
        self.with_controls(options, |controls| check_block(controls, BlockScope::Writes))
    }

    /// Counts a request toward the limit, and fails if it is beyond it. A request in a transaction does not
    /// fail.
    ///
    /// Each member has its own count. So that the limit holds for the group, the leader serves all requests
    /// but those that accept stale data.
    pub(in crate::database) fn check_rate(
        &self,
        options: &RequestOptions,
        is_in_transaction: bool,
    ) -> Result<(), Error> {
        self.with_controls(options, |controls| {
            let Some(limit) = controls.quotas.requests_per_second else {
                return Ok(());
            };
            let (bucket, now) = (&self.present().meter().requests, Instant::now());
            let cost = Duration::from_nanos(1_000_000_000 / limit.max(1));
            if is_in_transaction {
                bucket.take(cost, now);
                return Ok(());
            }
            if options.read_policy.is_linearizable() && !self.group.serves() {
                self.check_leads()?;
            }
            let message = || format!("the database is over its limit of {limit} requests a second; nothing was done, try again later");
            bucket.try_take(cost, now).then_some(()).ok_or_else(|| Error::new(Code::Quota, message()))
        })
    }

    fn with_controls(
        &self,
        options: &RequestOptions,
        check: impl FnOnce(&Controls) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let controls = self.present().controls.load();
        controls
            .as_deref()
            .filter(|_| options.is_metered())
            .map_or(Ok(()), check)
    }
}

/// Fails if a block covers the scope `needed`.
fn check_block(controls: &Controls, needed: BlockScope) -> Result<(), Error> {
    let Some(block) =
        (controls.block.as_ref()).filter(|it| it.scope == BlockScope::All || it.scope == needed)
    else {
        return Ok(());
    };
    let what = match block.scope {
        BlockScope::All => "the database is blocked",
        BlockScope::Writes => "writes to the database are blocked",
    };
    let separator = if block.reason.is_empty() { "" } else { ": " };
    Err(Error::new(
        Code::Blocked,
        format!("{what}{separator}{}", block.reason),
    ))
}

fn check_quota(verb: &str, quota: Option<u64>, used: impl FnOnce() -> u64) -> Result<(), Error> {
    let Some(quota) = quota.filter(|quota| used() >= *quota) else {
        return Ok(());
    };
    let until = Moment::TimeMs(month_of(now_ms()).end);
    let message = format!(
        "the database has used its monthly quota of {quota} rows {verb}; the next month begins at {until}"
    );
    Err(Error::new(Code::Blocked, message))
}

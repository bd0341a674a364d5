//! Reads from a standby. Its handle reads the follower's catalog entry or the group's copy, and refuses
//! everything that needs the database's owner.

use super::Database;
use crate::database::{Error, ForwardTo, RequestOptions};
use crate::standby::Readable;
use orion_api::Code;
use orion_api::hrana::ReadPolicy;
use orion_core::clock::now_ms;
use orion_core::entry::{TokenKeys, keys_at_target};
use std::sync::Arc;
use std::time::Duration;

/// How often a read checks whether a copy from another root has become fresh enough.
const POLL: Duration = Duration::from_millis(20);

impl Database {
    /// Whether this is the read-only handle of a standby.
    pub fn is_standby(&self) -> bool {
        self.standby.get().is_some()
    }

    /// Makes this the read-only handle of a standby.
    pub(in crate::database) fn set_standby(&self, standby: Readable) {
        // Once, before any request uses the handle.
        let _ = self.standby.set(standby);
    }
}

impl Readable {
    /// The keys that accept the same tokens here as at the source.
    pub(super) fn token_keys(&self) -> Option<Arc<TokenKeys>> {
        let profile = match &self.replayed {
            Some((source, _)) => source.profile(),
            None => self.group.catalog.following().map(|it| it.group.profile.clone()),
        };
        let of_source = profile.unwrap_or_default().token_keys;
        keys_at_target(self.entry.token_keys.load().as_deref(), &of_source, &[]).map(Arc::new)
    }

    /// The error for a write, a stream or a strong read.
    pub(super) fn refusal(&self) -> Error {
        let source = match (&self.replayed, self.group.catalog.following()) {
            (Some((_, follower)), _) => follower.source().clone(),
            (None, Some(following)) if self.entry.is_standby() && !self.group.catalog.is_taking_over() => {
                following.group.name.clone()
            }
            (None, _) => return Error::moving(),
        };
        let message = format!(
            "this is a read-only standby of database \"{}\"; send writes, interactive transactions and strong reads to group \"{source}\"",
            self.entry.name
        );
        Error {
            // The group's leader may already have promoted the database.
            elsewhere: (!self.group.serves()).then(|| ForwardTo::Leader(self.group.name.clone())),
            ..Error::new(Code::Moved, message)
        }
    }

    /// Waits until the standby is as fresh as requested, and returns its staleness.
    ///
    /// LIMIT: the staleness compares the source's wall clock with this node's.
    pub(super) async fn wait_for_policy(&self, options: &RequestOptions) -> Result<Duration, Error> {
        if options.read_policy.is_linearizable() {
            return Err(self.refusal());
        }
        let catalog = &self.group.catalog;
        let left_behind = || (self.replayed.is_none()).then(|| catalog.why_left_behind(&self.entry))?;
        // INVARIANT: a copy that hears of no revocation accepts no token. Tested by
        // `a_copy_that_is_left_behind_is_stale_and_accepts_no_token`.
        if catalog
            .following()
            .is_some_and(|it| it.group.profile.requires_tokens)
            && let Some(why) = left_behind()
        {
            return Err(Error::new(Code::Moved, why));
        }
        let staleness = || {
            let Some((source, follower)) = &self.replayed else {
                return match self.group.follow_progress().complete_until_ms {
                    0 => Duration::MAX,
                    _ if left_behind().is_some() => Duration::MAX,
                    at_ms => Duration::from_millis(now_ms().saturating_sub(at_ms)),
                };
            };
            let progress = follower.progress();
            let archive = progress.archive.as_ref();
            let current = archive.filter(|archive| Arc::ptr_eq(&archive.catalog, source));
            let lag_ms = current.and_then(|archive| archive.lag_ms());
            lag_ms.map_or(Duration::MAX, Duration::from_millis)
        };
        let bound = match options.read_policy {
            ReadPolicy::BoundedStaleness => options.max_staleness.unwrap_or_default(),
            _ => Duration::MAX,
        };
        let has_position = || {
            let (entry, version) = (&self.entry, self.entry.published.load().version);
            let has_session = options.session.is_none_or(|seen| {
                seen.epoch <= entry.epoch && seen.version <= version && entry.has(seen.epoch, seen.version)
            });
            has_session && options.min_applied.is_none_or(|wanted| wanted <= version)
        };
        let fresh = async {
            while (staleness() > bound || !has_position()) && !self.entry.has_left() {
                match &self.replayed {
                    Some((_, follower)) => drop(follower.polled().await),
                    None => tokio::time::sleep(POLL).await,
                }
            }
        };
        match tokio::time::timeout(options.read_timeout, fresh).await {
            Ok(()) if self.entry.has_left() => Err(Error::moving()),
            Ok(()) => Ok(staleness()),
            Err(_) => Err(Error::new(
                Code::StaleRead,
                "the standby did not reach the requested freshness within the read timeout",
            )),
        }
    }
}

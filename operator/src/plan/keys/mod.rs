//! Plans the rotation of a token signing key, so that no request fails and no pod restarts.
//!
//! Nodes trust the keys in their configuration, which they reload while they run. Applications read their
//! tokens from Secrets at times of their own choosing. A rotation therefore takes four steps:
//!
//! 1. The new key is created and added to the nodes' configuration ([`KeyStep::Announce`]).
//! 2. When all running nodes report that they trust it, it becomes the signing key. The old key stays trusted
//!    ([`KeyStep::Sign`]).
//! 3. The Databases' Secrets get new tokens, a few at a time. When all have them, the overlap starts
//!    ([`KeyStep::Count`]).
//! 4. After the overlap the old key is removed from the configuration, which invalidates its tokens
//!    ([`KeyStep::Forget`]).
//!
//! The progress is stored in the key Secret, which each step writes as a whole, so an operator that is killed
//! resumes correctly. The old private key is discarded in step 2.
//!
//! The rotation waits at most [`WAIT_MAX`] for a pod or a Database that is not serving, because a permanently
//! broken one must not keep a stolen key valid. Kubelets deliver files within two minutes, and a Database
//! that recovers gets its token at once. If a Database is not serving because its whole group is down or
//! unreachable, the rotation waits without limit. A Database whose status cannot be written counts as broken.
//!
//! A Database that requests new tokens gets its own key through the same steps. The group's key signs until
//! the first own key takes over, nodes read the public keys from the group's catalog instead of their
//! configuration, and the rotation waits only for that Database.
//!
//! INVARIANTS, tested by `no_token_is_refused_before_its_time`:
//! 1. Every running node trusts the signing key.
//! 2. A key stays trusted for the whole overlap after the last serving Database got a token of its successor.

use k8s_openapi::jiff::Timestamp;
use orion_plan::Rotation;

#[cfg(test)]
mod tests;

/// So long those that do not serve are waited for, in seconds.
pub const WAIT_MAX: i64 = 600;

/// Times of a group's keys, in seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyTimes {
    /// How long a key signs. None means until a user requests a rotation.
    pub lifetime: Option<i64>,
    /// How long its tokens are good when all have others.
    pub overlap: i64,
}

/// The nodes or Databases that a rotation is waiting for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Behind {
    /// Those that serve.
    pub serving: usize,
    /// Those that do not.
    pub others: usize,
    /// The name of one, for people.
    pub first: Option<String>,
}

impl Behind {
    /// One more.
    pub fn add(&mut self, is_serving: bool, name: impl ToString) {
        match is_serving {
            true => self.serving += 1,
            false => self.others += 1,
        }
        // A serving one is the better example, because the rotation waits for it without limit.
        if self.first.is_none() || (is_serving && self.serving == 1) {
            self.first = Some(name.to_string());
        }
    }

    fn is_over(&self, since: i64, now: i64) -> bool {
        self.serving == 0 && (self.others == 0 || now >= since.saturating_add(WAIT_MAX))
    }

    fn text(&self, what: &str) -> Option<String> {
        let first = self.first.as_ref()?;
        let count = self.serving + self.others;
        Some(format!("{what}: {count}, such as {first}"))
    }
}

/// The key to come.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NextKey {
    /// Since when it is listed, in seconds of Unix.
    pub since: i64,
    /// The nodes that do not report that they trust the key.
    pub nodes: Behind,
}

/// The key that was.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OldKey {
    /// Since when all Databases have tokens of its successor, in seconds of Unix.
    pub replaced_since: Option<i64>,
}

/// What a group has.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeysSeen {
    /// Since when the present key signs, in seconds of Unix.
    pub since: i64,
    /// The next one, if one is to come.
    pub next: Option<NextKey>,
    /// The previous key, while it is still trusted.
    pub old: Option<OldKey>,
    /// Databases whose Secrets have no token of the present key yet.
    pub databases: Behind,
    /// Whether a person asks for another key.
    pub is_asked: bool,
    /// Nodes trust a key whose private half is lost: the Database's key Secret was deleted, or belonged to an
    /// earlier object.
    pub is_lost: bool,
}

impl KeysSeen {
    /// What is waited for, in words; None where nothing is, or only time.
    pub fn waiting(&self) -> Option<String> {
        if let Some(next) = &self.next {
            let who = next.nodes.text("nodes that do not trust it yet");
            let who = who.unwrap_or_else(|| "all nodes trust it".to_owned());
            return Some(format!("a new signing key is being distributed; {who}"));
        }
        let is_replacing = self.old.is_some_and(|old| old.replaced_since.is_none());
        is_replacing.then(|| {
            let who = self.databases.text("Databases with tokens of the old key");
            let who = who.unwrap_or_else(|| "all Databases have new tokens".to_owned());
            format!("the new key signs the tokens; {who}")
        })
    }

    /// The same of a Database, whose tokens are revoked only at the end of the overlap.
    pub fn rotation(&self, times: &KeyTimes) -> Rotation {
        if let Some(waiting) = self.waiting() {
            return Rotation::UnderWay(waiting);
        }
        let since = self.old.and_then(|old| old.replaced_since);
        if let Some(since) = since {
            let end = Timestamp::from_second(since.saturating_add(times.overlap));
            let end = end.map_or_else(|_| "the overlap ends".to_owned(), |end| end.to_string());
            return Rotation::UnderWay(format!(
                "the new key signs the database's tokens; older tokens are valid until {end}"
            ));
        }
        match self.is_asked || self.is_lost {
            true => Rotation::UnderWay("a key rotation for the database is pending".to_owned()),
            false => Rotation::Done,
        }
    }
}

/// One write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyStep {
    /// A new key is made, and listed for the nodes.
    Announce,
    /// It signs from now on.
    Sign,
    /// All Databases have tokens of it: the overlap begins.
    Count,
    /// A Database has one of the old key after all: the overlap begins later.
    Recount,
    /// The old key is no longer trusted.
    Forget,
    /// A new key signs at once, because the trusted one is lost.
    Replace,
}

impl KeyStep {
    /// In one word, for people and metrics.
    pub fn name(self) -> &'static str {
        match self {
            KeyStep::Announce => "AnnounceTokenKey",
            KeyStep::Sign => "ChangeTokenKey",
            KeyStep::Count => "BeginTokenOverlap",
            KeyStep::Recount => "DelayTokenOverlap",
            KeyStep::Forget => "ForgetTokenKey",
            KeyStep::Replace => "ReplaceTokenKey",
        }
    }
}

/// The next step, if it is time for one.
pub fn plan_keys(seen: &KeysSeen, times: &KeyTimes, now: i64) -> Option<KeyStep> {
    if seen.is_lost {
        return Some(KeyStep::Replace);
    }
    if let Some(next) = &seen.next {
        return next.nodes.is_over(next.since, now).then_some(KeyStep::Sign);
    }
    if let Some(old) = seen.old {
        return match old.replaced_since {
            None => seen.databases.is_over(seen.since, now).then_some(KeyStep::Count),
            Some(_) if seen.databases.serving > 0 => Some(KeyStep::Recount),
            Some(since) => (now >= since.saturating_add(times.overlap)).then_some(KeyStep::Forget),
        };
    }
    let is_due = times
        .lifetime
        .is_some_and(|lifetime| now >= seen.since.saturating_add(lifetime));
    (seen.is_asked || is_due).then_some(KeyStep::Announce)
}

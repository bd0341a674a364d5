//! [`Recent`] is a set of names whose entries expire after a fixed time.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// Each is remembered for `SECONDS`, by a name of the caller's choice.
#[derive(Debug, Default)]
pub(super) struct Recent<const SECONDS: u64>(Mutex<HashMap<String, Instant>>);

impl<const SECONDS: u64> Recent<SECONDS> {
    pub(super) fn note(&self, who: String, now: Instant) {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|_, until| now < *until);
        all.insert(who, now + Duration::from_secs(SECONDS));
    }

    pub(super) fn has(&self, who: &str, now: Instant) -> bool {
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.get(who).is_some_and(|until| now < *until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expired_entries_are_forgotten() {
        let (recent, begin) = (Recent::<5>::default(), Instant::now());
        let after = |seconds| begin + Duration::from_secs(seconds);
        recent.note("a".into(), begin);
        assert!(recent.has("a", after(4)) && !recent.has("a", after(5)) && !recent.has("b", begin));
        recent.note("b".into(), after(5));
        assert!(!recent.has("a", begin), "it takes no room either");
    }
}

//! Limits the rate at which Databases get tokens of a new key.
//!
//! Each write of a Secret wakes kubelets and applications, and a group can have thousands of Databases.
//! [`SigningLimiter`] hands out a fixed number of slots per second.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// Between two turns: 20 a second.
const BETWEEN: Duration = Duration::from_millis(50);

/// A slot that is not used within this time expires.
const KEPT: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
struct Given {
    /// When whose turn is, by identity.
    slots: HashMap<String, Instant>,
    next: Option<Instant>,
}

/// Assigns each Database a time slot for signing.
#[derive(Debug, Default)]
pub(super) struct SigningLimiter {
    given: Mutex<Given>,
}

impl SigningLimiter {
    /// Uses the caller's slot and returns None if it is due. Otherwise returns the time to wait.
    pub(super) fn wait(&self, who: &str, now: Instant) -> Option<Duration> {
        let mut given = self.given.lock().unwrap_or_else(PoisonError::into_inner);
        given.slots.retain(|_, slot| now < *slot + KEPT);
        let slot = match given.slots.get(who) {
            Some(slot) => *slot,
            None => {
                let slot = given.next.map_or(now, |next| next.max(now));
                given.next = Some(slot + BETWEEN);
                given.slots.insert(who.to_owned(), slot);
                slot
            }
        };
        match slot.checked_duration_since(now) {
            Some(wait) if !wait.is_zero() => Some(wait),
            _ => {
                given.slots.remove(who);
                None
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_is_limited_to_twenty_per_second() {
        let (slots, begin) = (SigningLimiter::default(), Instant::now());
        let all: Vec<String> = (0..100).map(|number| number.to_string()).collect();
        let mut signed = HashMap::new();
        // All of them ask all the time.
        for millis in 0..6000 {
            let now = begin + Duration::from_millis(millis);
            for who in all
                .iter()
                .filter(|who| !signed.contains_key(*who))
                .collect::<Vec<_>>()
            {
                if slots.wait(who, now).is_none() {
                    signed.insert(who.clone(), millis);
                }
            }
        }
        assert_eq!(signed.len(), 100, "nobody is forgotten");
        for second in 0..5u64 {
            let in_it = signed.values().filter(|millis| **millis / 1000 == second);
            assert_eq!(in_it.count(), 20, "in second {second}");
        }
        let later = begin + Duration::from_secs(100);
        assert_eq!(slots.wait("0", later), None, "nobody is before it any more");
    }

    #[test]
    fn an_unused_slot_expires() {
        let (slots, begin) = (SigningLimiter::default(), Instant::now());
        assert_eq!(slots.wait("a", begin), None);
        assert_eq!(slots.wait("b", begin), Some(BETWEEN));
        assert_eq!(slots.wait("c", begin + KEPT + BETWEEN), None);
        assert_eq!(slots.wait("b", begin + KEPT + BETWEEN), Some(BETWEEN));
    }
}

//! The token signing keys of a group, a fleet or a Database, as stored in their Secret.
//!
//! A [`KeyRing`] holds the current key and, during a rotation, the next or the previous one.
//! `plan::plan_keys` decides when it changes. `rotation` and `database_keys` write it.

use super::Error;
use super::keys::Key;
use crate::plan::{KeyStep, OldKey};
use k8s_openapi::jiff::Timestamp;
use orion_api::admin::{TOKEN_KEYS_MAX, TokenKeys};
use std::collections::BTreeMap;

/// Keys of the Secret's data.
const KEY: &str = "token.key";
pub(super) const PUBLIC: &str = "token.pub";
/// Since when it signs.
const SINCE: &str = "token.since";
const NEXT_KEY: &str = "next.key";
const NEXT_PUBLIC: &str = "next.pub";
/// Since when it is listed for the nodes.
const NEXT_SINCE: &str = "next.since";
const OLD_PUBLIC: &str = "old.pub";
/// Since when all Databases have tokens of its successor.
const OLD_SINCE: &str = "old.replaced-since";
/// Public keys of the groups that a Database has moved away from, one on each line.
const INHERITED: &str = "inherited.pub";
/// The value of the annotation that asked for the newest key.
const ASKED: &str = "asked";

/// In the place of a Database's old key: its group's keys, whichever they are.
const GROUP: &str = "group";

/// All keys of a group, or of a Database.
pub(super) struct KeyRing {
    /// It signs.
    pub(super) key: Key,
    /// It is the group's, and signs a Database's tokens because that has no key of its own yet.
    is_borrowed: bool,
    /// Since when, in seconds of Unix; of a group of an operator that kept no time, for ever.
    pub(super) since: i64,
    /// It will, and is listed since then.
    pub(super) next: Option<(Key, i64)>,
    /// It did: what checks its tokens.
    pub(super) old: Option<(String, OldKey)>,
    /// Keys of the groups that a Database has moved away from, or that groups had when they joined a fleet.
    /// They are dropped together with `old`.
    pub(super) inherited: Vec<String>,
    /// The value of the rotation annotation for which the newest key was created.
    pub(super) asked: Option<String>,
}

impl KeyRing {
    /// The first key.
    pub(super) fn first(asked: Option<String>, now: i64) -> Result<KeyRing, Error> {
        Ok(KeyRing {
            key: Key::generate()?,
            is_borrowed: false,
            since: now,
            next: None,
            old: None,
            inherited: Vec::new(),
            asked,
        })
    }

    /// From a Secret's data.
    pub(super) fn of_data(data: &BTreeMap<String, Vec<u8>>) -> Result<KeyRing, Error> {
        KeyRing::with(Key::of_data(data, KEY)?, data)
    }

    /// The key ring of a Database, from its Secret's data, if any. `trusted` are the keys that its nodes
    /// trust, and `signed` is the last known signer of the tokens in its Secrets.
    pub(super) fn of_database(
        data: Option<&BTreeMap<String, Vec<u8>>>,
        group: &Key,
        trusted: &TokenKeys,
        signed: Option<&str>,
    ) -> Result<KeyRing, Error> {
        let nothing = BTreeMap::new();
        let data = data.unwrap_or(&nothing);
        if data.contains_key(KEY) {
            return KeyRing::of_data(data);
        }
        let mut ring = KeyRing::with(group.clone(), data)?;
        ring.is_borrowed = true;
        if ring.next.is_none() && !trusted.are_the_groups() {
            ring.old = Some((last_signer(trusted, signed), OldKey::default()));
        }
        Ok(ring)
    }

    fn with(key: Key, data: &BTreeMap<String, Vec<u8>>) -> Result<KeyRing, Error> {
        let old = text(data, OLD_PUBLIC)?.map(|public| {
            let replaced_since = time(data, OLD_SINCE)?;
            Ok::<_, Error>((public, OldKey { replaced_since }))
        });
        let next = match data.contains_key(NEXT_KEY) {
            true => Some((
                Key::of_data(data, NEXT_KEY)?,
                time(data, NEXT_SINCE)?.unwrap_or(0),
            )),
            false => None,
        };
        Ok(KeyRing {
            key,
            is_borrowed: false,
            since: time(data, SINCE)?.unwrap_or(0),
            next,
            old: old.transpose()?,
            inherited: Vec::from_iter(
                text(data, INHERITED)?
                    .unwrap_or_default()
                    .lines()
                    .map(str::to_owned),
            ),
            asked: text(data, ASKED)?,
        })
    }

    /// As the Secret is to hold them.
    pub(super) fn to_data(&self) -> Vec<(&'static str, String)> {
        let mut data = Vec::new();
        if !self.is_borrowed {
            data.extend([
                (KEY, self.key.to_pem()),
                (PUBLIC, self.key.public()),
                (SINCE, date(self.since)),
            ]);
        }
        if let Some((next, since)) = &self.next {
            data.extend([
                (NEXT_KEY, next.to_pem()),
                (NEXT_PUBLIC, next.public()),
                (NEXT_SINCE, date(*since)),
            ]);
        }
        if let Some((public, old)) = &self.old {
            data.push((OLD_PUBLIC, public.clone()));
            data.extend(old.replaced_since.map(|since| (OLD_SINCE, date(since))));
        }
        if !self.inherited.is_empty() {
            data.push((INHERITED, self.inherited.join("\n")));
        }
        data.extend(self.asked.clone().map(|asked| (ASKED, asked)));
        data
    }

    /// The public keys for the nodes' configuration, with the signing key first.
    pub(super) fn public(&self) -> Vec<String> {
        let next = self.next.as_ref().map(|(next, _)| next.public());
        let old = self.old.as_ref().map(|(public, _)| public.clone());
        std::iter::once(self.key.public())
            .chain(next)
            .chain(old)
            .collect()
    }

    /// Whether what signs is not the key of a Database's group, but its own.
    pub(super) fn is_own(&self) -> bool {
        !self.is_borrowed
    }

    /// Whether a Database's nodes trust keys whose private halves are all lost.
    pub(super) fn is_lost(&self) -> bool {
        self.is_borrowed && self.old.is_some()
    }

    /// The keys to trust for a Database's tokens. None means no change, because it has no own key.
    ///
    /// INVARIANT: a Database with own keys never returns to its group's keys, whose tokens were revoked.
    /// Tested by `a_database_whose_keys_are_lost_gets_another_one_and_is_not_given_back_to_its_group`.
    pub(super) fn token_keys(&self) -> Option<TokenKeys> {
        let key = (!self.is_borrowed).then(|| self.key.public());
        let next = self.next.as_ref().map(|(next, _)| next.public());
        let old = self.old.as_ref().map(|(public, _)| public.clone());
        let with_group = self.is_borrowed || old.as_deref() == Some(GROUP);
        let own = key
            .into_iter()
            .chain(next)
            .chain(old)
            .chain(self.inherited.clone());
        let keys = TokenKeys {
            own: own
                .filter(|public| public != GROUP)
                .take(TOKEN_KEYS_MAX)
                .collect(),
            with_group,
        };
        (!keys.are_the_groups() && !self.is_lost()).then_some(keys)
    }

    /// Takes in the keys that a move has added to `trusted`: those of the former group. Returns whether the
    /// ring has changed.
    ///
    /// INVARIANT: every token that was valid before the move stays valid until an overlap ends, also if the
    /// group or the Database was in the middle of a rotation. Tested by
    /// `tokens_of_the_former_group_stay_valid_until_the_overlap_ends`.
    pub(super) fn inherit(&mut self, trusted: &TokenKeys) -> bool {
        let old = self.old.as_ref().map(|(public, _)| public.as_str());
        let relies_on_group = self.is_borrowed || old == Some(GROUP);
        if !relies_on_group || !trusted.with_group {
            return false;
        }
        let known = [self.public(), self.inherited.clone()].concat();
        let added = trusted.own.iter().filter(|key| !known.contains(key));
        let before = self.inherited.len();
        self.inherited.extend(added.cloned());
        self.inherited.len() > before
    }

    /// Applies a step. `asked` is the current value of the rotation annotation.
    pub(super) fn take(&mut self, step: KeyStep, asked: Option<String>, now: i64) -> Result<(), Error> {
        match step {
            KeyStep::Announce => {
                self.next = Some((Key::generate()?, now));
                self.asked = asked;
            }
            KeyStep::Sign => {
                if let Some((next, _)) = self.next.take() {
                    let before = std::mem::replace(&mut self.key, next);
                    let before = match std::mem::take(&mut self.is_borrowed) {
                        true => GROUP.to_owned(),
                        false => before.public(),
                    };
                    self.old = Some((before, OldKey::default()));
                    self.since = now;
                }
            }
            KeyStep::Replace => {
                *self = KeyRing {
                    old: self.old.take(),
                    inherited: std::mem::take(&mut self.inherited),
                    ..KeyRing::first(asked, now)?
                };
            }
            KeyStep::Count => self.count(Some(now)),
            KeyStep::Recount => self.count(None),
            KeyStep::Forget => (self.old, self.inherited) = (None, Vec::new()),
        }
        Ok(())
    }

    fn count(&mut self, replaced_since: Option<i64>) {
        if let Some((_, old)) = &mut self.old {
            old.replaced_since = replaced_since;
        }
    }
}

/// The key that signed the applications' tokens, for when the private halves of all trusted keys are lost.
/// All other keys are being revoked.
fn last_signer(trusted: &TokenKeys, signed: Option<&str>) -> String {
    let is_own = |key: &str| trusted.own.iter().any(|own| own == key);
    let first = trusted.own.first().map_or(GROUP, String::as_str);
    let signer = match signed {
        Some(key) if is_own(key) => key,
        // The first own key was announced, and has signed nothing that is in use.
        Some(_) if trusted.with_group => GROUP,
        Some(_) | None => first,
    };
    signer.to_owned()
}

fn text(data: &BTreeMap<String, Vec<u8>>, name: &str) -> Result<Option<String>, Error> {
    let Some(value) = data.get(name) else {
        return Ok(None);
    };
    let text = String::from_utf8(value.clone());
    text.map(Some)
        .map_err(|_| Error::Keys(format!("{name} is not text")))
}

fn time(data: &BTreeMap<String, Vec<u8>>, name: &str) -> Result<Option<i64>, Error> {
    let parse = |text: String| {
        let time: Result<Timestamp, _> = text.trim().parse();
        time.map(Timestamp::as_second)
            .map_err(|_| Error::Keys(format!("{name} is not a timestamp such as 2026-01-31T00:00:00Z")))
    };
    text(data, name)?.map(parse).transpose()
}

fn date(second: i64) -> String {
    Timestamp::from_second(second).map_or_else(|_| String::new(), |time| time.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stored(ring: &KeyRing) -> KeyRing {
        let data = ring.to_data().into_iter();
        let data = data.map(|(name, text)| (name.to_owned(), text.into_bytes()));
        KeyRing::of_data(&data.collect()).expect("it was written so")
    }

    #[test]
    fn a_ring_comes_back_from_its_secret_after_each_step() {
        let mut ring = KeyRing::first(Some("1".into()), 1000).expect("a key");
        let first = ring.key.public();
        let steps = [
            (KeyStep::Announce, 1),
            (KeyStep::Sign, 2),
            (KeyStep::Count, 3),
            (KeyStep::Recount, 4),
            (KeyStep::Count, 5),
            (KeyStep::Forget, 6),
        ];
        for (step, now) in steps {
            ring.take(step, Some("2".into()), now).expect("a key");
            let again = stored(&ring);
            assert_eq!(again.to_data(), ring.to_data(), "{step:?}");
            assert_eq!(again.public(), ring.public(), "{step:?}");
            let trusts = ring.public().contains(&first);
            assert_eq!(trusts, step != KeyStep::Forget, "{step:?}");
            ring = again;
        }
        assert_ne!(ring.key.public(), first);
        assert_eq!((ring.since, ring.asked.as_deref()), (2, Some("2")));
        assert!(ring.next.is_none() && ring.old.is_none());
    }

    #[test]
    fn a_database_trusts_its_signing_key_at_each_step() {
        let group = Key::generate().expect("a key");
        let data = |ring: &KeyRing| -> BTreeMap<String, Vec<u8>> {
            let data = ring.to_data().into_iter();
            data.map(|(name, text)| (name.to_owned(), text.into_bytes()))
                .collect()
        };
        let mut trusted = TokenKeys::default();
        let mut ring = KeyRing::of_database(None, &group, &trusted, None).expect("a ring");
        assert_eq!((ring.token_keys(), ring.is_lost()), (None, false), "the group's");
        // Twice: at first the group's key is the old one, then its own.
        for _ in 0..2 {
            let before = ring.key.public();
            for step in [KeyStep::Announce, KeyStep::Sign, KeyStep::Count, KeyStep::Forget] {
                ring.take(step, Some("1".into()), 1).expect("a key");
                ring = KeyRing::of_database(Some(&data(&ring)), &group, &trusted, None).expect("stored");
                let now = ring.token_keys().expect("it has keys of its own");
                let trusts = |keys: &TokenKeys, key: &String| match *key == group.public() {
                    true => keys.with_group,
                    false => keys.own.contains(key),
                };
                let signs = ring.key.public();
                assert!(trusts(&now, &signs), "{step:?}");
                assert!(
                    step != KeyStep::Sign || trusts(&trusted, &signs),
                    "it was known before"
                );
                assert_eq!(trusts(&now, &before), step != KeyStep::Forget, "{step:?}");
                assert!(!ring.is_lost());
                trusted = now;
            }
            assert_ne!(ring.key.public(), before);
            assert_eq!(trusted.own, [ring.key.public()]);
        }
        assert!(!data(&ring).contains_key(OLD_PUBLIC) && ring.is_own());
    }

    #[test]
    fn a_database_whose_keys_are_lost_gets_another_one_and_is_not_given_back_to_its_group() {
        let group = Key::generate().expect("a key");
        let groups = group.public();
        for (signed, with_group, before) in [
            (Some("signed"), false, "signed"),
            (Some("too"), false, "too"),
            (None, false, "signed"),
            // What was being revoked gets no other overlap.
            (Some("signed"), true, "signed"),
            (None, true, "signed"),
            // Its own keys had signed nothing yet.
            (Some(groups.as_str()), true, GROUP),
        ] {
            let trusted = TokenKeys {
                own: vec!["signed".into(), "too".into()],
                with_group,
            };
            let mut ring = KeyRing::of_database(None, &group, &trusted, signed).expect("a ring");
            assert_eq!((ring.token_keys(), ring.is_lost()), (None, true), "as it is");
            ring.take(KeyStep::Replace, Some("1".into()), 5).expect("a key");
            assert_eq!((ring.is_lost(), ring.since), (false, 5));
            let own = std::iter::once(ring.key.public());
            let expected = TokenKeys {
                own: own.chain((before != GROUP).then(|| before.to_owned())).collect(),
                with_group: before == GROUP,
            };
            assert_eq!(ring.token_keys(), Some(expected), "{signed:?} {with_group}");
        }
    }

    #[test]
    fn tokens_of_the_former_group_stay_valid_until_the_overlap_ends() {
        let [source, target] = [(); 2].map(|()| Key::generate().expect("a key"));
        let (signer, retiring) = (source.public(), "the source's previous key".to_owned());
        let (announce, sign) = (KeyStep::Announce, KeyStep::Sign);
        let reread = |ring: &KeyRing, group: &Key, trusted: &TokenKeys| {
            let data = ring.to_data().into_iter();
            let data = data.map(|(name, text)| (name.to_owned(), text.into_bytes()));
            KeyRing::of_database(Some(&data.collect()), group, trusted, Some(&signer)).expect("a ring")
        };
        // The steps of the Database's own rotation before the move, and those that remain after it.
        for (before, after) in [
            (vec![], vec![KeyStep::Replace]),
            (vec![announce], vec![sign]),
            (vec![announce, sign], vec![]),
        ] {
            let mut ring = KeyRing::of_database(None, &source, &TokenKeys::default(), None).expect("a ring");
            for step in &before {
                ring.take(*step, None, 1).expect("a key");
            }
            let mut trusted = ring.token_keys().unwrap_or_default();
            trusted.own.extend([signer.clone(), retiring.clone()]);
            trusted.with_group = true;
            let mut ring = reread(&ring, &target, &trusted);
            assert!(ring.inherit(&trusted) && !ring.inherit(&trusted), "{before:?}");
            for step in after.into_iter().chain([KeyStep::Count]) {
                ring.take(step, None, 2).expect("a key");
                ring = reread(&ring, &target, &trusted);
                trusted = ring.token_keys().expect("it has keys of its own");
                for key in [&ring.key.public(), &signer, &retiring] {
                    assert!(trusted.own.contains(key), "{before:?}, {step:?}: {trusted:?}");
                }
            }
            ring.take(KeyStep::Forget, None, 3).expect("no key is made");
            let alone = TokenKeys {
                own: vec![ring.key.public()],
                with_group: false,
            };
            assert_eq!(
                reread(&ring, &target, &trusted).token_keys(),
                Some(alone),
                "{before:?}"
            );
        }
    }

    #[test]
    fn a_secret_of_an_older_operator_has_a_key_of_no_known_age() {
        let key = Key::generate().expect("a key");
        let data = |pem: String| BTreeMap::from([("token.key".to_owned(), pem.into_bytes())]);
        let ring = KeyRing::of_data(&data(key.to_pem())).expect("a ring");
        assert_eq!(ring.public(), [key.public()]);
        assert_eq!((ring.since, ring.asked), (0, None));
        assert!(KeyRing::of_data(&data("!".into())).is_err());
    }
}

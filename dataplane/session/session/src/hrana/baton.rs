//! Batons: the signed values that a client presents to continue a stream.
//!
//! Format version 1 is 57 bytes in URL-safe base64 without padding:
//! `version (1) | node (8, big-endian) | stream (8) | sequence (8) | HMAC-SHA256 (32)`.
//!
//! The MAC covers a domain separator, the first 25 bytes and the database id. So a [`Baton`] is valid for one
//! request on one stream of one database. Every node of the group can tell which node holds the stream.
//!
//! The two highest bits of the sequence say what the stream [`Holds`], and so whether a new stream may
//! replace it. A release that does not know a bit forwards such a baton to its node, like any other.
//!
//! The signing secret is in the group's log, so batons and session tokens are valid on every member and
//! survive the loss of a disk. A database keeps the secret of the group that created it, so they also survive
//! a move.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use orion_api::{DatabaseId, NodeId};
use orion_core::secret::Secret;

const VERSION: u8 = 1;
const BODY: usize = 25;
const BYTES: usize = BODY + 32;
const DOMAIN: &[u8] = b"orion baton";
/// The bit in the sequence that marks a stream without state.
const EMPTY: u64 = 1 << 63;
/// The bit that marks a stream whose only state is SQLite's counters.
const COUNTERS: u64 = 1 << 62;

/// Stream and request that a baton stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Baton {
    /// The node that holds the stream.
    pub node: NodeId,
    /// The stream's number.
    pub stream: u64,
    /// The number of the reply that issued this baton.
    pub sequence: u64,
    /// What the stream held when the baton was issued.
    pub holds: Holds,
}

/// What a client loses if its stream is replaced with a new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Holds {
    /// No state.
    Nothing,
    /// Only the values of `last_insert_rowid()`, `changes()` and `total_changes()`.
    Counters,
    /// A transaction, a pragma, a temporary table, a stored text or a blob handle. It is never replaced.
    State,
}

/// The text is not a baton that a node of the group issued for this database.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the baton was not issued by this node for this database")]
pub struct Forged;

/// Whether a baton from another node of this service says that its stream has no state. It is not verified.
pub(crate) fn is_stateless(text: &str) -> bool {
    claimed_holds(text) == Some(Holds::Nothing)
}

/// What a well-formed baton says that its stream holds. It is not verified.
pub(super) fn claimed_holds(text: &str) -> Option<Holds> {
    Some(Baton::of_body(&decode(text)?).holds)
}

fn decode(text: &str) -> Option<[u8; BYTES]> {
    let mut bytes = [0; BYTES];
    (URL_SAFE_NO_PAD.decode_slice(text, &mut bytes) == Ok(BYTES) && bytes[0] == VERSION).then_some(bytes)
}

impl Baton {
    /// The text for the client.
    pub fn sign(self, database: DatabaseId, key: &Secret) -> String {
        let mut bytes = [0; BYTES];
        let body = self.body();
        bytes[..BODY].copy_from_slice(&body);
        bytes[BODY..].copy_from_slice(&key.mac(&[DOMAIN, &body, database.as_bytes()]));
        URL_SAFE_NO_PAD.encode(bytes)
    }

    /// Verifies and decodes a client's baton. The MAC is compared in constant time.
    pub fn verify(text: &str, database: DatabaseId, key: &Secret) -> Result<Baton, Forged> {
        let bytes = decode(text).ok_or(Forged)?;
        let (body, mac) = bytes.split_at(BODY);
        if !key.verify(&[DOMAIN, body, database.as_bytes()], mac) {
            return Err(Forged);
        }
        Ok(Baton::of_body(body))
    }

    fn of_body(body: &[u8]) -> Baton {
        let number = |range: std::ops::Range<usize>| {
            body[range]
                .iter()
                .fold(0, |number, byte| number << 8 | u64::from(*byte))
        };
        let sequence = number(17..25);
        Baton {
            node: NodeId(number(1..9)),
            stream: number(9..17),
            sequence: sequence & !(EMPTY | COUNTERS),
            holds: match sequence & (EMPTY | COUNTERS) {
                EMPTY => Holds::Nothing,
                COUNTERS => Holds::Counters,
                _ => Holds::State,
            },
        }
    }

    fn body(self) -> [u8; BODY] {
        let mark = match self.holds {
            Holds::Nothing => EMPTY,
            Holds::Counters => COUNTERS,
            Holds::State => 0,
        };
        let sequence = self.sequence | mark;
        let mut body = [0; BODY];
        body[0] = VERSION;
        body[1..9].copy_from_slice(&self.node.0.to_be_bytes());
        body[9..17].copy_from_slice(&self.stream.to_be_bytes());
        body[17..].copy_from_slice(&sequence.to_be_bytes());
        body
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const BATON: Baton = Baton {
        node: NodeId(5),
        stream: 7,
        sequence: 3,
        holds: Holds::State,
    };

    #[test]
    fn own_batons_verify() {
        let (key, database) = (Secret::from_bytes([1; 32]), DatabaseId::from_bytes([2; 16]));
        for holds in [Holds::Nothing, Holds::Counters, Holds::State] {
            let baton = Baton { holds, ..BATON };
            let text = baton.sign(database, &key);
            assert_eq!(Baton::verify(&text, database, &key), Ok(baton));
            assert_eq!(is_stateless(&text), holds == Holds::Nothing);
        }
    }

    /// The format must stay the same byte for byte, so that releases understand each other's batons.
    #[test]
    fn only_a_replaceable_stream_changes_the_baton_format_of_earlier_releases() {
        let mut before = vec![VERSION];
        for number in [5_u64, 7, 3] {
            before.extend(number.to_be_bytes());
        }
        assert_eq!(BATON.body()[..], before[..]);
        for holds in [Holds::Nothing, Holds::Counters] {
            let marked = Baton { holds, ..BATON };
            assert_eq!(
                marked.body()[..17],
                BATON.body()[..17],
                "the node is found as before"
            );
        }
    }

    #[test]
    fn batons_of_another_node_or_database_do_not_verify() {
        let (key, database) = (Secret::from_bytes([1; 32]), DatabaseId::from_bytes([2; 16]));
        let text = BATON.sign(database, &key);
        let other = Secret::from_bytes([9; 32]);
        assert_eq!(Baton::verify(&text, database, &other), Err(Forged));
        assert_eq!(
            Baton::verify(&text, DatabaseId::from_bytes([3; 16]), &key),
            Err(Forged)
        );
    }

    proptest! {
        #[test]
        fn any_changed_bit_is_found(bit in 0usize..BYTES * 8) {
            let (key, database) = (Secret::from_bytes([1; 32]), DatabaseId::from_bytes([2; 16]));
            let mut bytes = URL_SAFE_NO_PAD.decode(BATON.sign(database, &key)).expect("own text");
            bytes[bit / 8] ^= 1 << (bit % 8);
            let text = URL_SAFE_NO_PAD.encode(bytes);
            prop_assert_eq!(Baton::verify(&text, database, &key), Err(Forged));
        }

        #[test]
        fn any_text_is_refused(text in ".{0,200}") {
            let (key, database) = (Secret::from_bytes([1; 32]), DatabaseId::from_bytes([2; 16]));
            prop_assert_eq!(Baton::verify(&text, database, &key), Err(Forged));
        }
    }
}

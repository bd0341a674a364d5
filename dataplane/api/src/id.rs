//! Newtypes for ids, names and counters, so that the compiler rejects mix-ups such as a version used as an
//! epoch.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;
use uuid::Uuid;

/// The permanent id of a database. It is independent of the name and group, and is never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct DatabaseId(Uuid);

/// The leading bytes of an id that its idempotency key determines in every case.
const KEY_BYTES: usize = 10;

impl DatabaseId {
    /// Prefix of idempotency keys that create a database for a tenant: the Kubernetes namespace that its name
    /// begins with.
    pub const TENANT_KEY_PREFIX: &str = "orion-db.dev/tenant/";

    /// A new random id.
    pub fn random() -> DatabaseId {
        DatabaseId(Uuid::new_v4())
    }

    /// The id of the database that is created under this name with this idempotency key.
    ///
    /// INVARIANT: the derivation never changes, or a repeated creation would not recognize its own database.
    pub fn of_key(name: &DatabaseName, key: &str) -> DatabaseId {
        let hash = blake3::hash(format!("create\0{name}\0{key}").as_bytes());
        let mut bytes = [0; 16];
        bytes.copy_from_slice(&hash.as_bytes()[..16]);
        let builder = match key.starts_with(DatabaseId::TENANT_KEY_PREFIX) {
            true => uuid::Builder::from_custom_bytes(bytes),
            false => uuid::Builder::from_random_bytes(bytes),
        };
        DatabaseId(builder.into_uuid())
    }

    /// A new id for one attempt to restore a database under this name with this idempotency key. Attempts
    /// must not share an id, because the objects of a failed one may be deleted at any later time.
    pub fn random_of_key(name: &DatabaseName, key: &str) -> DatabaseId {
        let mut bytes = *DatabaseId::of_key(name, key).as_bytes();
        bytes[KEY_BYTES..].copy_from_slice(&Uuid::new_v4().as_bytes()[KEY_BYTES..]);
        DatabaseId::from_bytes(bytes)
    }

    /// Whether the database was created or restored under this name with this idempotency key.
    pub fn is_of_key(&self, name: &DatabaseName, key: &str) -> bool {
        self.as_bytes()[..KEY_BYTES] == DatabaseId::of_key(name, key).as_bytes()[..KEY_BYTES]
    }

    /// Whether the database was created for a tenant. Such ids are UUIDs of version 8 and all others of
    /// version 4, so the mark survives whatever the id survives, a recovery included.
    pub fn is_for_tenant(&self) -> bool {
        self.0.get_version() == Some(uuid::Version::Custom)
    }

    /// The 16 bytes of the id.
    pub fn as_bytes(&self) -> &[u8; 16] {
        self.0.as_bytes()
    }

    /// From 16 bytes as [`DatabaseId::as_bytes`] gives them.
    pub const fn from_bytes(bytes: [u8; 16]) -> DatabaseId {
        DatabaseId(Uuid::from_bytes(bytes))
    }
}

impl fmt::Display for DatabaseId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.hyphenated().fmt(f)
    }
}

impl FromStr for DatabaseId {
    type Err = uuid::Error;

    fn from_str(text: &str) -> Result<DatabaseId, uuid::Error> {
        Uuid::parse_str(text).map(DatabaseId)
    }
}

macro_rules! counter {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(pub u64);

        impl $name {
            /// The one after this.
            pub fn next(self) -> $name {
                $name(self.0 + 1)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

counter! {
    /// A database's ownership counter. It increases by one each time another group becomes the owner.
    Epoch
}
counter! {
    /// Entries applied to a database. Meaningful only together with its epoch.
    Version
}
counter! {
    /// Position in a group's log.
    LogIndex
}

/// The id of a node. It is random, tied to the node's disk, and never reused after the disk is lost.
///
/// Text and JSON represent it as 16 hexadecimal digits, because some JSON parsers lose precision on 64-bit
/// numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(pub u64);

/// The text is not a valid node id.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a node id: expected 16 hexadecimal digits")]
pub struct InvalidNodeId(String);

impl std::str::FromStr for NodeId {
    type Err = InvalidNodeId;

    fn from_str(text: &str) -> Result<NodeId, InvalidNodeId> {
        let digits = text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        let id = u64::from_str_radix(text, 16).ok().filter(|_| digits);
        id.map(NodeId).ok_or_else(|| InvalidNodeId(text.to_owned()))
    }
}

impl Serialize for NodeId {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for NodeId {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<NodeId, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.parse().map_err(serde::de::Error::custom)
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// The text is not a valid database or group name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{what} name {name:?} must be 1 to {max} characters of a-z, 0-9, '-', '_' and '.', and begin with a letter or digit{}",
    if name.contains('@') { "; this is no place for a view of the past, but `orion db branch` takes --at" } else { "" }
)]
pub struct InvalidName {
    what: &'static str,
    name: String,
    max: usize,
}

fn check_name(what: &'static str, name: &str, max: usize) -> Result<String, InvalidName> {
    let allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    let good = (1..=max).contains(&name.len())
        && name.starts_with(allowed)
        && name.chars().all(|c| allowed(c) || matches!(c, '-' | '_' | '.'));
    if good {
        Ok(name.to_owned())
    } else {
        Err(InvalidName {
            what,
            name: name.to_owned(),
            max,
        })
    }
}

macro_rules! name {
    ($(#[$doc:meta])* $name:ident, $what:literal, $max:literal) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(try_from = "String", into = "String")]
        pub struct $name(String);

        impl $name {
            /// The name as text.
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl std::borrow::Borrow<str> for $name {
            fn borrow(&self) -> &str {
                &self.0
            }
        }

        impl FromStr for $name {
            type Err = InvalidName;

            fn from_str(name: &str) -> Result<$name, InvalidName> {
                check_name($what, name, $max).map($name)
            }
        }

        impl TryFrom<String> for $name {
            type Error = InvalidName;

            fn try_from(name: String) -> Result<$name, InvalidName> {
                name.parse()
            }
        }

        impl From<$name> for String {
            fn from(name: $name) -> String {
                name.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

name! {
    /// The name of a database. It is unique within one object-store root, and may later be reused for another
    /// id.
    DatabaseName, "database", 128
}

impl DatabaseName {
    /// The text of [`DatabaseName::of_views`].
    pub const VIEWS: &str = "_orion";

    /// The database of the operator views. No text parses to this name, so it cannot be created or dropped.
    pub fn of_views() -> DatabaseName {
        DatabaseName(DatabaseName::VIEWS.to_owned())
    }
}

name! {
    /// A replication group.
    GroupName, "group", 30
}

name! {
    /// The name of a rollout or a rehearsal.
    RolloutName, "rollout", 128
}

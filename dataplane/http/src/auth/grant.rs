//! What a token allows.

use super::AuthError;
use orion_api::DatabaseId;
use orion_engine::database::Access;
use std::collections::HashMap;

/// The same for a database that is there and for one that is not.
const NOT_THIS_ONE: AuthError = AuthError::Forbidden("anything on this database");

/// What a verified token allows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Grant {
    /// On every database.
    everywhere: Option<Access>,
    /// On single databases, by name or id; the wider of this and `everywhere` counts.
    databases: HashMap<String, Access>,
    /// The admin API too.
    admin: Option<Access>,
}

impl Grant {
    /// Everything.
    pub fn all() -> Grant {
        Grant {
            everywhere: Some(Access::Write),
            databases: HashMap::new(),
            admin: Some(Access::Write),
        }
    }

    /// Access to all databases, but not to the admin API.
    pub fn everywhere(access: Access) -> Grant {
        Grant {
            everywhere: Some(access),
            ..Grant::default()
        }
    }

    /// The same and the admin API.
    pub fn with_admin(self, access: Access) -> Grant {
        Grant {
            admin: Some(access),
            ..self
        }
    }

    /// Adds access to one database, by its name or id.
    pub fn allow(&mut self, database: String, access: Access) {
        let held = self.databases.entry(database).or_insert(access);
        *held = access.max(*held);
    }

    /// Without what it allows by a database's name or id; None: nothing is left on any database.
    pub(super) fn without_names(self) -> Option<Grant> {
        self.everywhere.is_some().then(|| Grant {
            databases: HashMap::new(),
            ..self
        })
    }

    /// The name or id of its database, if it is for exactly one.
    pub(super) fn into_only_database(self) -> Option<String> {
        let is_single = self.everywhere.is_none() && self.databases.len() == 1;
        self.databases.into_keys().next().filter(|_| is_single)
    }

    /// Without the admin API.
    pub(super) fn without_admin(self) -> Grant {
        Grant { admin: None, ..self }
    }

    /// What it allows on a database.
    pub fn access(&self, id: DatabaseId, name: &str) -> Result<Access, AuthError> {
        if self.everywhere == Some(Access::Write) {
            return Ok(Access::Write);
        }
        let single = if self.databases.is_empty() {
            None
        } else {
            let by_id = self.databases.get(&id.to_string());
            self.databases.get(name).max(by_id).copied()
        };
        self.everywhere.max(single).ok_or(NOT_THIS_ONE)
    }

    /// Whether its owner may hear that there is no database of this name. A token for single ones does not tell which others there
    /// are.
    pub fn may_miss(&self, name: &str) -> Result<(), AuthError> {
        let is_known = self.everywhere.is_some() || self.admin.is_some() || self.databases.contains_key(name);
        is_known.then_some(()).ok_or(NOT_THIS_ONE)
    }

    /// Whether it allows to read by the admin API, or to change something.
    ///
    /// INVARIANT: a token that only reads changes nothing here either. Tested by `an_admin_who_only_reads_drops_nothing`.
    pub fn admin(&self, wanted: Access) -> Result<(), AuthError> {
        match self.admin {
            Some(held) if held >= wanted => Ok(()),
            Some(_) => Err(AuthError::Forbidden("changes by the admin API: it only reads")),
            None => Err(AuthError::Forbidden(
                "the admin API; one of `orion token create --admin` does",
            )),
        }
    }
}

//! The permissions of a verified token: access to all databases, to those under a prefix, to single ones,
//! and to the admin API.

use super::{AuthError, Calls};
use orion_api::permissions::Permissions;
use orion_api::{DatabaseId, Moment};
use orion_core::entry::Revoked;
use orion_engine::database::{Access, Rights};
use std::collections::HashMap;
use std::sync::Arc;

/// The error for a database that the token does not cover. It is the same whether or not the database exists.
const NOT_THIS_ONE: AuthError = AuthError::Forbidden("access to this database");

pub(crate) const ONLY_CALLS: AuthError = AuthError::Forbidden(
    "this request: it may only call exposed procedures, over HTTP, in a live query or through MCP",
);

/// The permissions of a verified token.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Grant {
    /// Access to every database.
    everywhere: Option<Access>,
    /// Access to single databases, by name or id. The higher of this and `everywhere` applies.
    databases: HashMap<String, Access>,
    /// Access to the databases whose names start with a text.
    under: Option<(String, Access)>,
    /// Set if it may manage those databases.
    provisioner: Option<Provisioner>,
    /// Access to the admin API.
    admin: Option<Access>,
    /// Whether it may read the past of its databases without being an admin.
    history: bool,
    /// Whether its requests must name their database.
    shuns_default: bool,
    /// Its rights by table in each of those databases. Without them it has all.
    rights: Option<Arc<Rights>>,
    /// Set if it may only call procedures.
    calls: Option<Arc<Calls>>,
}

/// The right to manage the databases under a prefix of names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Provisioner {
    /// What the names start with.
    pub prefix: String,
    /// With [`Access::Read`], it may only look at them.
    pub access: Access,
    /// When its token expires, in Unix seconds.
    pub expires_s: Option<u64>,
}

impl Grant {
    /// Full access to all databases and to the admin API.
    pub fn all() -> Grant {
        Grant {
            everywhere: Some(Access::Write),
            admin: Some(Access::Write),
            history: true,
            ..Grant::default()
        }
    }

    /// Access to all databases, but not to the admin API.
    pub fn everywhere(access: Access) -> Grant {
        Grant {
            everywhere: Some(access),
            ..Grant::default()
        }
    }

    /// Adds access to the admin API.
    pub fn with_admin(self, access: Access) -> Grant {
        Grant {
            admin: Some(access),
            ..self
        }
    }

    /// Adds access to the past of its databases.
    pub fn with_history(self) -> Grant {
        Grant {
            history: true,
            ..self
        }
    }

    /// Adds access to the databases whose names start with `prefix`.
    pub fn under(self, prefix: String, access: Access) -> Grant {
        Grant {
            under: Some((prefix, access)),
            ..self
        }
    }

    /// Adds the right to manage the databases under its prefix. That includes branches of their past.
    pub(super) fn with_provisioner(self, expires_s: Option<u64>) -> Grant {
        let provisioner = self.under.clone().map(|(prefix, access)| Provisioner {
            prefix,
            access,
            expires_s,
        });
        Grant {
            history: self.history || provisioner.is_some(),
            provisioner,
            ..self
        }
    }

    /// Limits it to some actions on some tables. It then manages nothing, because a branch or an export would
    /// show all tables.
    pub fn with_permissions(self, permissions: Permissions) -> Grant {
        Grant {
            rights: Some(Arc::new(Rights::new(permissions))),
            ..self.without_admin()
        }
    }

    /// Limits it to calls of exposed procedures, in the present state of its databases.
    pub(super) fn only_calling(self, calls: Calls) -> Grant {
        Grant {
            calls: Some(Arc::new(calls)),
            history: false,
            ..self.without_admin()
        }
    }

    /// The procedures that it may call, if it may do nothing else.
    pub fn calls(&self) -> Option<&Arc<Calls>> {
        self.calls.as_ref()
    }

    /// Its rights by table, if it has them.
    pub fn rights(&self) -> Option<&Arc<Rights>> {
        self.rights.as_ref()
    }

    /// Its right to manage databases, if it has one.
    pub fn provisioner(&self) -> Option<&Provisioner> {
        self.provisioner.as_ref()
    }

    /// Whether it lists a database by this name.
    pub fn names(&self, name: &str) -> bool {
        self.databases.contains_key(name)
    }

    /// The names and ids that it lists.
    pub fn listed(&self) -> impl Iterator<Item = &str> {
        self.databases.keys().map(String::as_str)
    }

    /// The access that it has to a name without listing it.
    fn broadly(&self, name: &str) -> Option<Access> {
        let under = self.under.as_ref().filter(|(prefix, _)| name.starts_with(prefix));
        self.everywhere.max(under.map(|(_, access)| *access))
    }

    fn is_broad(&self) -> bool {
        self.everywhere.is_some() || self.under.is_some()
    }

    /// Adds access to one database, identified by its name or id.
    pub fn allow(&mut self, database: String, access: Access) {
        let held = self.databases.entry(database).or_insert(access);
        *held = access.max(*held);
    }

    /// Passes the access through the `former` ids of an undropped database on to its `present` one.
    pub(crate) fn following_undrops(mut self, former: &[DatabaseId], present: DatabaseId) -> Grant {
        let through = |id: &DatabaseId| self.databases.get(&id.to_string()).copied();
        if let Some(access) = former.iter().filter_map(through).max() {
            self.allow(present.to_string(), access);
        }
        self
    }

    /// Removes the access to single databases. Returns `None` if no access to any database is left.
    pub(super) fn without_names(self) -> Option<Grant> {
        self.is_broad().then(|| Grant {
            databases: HashMap::new(),
            ..self
        })
    }

    /// Removes the access through a name or an id whose tokens are revoked. Fails if nothing else is left.
    pub(super) fn without(mut self, revoked: &Revoked) -> Result<Grant, AuthError> {
        let ids = revoked.id.iter().chain(&revoked.former_ids);
        let by_id = ids.filter_map(|id| self.databases.remove(id)).max();
        match self.databases.remove(&revoked.name).or(by_id) {
            Some(_) if !self.is_broad() && self.databases.is_empty() => {
                Err(AuthError::Stranger(match revoked.id {
                    Some(_) => {
                        "the database's tokens were revoked after it was issued; use a new token, with the claim iat"
                    }
                    None => {
                        "an earlier database of this name revoked its tokens; use a new token with the claim iat, or one for the database's id"
                    }
                }))
            }
            _ => Ok(self),
        }
    }

    /// Returns the name or id of the database, if the grant covers exactly one.
    pub(super) fn into_only_database(self) -> Option<String> {
        let is_single = !self.is_broad() && self.databases.len() == 1;
        self.databases.into_keys().next().filter(|_| is_single)
    }

    /// Whether it covers all databases without being an admin's.
    pub(super) fn is_unscoped(&self) -> bool {
        self.broadly("").is_some() && self.admin.is_none()
    }

    /// Keeps a token for many databases from using the default database without naming it.
    pub(super) fn without_default(self) -> Grant {
        Grant {
            shuns_default: self.is_broad(),
            ..self
        }
    }

    pub(super) fn shuns_default(&self) -> bool {
        self.shuns_default
    }

    /// Removes the access to the admin API.
    pub(super) fn without_admin(self) -> Grant {
        Grant {
            admin: None,
            provisioner: None,
            ..self
        }
    }

    /// Whether it may read earlier states of the databases that it covers.
    pub fn may_read_past(&self) -> bool {
        self.history || self.is_admin()
    }

    /// Returns the access to a database, or an error if the grant does not cover it. A name such as
    /// `shop@v12` asks for the database's past.
    pub fn access(&self, id: DatabaseId, name: &str) -> Result<Access, AuthError> {
        let access = self.access_by_procedures(id, name)?;
        self.calls.is_none().then_some(access).ok_or(ONLY_CALLS)
    }

    /// Like [`Grant::access`], and also for a token that may only call procedures.
    pub(crate) fn access_by_procedures(&self, id: DatabaseId, name: &str) -> Result<Access, AuthError> {
        if let (name, Some(_)) = Moment::split(name) {
            self.access_by_procedures(id, name)?;
            return self.may_read_past().then_some(Access::Read).ok_or(AuthError::Forbidden(
                "reading the past, which holds deleted rows; create a token with `orion token create --history`",
            ));
        }
        let only_reads = self
            .rights
            .as_ref()
            .is_some_and(|it| it.permissions().only_read());
        let most = if only_reads { Access::Read } else { Access::Write };
        if self.everywhere == Some(Access::Write) {
            return Ok(most);
        }
        let single = if self.databases.is_empty() {
            None
        } else {
            let by_id = self.databases.get(&id.to_string());
            self.databases.get(name).max(by_id).copied()
        };
        Ok(self.broadly(name).max(single).ok_or(NOT_THIS_ONE)?.min(most))
    }

    /// Checks whether the client may learn that no database has this name. A token for single databases must
    /// not reveal which other databases exist.
    pub fn may_miss(&self, name: &str) -> Result<(), AuthError> {
        let is_known =
            self.broadly(name).is_some() || self.admin.is_some() || self.databases.contains_key(name);
        is_known.then_some(()).ok_or(NOT_THIS_ONE)
    }

    /// Whether the grant allows at least reading through the admin API.
    pub(crate) fn is_admin(&self) -> bool {
        self.admin.is_some()
    }

    /// Checks that the grant allows the `wanted` access to the admin API.
    ///
    /// INVARIANT: a read-only token cannot change anything through the admin API either. Tested by
    /// `a_read_only_admin_drops_nothing`.
    pub fn admin(&self, wanted: Access) -> Result<(), AuthError> {
        match self.admin {
            Some(held) if held >= wanted => Ok(()),
            Some(_) => Err(AuthError::Forbidden(
                "changes through the admin API: it is read-only",
            )),
            None => Err(AuthError::Forbidden(
                "the admin API; create an admin token with `orion token create --admin`",
            )),
        }
    }
}

//! What the admin API allows a token that is not an admin's.
//!
//! A provisioner may manage the databases under its prefix. A token for one name may have that database
//! created by a rule. Both may look at a template that a rule gives them, because its copy shows no less.
//!
//! INVARIANT: whatever is not listed here is refused, and every name in an allowed request is checked. Tested
//! by `a_provisioner_reaches_nothing_outside_its_prefix`.

use super::reply::{invalid, query};
use super::{BODY_BYTES_MAX, Error, reply};
use crate::auth::{Grant, Provisioner};
use axum::body::Body;
use http::Method;
use http::request::Parts;
use orion_api::admin::{
    ChangeDatabase, CreateDatabase, ListDatabases, ROOT, RestoreSource, SearchDatabases, StartRestore,
};
use orion_api::{Code, DatabaseName};
use orion_engine::database::Access;
use orion_session::Templates;
use serde::de::DeserializeOwned;

/// A token without the admin's rights that its request needs.
pub(in crate::http) struct Limited<'a> {
    pub grant: &'a Grant,
    pub templates: &'a Templates,
}

impl Limited<'_> {
    /// Returns the body of an allowed request, or `None` if the token has nothing to do with the route. A
    /// provisioner's request gets its [`Provisioner`] as an extension.
    pub async fn admit(&self, parts: &mut Parts, body: Body) -> Result<Option<Body>, Error> {
        let path = parts.uri.path().strip_prefix(ROOT).unwrap_or_default().to_owned();
        let segments = Vec::from_iter(path.split('/').skip(1));
        let provisioner = self.grant.provisioner();
        let is_by_rule = match (parts.method.as_str(), &segments[..]) {
            ("POST", ["databases", name, "first-use"]) => self.grant.names(name),
            ("GET", ["databases", name]) => self.has_template(name),
            _ => false,
        };
        let Some(provisioner) = provisioner.filter(|_| !is_by_rule) else {
            return Ok(is_by_rule.then_some(body));
        };
        if !parts.method.is_safe() && provisioner.access == Access::Read {
            return Err(forbidden("changes: it is read-only"));
        }
        let bytes = reply::bytes(&parts.headers, body, BODY_BYTES_MAX).await?;
        let scope = Scope(provisioner);
        match (parts.method.as_str(), &segments[..]) {
            ("GET", ["databases"]) => {
                let mut query: ListDatabases = query(&parts.uri)?;
                scope.narrow(&mut query.prefix)?;
                parts.uri = format!("{ROOT}{}", query.path()).parse().map_err(invalid)?;
            }
            ("GET", ["search"]) => {
                let mut query: SearchDatabases = query(&parts.uri)?;
                scope.narrow(&mut query.prefix)?;
                parts.uri = format!("{ROOT}{}", query.path()).parse().map_err(invalid)?;
            }
            ("POST", ["databases"]) => {
                let create: CreateDatabase = parse(&bytes)?;
                scope.check(create.name.as_str())?;
                let by_rule = self.templates.of(create.name.as_str());
                if let Some(template) = create.template.as_ref().filter(|it| Some(*it) != by_rule) {
                    scope.check(template.as_str())?;
                }
            }
            ("POST", ["restores"]) => {
                let restore: StartRestore = parse(&bytes)?;
                scope.check(restore.database.name.as_str())?;
                match &restore.source {
                    RestoreSource::Name(name) | RestoreSource::Dropped(name) => scope.check(name.as_str())?,
                    RestoreSource::Id(_) => return Err(forbidden("a source by id; name it")),
                }
            }
            ("POST", ["tokens"]) => {}
            (_, ["databases", name] | ["databases", name, "tokens" | "usage" | "history"]) => {
                scope.check(name)?;
                // With a key of its own it could sign tokens that outlast it.
                if parts.method == Method::PATCH && parse::<ChangeDatabase>(&bytes)?.token_keys.is_some() {
                    return Err(forbidden("changing token keys"));
                }
            }
            _ => {
                return Err(forbidden(
                    "this route: a provisioner only creates, changes and drops databases, and gets their tokens and usage",
                ));
            }
        }
        parts.extensions.insert(provisioner.clone());
        Ok(Some(bytes.into()))
    }

    /// Whether a rule would create one of the token's databases from the database of this name.
    fn has_template(&self, name: &str) -> bool {
        let mut rules = self
            .templates
            .rules()
            .iter()
            .filter(|rule| rule.template.as_str() == name);
        let is_under = |own: &str| self.templates.of(own).is_some_and(|it| it.as_str() == name);
        let manages = |prefix: &str| {
            let own = self.grant.provisioner().map(|it| it.prefix.as_str());
            own.is_some_and(|own| prefix.starts_with(own) || is_under(own))
        };
        self.grant.listed().any(is_under) || rules.any(|rule| manages(&rule.prefix))
    }
}

struct Scope<'a>(&'a Provisioner);

impl Scope<'_> {
    /// A valid name has no percent sign, so the routes read the same name.
    fn check(&self, name: &str) -> Result<(), Error> {
        match name
            .parse::<DatabaseName>()
            .map_err(invalid)?
            .as_str()
            .starts_with(&self.0.prefix)
        {
            true => Ok(()),
            false => Err(self.outside(name)),
        }
    }

    fn narrow(&self, prefix: &mut Option<String>) -> Result<(), Error> {
        let asked = prefix.get_or_insert_default();
        if self.0.prefix.starts_with(&*asked) {
            asked.clone_from(&self.0.prefix);
        } else if !asked.starts_with(&self.0.prefix) {
            return Err(self.outside(asked));
        }
        Ok(())
    }

    fn outside(&self, name: &str) -> Error {
        forbidden(&format!(
            "{name:?}: it manages only the databases whose names start with {:?}",
            self.0.prefix
        ))
    }
}

fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, Error> {
    serde_json::from_slice(body).map_err(|error| invalid(format!("invalid request body: {error}")))
}

fn forbidden(what: &str) -> Error {
    Error::new(Code::AuthForbidden, format!("the token does not allow {what}"))
}

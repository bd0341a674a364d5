//! `HELLO`, `LOGON` and `ROUTE`. The password is a token, and the user name is the database of queries that
//! name none.

use super::{Connection, entry};
use crate::error::{FORBIDDEN, Failure, INVALID, NO_DATABASE, UNAUTHORIZED};
use crate::packstream::packed;
use crate::version::Dialect;
use orion_graph::value::map;
use orion_graph::{Name, Value};
use orion_session::{Login, Session};
use std::sync::atomic::Ordering;

/// The user and the database that programs for Neo4j assume. Unless the token reaches a database of this
/// name, it stands for the connection's own database.
const USUAL: &str = "neo4j";

/// How long a driver may keep the address that `ROUTE` gives it.
const ROUTE_SECONDS: i64 = 300;

pub(super) struct User {
    token: Option<Name>,
    /// The database of queries that name none, or why there is none.
    home: (Name, Result<Session, Failure>),
    /// The database that a query has named last.
    other: Option<(Name, Session)>,
}

fn is_denied(failure: &Failure) -> bool {
    [UNAUTHORIZED, FORBIDDEN, NO_DATABASE].contains(&&*failure.code)
}

/// An entry that is a text and not empty.
fn name(map: &Value, key: &str) -> Option<Name> {
    entry(map, key)
        .as_str()
        .filter(|name| !name.is_empty())
        .map(Name::from)
}

impl Connection {
    pub(super) async fn hello(&mut self, extra: &Value) -> Result<(), Failure> {
        self.is_greeted = true;
        if self.version < (5, 1) {
            self.log_on(extra).await?;
        }
        let is_patched = self.dialect == Dialect::Local
            && entry(extra, "patch_bolt")
                .elements()
                .iter()
                .any(|it| it.as_str() == Some("utc"));
        if is_patched {
            self.dialect = Dialect::Utc;
        }
        let id = self.server.next_connection_id.fetch_add(1, Ordering::Relaxed);
        // Drivers refuse a server of another name.
        self.success(&[
            (
                "server",
                &packed(format!("Neo4j/{}", orion_cypher::NEO4J_VERSION)),
            ),
            ("connection_id", &packed(format!("bolt-{id}"))),
            (
                "patch_bolt",
                &packed(is_patched.then(|| Value::from_iter(["utc"]))),
            ),
        ]);
        Ok(())
    }

    async fn open(&mut self, database: Option<&str>, token: Option<&str>) -> Result<Session, Failure> {
        let login = Login {
            protocol: "Bolt",
            database,
            token,
            address: self.socket.address(),
        };
        Ok(Box::pin(self.server.gateway.log_in(login))
            .await?
            .following_moves())
    }

    pub(super) async fn log_on(&mut self, auth: &Value) -> Result<(), Failure> {
        if let Some(scheme) =
            name(auth, "scheme").filter(|scheme| !["none", "basic", "bearer"].contains(&&**scheme))
        {
            return Err(Failure::new(
                UNAUTHORIZED,
                format!("Orion has no scheme {scheme:?}; send a token as the password, or as a bearer token"),
            ));
        }
        let (user, token) = (
            name(auth, "principal").unwrap_or_else(|| USUAL.into()),
            name(auth, "credentials"),
        );
        let mut home = self.open(Some(&user), token.as_deref()).await;
        if *user == *USUAL && home.as_ref().is_err_and(is_denied) {
            home = self.open(None, token.as_deref()).await;
        }
        match &mut home {
            Ok(_) => {}
            // The token is valid, because these checks come after its own.
            Err(failure) if *user == *USUAL && [NO_DATABASE, INVALID].contains(&&*failure.code) => {
                *failure = Failure::new(
                    NO_DATABASE,
                    "found no database to use; name one as the session's database, or as the user",
                );
            }
            Err(failure) if failure.code != UNAUTHORIZED && is_denied(failure) => {
                return Err(Failure::new(
                    UNAUTHORIZED,
                    format!(
                        "{}; the user name must be a database, or {USUAL}",
                        failure.message
                    ),
                ));
            }
            Err(failure) => return Err(failure.clone()),
        }
        self.socket.log_in_to(home.as_ref().ok());
        self.user = Some(User {
            token,
            home: (user, home),
            other: None,
        });
        Ok(())
    }

    /// The database that a message asks for.
    pub(super) async fn database(&mut self, extra: &Value) -> Result<(Name, Session), Failure> {
        let Some(user) = self.user.as_ref().filter(|_| name(extra, "imp_user").is_none()) else {
            return Err(Failure::new(FORBIDDEN, "Orion does not support impersonation"));
        };
        let home = user.home.1.clone().map(|session| (user.home.0.clone(), session));
        let name = match name(extra, "db") {
            Some(name) if let Some(other) = user.other.as_ref().filter(|other| other.0 == name) => {
                return Ok(other.clone());
            }
            Some(name) if name != user.home.0 => name,
            _ => return home,
        };
        let token = user.token.clone();
        let session = match self.open(Some(&name), token.as_deref()).await {
            Err(failure) if *name == *USUAL && is_denied(&failure) => home?.1,
            opened => opened?,
        };
        self.user
            .iter_mut()
            .for_each(|user| user.other = Some((name.clone(), session.clone())));
        Ok((name, session))
    }

    /// Any node takes any query, so a driver keeps the address that it was given. The database is not looked
    /// up, because drivers ask for `system` to test their connection.
    pub(super) fn route(&mut self, [routing, _bookmarks, extra]: [Value; 3]) -> Result<(), Failure> {
        let database = name(&extra, "db").or_else(|| Some(self.user.as_ref()?.home.0.clone()));
        let address = name(&routing, "address")
            .ok_or_else(|| Failure::new(INVALID, "the routing context has no address"))?;
        let server = |role: &str| {
            map([
                ("addresses", Value::from_iter([address.clone()])),
                ("role", role.into()),
            ])
        };
        let servers = Value::from_iter(["WRITE", "READ", "ROUTE"].map(server));
        self.success(&[(
            "rt",
            &packed(map([
                ("ttl", ROUTE_SECONDS.into()),
                ("db", database.into()),
                ("servers", servers),
            ])),
        )]);
        Ok(())
    }
}

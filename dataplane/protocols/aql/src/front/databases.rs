//! Who sends a request, and the requests about databases. Those become calls of the admin API with the
//! client's token.

use crate::Server;
use crate::api::unknown;
use crate::call::{Call, Reply};
use crate::error::{
    BAD_DATABASE_NAME, DUPLICATE_NAME, FORBIDDEN, NO_DATABASE, fail, number, of_class, of_session,
    unsupported,
};
use orion_api::DatabaseName;
use orion_api::admin::CreateDatabase;
use orion_graph::value::map;
use orion_graph::{Kind, Result, Value};
use orion_session::{Login, Session};
use std::net::IpAddr;

/// This name stands for the token's only database, or else for the default one.
pub(super) const SYSTEM: &str = "_system";

/// The release of ArangoDB that Orion says it is, because drivers choose their requests by it.
const VERSION: &str = "3.12.0";

pub(super) struct Client {
    database: String,
    token: Option<String>,
    address: Option<IpAddr>,
    /// An error if `_system` stands for no database.
    pub session: Result<Session>,
}

/// The bearer token or the password in the header `authorization`.
pub(super) fn token(header: Option<&String>) -> Option<String> {
    let (scheme, text) = header?.split_once(' ')?;
    if !scheme.eq_ignore_ascii_case("basic") {
        return Some(text.to_owned());
    }
    Some(
        String::from_utf8(data_encoding::BASE64.decode(text.trim().as_bytes()).ok()?)
            .ok()?
            .split_once(':')?
            .1
            .to_owned(),
    )
}

async fn open(
    server: &Server,
    database: &str,
    token: Option<&str>,
    address: Option<IpAddr>,
) -> Result<Session> {
    let login = Login {
        protocol: "AQL",
        database: Some(database).filter(|name| *name != SYSTEM),
        token,
        address,
    };
    server
        .gateway
        .log_in(login)
        .await
        .map(|session| session.following_moves())
        .map_err(of_session)
}

impl Client {
    pub async fn log_in(
        server: &Server,
        database: &str,
        token: Option<String>,
        address: Option<IpAddr>,
    ) -> Result<Client> {
        let session = match open(server, database, token.as_deref(), address).await {
            // The token is valid, because these checks come after its own.
            Err(error) if database == SYSTEM && [NO_DATABASE, FORBIDDEN].contains(&number(&error)) => {
                Err(error)
            }
            opened => Ok(opened?),
        };
        Ok(Client {
            database: database.to_owned(),
            token,
            address,
            session,
        })
    }

    pub fn is(&self, database: &str, token: Option<&str>) -> bool {
        self.database == database && self.token.as_deref() == token && self.session.is_ok()
    }

    pub async fn answer(&self, server: &Server, call: &Call) -> Result<Reply> {
        let admin = server.client.with_authorization(
            self.token
                .as_ref()
                .and_then(|token| format!("Bearer {token}").try_into().ok()),
        );
        let refused = |cause: orion_api::client::Error| of_class(cause.kind(), cause.to_string());
        let named = |name: &str| {
            name.parse::<DatabaseName>().map_err(|cause| {
                Kind::Numbered(BAD_DATABASE_NAME).error(format!("database name invalid: {cause}"))
            })
        };
        let exists = async |name: &str| {
            open(server, name, self.token.as_deref(), self.address)
                .await
                .is_ok()
        };
        let (status, result) = match (&*call.method, &call.path()[1..]) {
            ("GET", ["version"]) => {
                return Ok(Reply::new(
                    200,
                    &map([
                        ("server", "arango".into()),
                        ("license", "community".into()),
                        ("version", VERSION.into()),
                    ]),
                ));
            }
            ("GET", ["database", "current"]) => {
                if self.database != SYSTEM {
                    open(server, &self.database, self.token.as_deref(), self.address).await?;
                }
                let name = Value::from(self.database.as_str());
                (
                    200,
                    map([
                        ("name", name.clone()),
                        ("id", name),
                        ("isSystem", (self.database == SYSTEM).into()),
                        ("path", "".into()),
                    ]),
                )
            }
            ("GET", ["database"] | ["database", "user"]) => {
                let names = match admin.all_databases(false).await {
                    Ok(all) => Vec::from_iter(all.into_iter().map(|database| database.name.to_string())),
                    Err(cause) if cause.kind() == orion_api::Kind::Forbidden && self.database != SYSTEM => {
                        vec![self.database.clone()]
                    }
                    Err(cause) => return Err(refused(cause)),
                };
                (200, [SYSTEM.to_owned()].into_iter().chain(names).collect())
            }
            ("POST", ["database"]) => {
                let body: serde_json::Value =
                    serde_json::from_slice(&call.body[..call.body.len().min(16 << 10)]).unwrap_or_default();
                let name = named(body["name"].as_str().unwrap_or_default())?;
                if body["users"].as_array().is_some_and(|users| !users.is_empty()) {
                    return unsupported("users; create a token for the database");
                }
                if exists(name.as_str()).await {
                    return fail(DUPLICATE_NAME, format!("duplicate database name '{name}'"));
                }
                (
                    201,
                    admin
                        .create_database(&CreateDatabase::named(name))
                        .await
                        .map(|_| true.into())
                        .map_err(refused)?,
                )
            }
            ("DELETE", ["database", name]) => {
                open(server, name, self.token.as_deref(), self.address).await?;
                (
                    200,
                    admin
                        .drop_database(&named(name)?)
                        .await
                        .map(|_| true.into())
                        .map_err(refused)?,
                )
            }
            _ => return unknown(call),
        };
        Ok(Reply::envelope(status, map([("result", result)])))
    }
}

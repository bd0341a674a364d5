//! `/v1/organizations/{org}/…`: the parts of Turso's Platform API for databases, tokens, groups and usage.
//!
//! Each call becomes calls of this server's admin API with the client's token, so it has no rights of its
//! own. Any name is accepted for the organization. An option that Orion cannot honor is refused by name.

mod databases;
mod groups;
mod tokens;

use http::{Uri, header};
use orion_api::client::Client;
use orion_api::{Code, DatabaseName};
use orion_web::{HttpError, Routes, reply};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

const BODY_BYTES_MAX: u64 = 64 << 10;

/// Turso's first group. Here it stands for the whole server or fleet, in which the placer chooses.
const DEFAULT_GROUP: &str = "default";

type Reply = Result<Value, HttpError>;

/// Returns the routes. `client` reaches this server, without a token, and `url` is where clients reach it.
pub fn routes(client: Client, url: &str) -> Routes {
    let host = url.split_once("://").map_or(url, |(_, host)| host).to_owned();
    let mut routes = Routes::default();
    for path in ["/v1/organizations/{*path}", "/v1/locations"] {
        let (client, host) = (client.clone(), host.clone());
        routes.add(None, path, move |request| {
            serve(client.clone(), host.clone(), request)
        });
    }
    routes
}

/// One request.
struct Call {
    /// It has the request's token.
    client: Client,
    /// What `Hostname` is for every database. The token selects the database.
    host: String,
    uri: Uri,
    body: Vec<u8>,
}

async fn serve(client: Client, host: String, mut request: orion_web::Call) -> orion_web::Reply {
    let body = request.read_small(BODY_BYTES_MAX).await?.into();
    let parts = request.parts;
    let call = Call {
        client: client.with_authorization(parts.headers.get(header::AUTHORIZATION).cloned()),
        host,
        uri: parts.uri.clone(),
        body,
    };
    let path = parts.uri.path();
    let segments = Vec::from_iter(path.split('/').skip(4));
    let name = || segments[1].parse::<DatabaseName>().map_err(invalid);
    let reply = match (parts.method.as_str(), &segments[..]) {
        ("GET", []) if path == "/v1/locations" => call.locations().await,
        ("GET", ["databases"]) => call.list().await,
        ("POST", ["databases"]) => call.create().await,
        ("GET", ["databases", _]) => Ok(json!({"database": call.describe(&call.live(&name()?).await?)})),
        ("DELETE", ["databases", _]) => call.delete(&name()?).await,
        ("GET", ["databases", _, "configuration"]) => {
            Ok(databases::configuration(&call.live(&name()?).await?))
        }
        ("PATCH", ["databases", _, "configuration"]) => call.configure(&name()?).await,
        ("GET", ["databases", _, "usage"]) => call.usage(&name()?).await,
        ("GET", ["databases", _, "instances"]) => Ok(json!({"instances": [call.instance(&name()?).await?]})),
        ("GET", ["databases", _, "instances", databases::INSTANCE]) => {
            Ok(json!({"instance": call.instance(&name()?).await?}))
        }
        ("POST", ["databases", _, "auth", "tokens"]) => call.token(Some(&name()?)).await,
        ("POST", ["databases", _, "auth", "rotate"]) => call.rotate(&name()?).await,
        ("GET", ["groups"]) => Ok(json!({"groups": call.groups().await?})),
        ("GET", ["groups", name]) => call.group(name).await,
        ("POST", ["groups", DEFAULT_GROUP, "auth", "tokens"]) => call.token(None).await,
        ("POST", ["groups", _, "auth", "tokens"]) => Err(invalid(
            "databases move between groups, so only the group \"default\" has tokens, which cover all that you manage",
        )),
        ("POST", ["groups", _, "auth", "rotate"]) => Err(invalid(
            "to revoke the tokens of a group, give its servers a new auth.signing_key_file; that revokes all that they have signed",
        )),
        ("POST" | "DELETE", ["groups", ..]) => Err(invalid(
            "a group is a set of servers; manage it with `orion group` or a ReplicationGroup, and create databases in the group \"default\"",
        )),
        (method, _) => Err(HttpError::new(
            Code::NotFound,
            format!("Orion does not serve {method} {path} of Turso's Platform API"),
        )),
    };
    reply.map(|it| reply::json(&it))
}

impl Call {
    fn query<T: DeserializeOwned>(&self) -> Result<T, HttpError> {
        orion_web::admin::query(&self.uri)
    }

    /// An empty body counts as an empty object.
    fn body<T: DeserializeOwned>(&self) -> Result<T, HttpError> {
        let json = Some(self.body.trim_ascii()).filter(|json| !json.is_empty());
        serde_json::from_slice(json.unwrap_or(b"{}"))
            .map_err(|why| invalid(format!("invalid request body: {why}")))
    }
}

fn invalid(reason: impl ToString) -> HttpError {
    HttpError::new(Code::InvalidRequest, reason.to_string())
}

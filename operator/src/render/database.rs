//! Renders the Secrets and the Service of a Database.

use super::protocol::{Login, Protocol};
use super::{encoded, owner};
use crate::names::{self, HTTP_PORT};
use orion_crds::Database;
use orion_crds::database::DatabaseService;
use orion_crds::group::{Protocols, TlsPolicy};
use orion_plan::keys_secret_name;
use serde_json::{Value, json};

/// A Secret with a token.
#[derive(Clone, Copy, Debug)]
pub struct TokenSecret<'a> {
    /// Name of the Secret.
    pub secret: &'a str,
    /// The token; none where the group wants none.
    pub token: &'a str,
}

/// What belongs to a database.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct DatabaseObjects {
    /// Secrets, the application's first.
    pub secrets: Vec<Value>,
    /// The alias of the group's Service.
    pub service: Option<Value>,
}

/// Where applications find a group.
#[derive(Clone, Copy, Debug)]
pub struct Home<'a> {
    /// The name of its Service, or of its fleet's.
    pub group: &'a str,
    /// Its namespace.
    pub namespace: &'a str,
    /// The cluster's domain in DNS.
    pub domain: &'a str,
    /// The CA certificate of the nodes as PEM, if they use HTTPS.
    pub authority: Option<&'a str>,
    /// The Database's own Service, if that exists and belongs to the Database.
    pub own_service: Option<&'a str>,
    /// The protocols that the Secrets have URLs for, besides HTTP.
    pub protocols: Option<Protocols>,
}

impl Home<'_> {
    /// The host that applications connect to.
    ///
    /// The Database's own Service follows a move, so its name stays valid after the group is gone. The
    /// certificate of an HTTPS group covers only the group's Services.
    fn host(&self, database: &Database) -> String {
        let own_namespace = database.metadata.namespace.as_deref().unwrap_or_default();
        match self.own_service.filter(|_| self.authority.is_none()) {
            Some(service) => format!("{service}.{own_namespace}.svc"),
            None => format!("{}.{}.svc", self.group, self.namespace),
        }
    }

    /// The URL of the database `name`, as every libSQL client takes it: the final slash matters to some.
    pub fn endpoint(&self, database: &Database, name: &str) -> String {
        format!("{}/{name}/", url(&self.host(database), self.authority))
    }
}

/// The URL of a group's client Service, without a database.
pub fn group_url((group, namespace): (&str, &str), authority: Option<&str>) -> String {
    url(&format!("{group}.{namespace}.svc"), authority)
}

fn url(host: &str, authority: Option<&str>) -> String {
    let scheme = authority.map_or("http", |_| "https");
    format!("{scheme}://{host}:{HTTP_PORT}")
}

/// The objects of a database that the group at `home` serves as `name`.
pub fn database_objects(
    database: &Database,
    home: Home<'_>,
    name: &str,
    tokens: &[TokenSecret<'_>],
) -> DatabaseObjects {
    let authority = home.authority;
    let (uri, host) = (home.endpoint(database, name), home.host(database));
    let secrets = tokens.iter().map(|token| {
        // Keys of the Service Binding specification, and the variables that clients of libSQL read.
        let port = HTTP_PORT.to_string();
        let data = [
            ("type", "libsql"),
            ("provider", "orion"),
            ("uri", &uri),
            ("host", &host),
            ("port", &port),
            ("database", name),
            ("token", token.token),
            ("LIBSQL_URL", &uri),
            ("LIBSQL_AUTH_TOKEN", token.token),
        ];
        let login = Login {
            host: &host,
            database: name,
            token: token.token,
            tls: authority.map_or(TlsPolicy::Disabled, |_| TlsPolicy::Required),
        };
        let urls = Vec::from_iter(Protocol::enabled(home.protocols).flat_map(|it| it.secret_entries(login)));
        let data = data
            .into_iter()
            .chain(urls.iter().map(|(key, url)| (*key, url.as_str())));
        let data = encoded(data.chain(authority.map(|pem| ("ca.crt", pem))));
        let body = json!({ "type": "servicebinding.io/libsql", "data": data });
        object(database, "Secret", token.secret, body)
    });
    DatabaseObjects {
        secrets: secrets.collect(),
        service: service_name(database).map(|name| alias(database, name, home)),
    }
}

fn alias(database: &Database, name: &str, home: Home<'_>) -> Value {
    let target = format!("{}.{}.svc.{}", home.group, home.namespace, home.domain);
    let body = json!({"spec": { "type": "ExternalName", "externalName": target }});
    object(database, "Service", name, body)
}

/// The Service for reads from the standby at `home`. None if the Database wants no Services.
pub fn read_service(database: &Database, home: Home<'_>) -> Option<Value> {
    Some(alias(database, &read_service_name(database, home.group)?, home))
}

/// The name of that Service: `<service>-read-<group>`. If that is too long, its end is replaced by a hash.
pub fn read_service_name(database: &Database, group: &str) -> Option<String> {
    const LABEL_MAX: usize = 63;
    const HASH_LENGTH: usize = 8;
    let name = format!("{}-read-{group}", service_name(database)?);
    if name.len() <= LABEL_MAX {
        return Some(name);
    }
    let start: String = name.chars().take(LABEL_MAX - HASH_LENGTH).collect();
    Some(start + &blake3::hash(name.as_bytes()).to_hex()[..HASH_LENGTH])
}

/// Name of its Service; None where it wants none.
pub fn service_name(database: &Database) -> Option<&str> {
    let connection = &database.spec.connection;
    match connection.service {
        DatabaseService::ExternalName => connection
            .service_name
            .as_deref()
            .or(database.metadata.name.as_deref()),
        DatabaseService::None => None,
    }
}

/// What an object of a database is known by, to be deleted.
pub fn database_object(database: &Database, kind: &str, name: &str) -> Value {
    object(database, kind, name, json!({}))
}

/// The Secret with a database's own signing keys. No pod mounts it.
pub fn database_keys_secret(database: &Database, files: &[(&str, String)]) -> Value {
    let data = encoded(files.iter().map(|(name, text)| (*name, text.as_str())));
    let body = json!({ "type": "Opaque", "data": data });
    object(database, "Secret", &keys_secret_name(database), body)
}

fn object(database: &Database, kind: &str, name: &str, body: Value) -> Value {
    let own = database.metadata.name.as_deref().unwrap_or_default();
    let mut object = json!({
        "apiVersion": "v1",
        "kind": kind,
        "metadata": {
            "name": name,
            "namespace": database.metadata.namespace.as_deref().unwrap_or_default(),
            "labels": {
                "app.kubernetes.io/name": "orion",
                "app.kubernetes.io/managed-by": names::MANAGER,
                (names::DATABASE): own
            },
            "ownerReferences": [owner("Database", &database.metadata)]
        }
    });
    super::merge(&mut object, body);
    super::inherit(&mut object, database.spec.inherited_metadata.as_ref());
    object
}

//! The optional client protocols of a group: their ports, and their URLs in a Database's Secrets.

use orion_crds::group::{Protocols, TlsPolicy};
use url::form_urlencoded::byte_serialize;

/// The password for a group without tokens, which accepts any. Without a password, a Redis client would not
/// send the `AUTH` command that selects the database.
const ANY_PASSWORD: &str = "none";

/// A protocol that `spec.protocols` can turn on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protocol {
    Postgres,
    Redis,
    Mysql,
    Grpc,
    Bolt,
    Cql,
    Aql,
}

/// What a client needs to connect to a database.
#[derive(Clone, Copy)]
pub(super) struct Login<'a> {
    pub(super) host: &'a str,
    pub(super) database: &'a str,
    /// Empty if the group requires no tokens.
    pub(super) token: &'a str,
    pub(super) tls: TlsPolicy,
}

impl Protocol {
    /// The protocols that are on.
    pub(crate) fn enabled(protocols: Option<Protocols>) -> impl Iterator<Item = Protocol> {
        let Protocols {
            postgres,
            redis,
            mysql,
            grpc,
            bolt,
            cql,
            aql,
            ..
        } = protocols.unwrap_or_default();
        [
            postgres.then_some(Protocol::Postgres),
            redis.then_some(Protocol::Redis),
            mysql.then_some(Protocol::Mysql),
            grpc.then_some(Protocol::Grpc),
            bolt.then_some(Protocol::Bolt),
            cql.then_some(Protocol::Cql),
            aql.then_some(Protocol::Aql),
        ]
        .into_iter()
        .flatten()
    }

    /// The name of its field in the spec, of its section in a node's configuration, and of its port.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Protocol::Postgres => "postgres",
            Protocol::Redis => "redis",
            Protocol::Mysql => "mysql",
            Protocol::Grpc => "grpc",
            Protocol::Bolt => "bolt",
            Protocol::Cql => "cql",
            Protocol::Aql => "aql",
        }
    }

    pub(super) fn port(self) -> u16 {
        match self {
            Protocol::Postgres => 5432,
            Protocol::Redis => 6379,
            Protocol::Mysql => 3306,
            Protocol::Grpc => 50051,
            Protocol::Bolt => 7687,
            Protocol::Cql => 9042,
            Protocol::Aql => 8529,
        }
    }

    /// The keys and values for a Secret.
    pub(super) fn secret_entries(self, login: Login<'_>) -> Vec<(&'static str, String)> {
        let (address, database) = (format!("{}:{}", login.host, self.port()), escaped(login.database));
        let token = if login.token.is_empty() {
            ANY_PASSWORD
        } else {
            login.token
        };
        let password = escaped(token);
        // With `sslmode=require`, libpq would send the token to a server that it has not verified.
        let (sslmode, redis, bolt, http) = match login.tls {
            TlsPolicy::Required => ("verify-full", "rediss", "bolt+s", "https"),
            TlsPolicy::Disabled => ("disable", "redis", "bolt", "http"),
        };
        match self {
            Protocol::Postgres => vec![(
                "DATABASE_URL",
                format!("postgresql://orion:{password}@{address}/{database}?sslmode={sslmode}"),
            )],
            Protocol::Redis => vec![("REDIS_URL", format!("{redis}://{database}:{password}@{address}"))],
            Protocol::Mysql => vec![(
                "MYSQL_URL",
                format!("mysql://orion:{password}@{address}/{database}"),
            )],
            Protocol::Grpc => vec![("ORION_GRPC_TARGET", address)],
            Protocol::Cql => vec![
                ("CASSANDRA_CONTACT_POINTS", login.host.to_owned()),
                ("CASSANDRA_KEYSPACE", login.database.to_owned()),
                ("CASSANDRA_PASSWORD", token.to_owned()),
            ],
            Protocol::Aql => vec![
                ("ARANGO_URL", format!("{http}://{address}")),
                ("ARANGO_DATABASE", login.database.to_owned()),
                ("ARANGO_PASSWORD", token.to_owned()),
            ],
            Protocol::Bolt => vec![
                ("NEO4J_URI", format!("{bolt}://{address}")),
                ("NEO4J_USERNAME", login.database.to_owned()),
                ("NEO4J_PASSWORD", token.to_owned()),
            ],
        }
    }
}

/// Percent-encodes one part of a URL. Only forms may write a space as `+`.
fn escaped(text: &str) -> String {
    String::from_iter(byte_serialize(text.as_bytes())).replace('+', "%20")
}

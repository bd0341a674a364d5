//! Writes and reads through the PostgreSQL, MySQL, Redis, Bolt, CQL, AQL and gRPC ports, and pulls as Turso
//! Sync does.
//!
//! A write first adds an entry to a stream, a path to the graph, a row of CQL and a document. It adds a row
//! to a table of MySQL's dialect, which gRPC then changes. One transaction in PostgreSQL's dialect then adds
//! the row to the ledger and to a table of its own. So in every state of a database, those two tables have
//! the same rows, and the others have at least these.

use super::model::Database;
use super::server::Server;
use super::world::World;
use super::{POSTGRES_MARKER, REDIS_MARKER};
use crate::mysql::Mysql;
use crate::postgres::Postgres;
use crate::resp::{Redis, encode};
use crate::site::eventually;
use orion_core::port::free_address;
use prost::Message;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tonic::transport::Endpoint;
use tonic_prost::ProstCodec;

/// The rows of the writers and of the migrations are below this.
const FIRST_ROW: i64 = 1 << 30;

/// The view divides as only PostgreSQL's dialect does. The trigger's function takes the price from an enum,
/// and a number from a sequence.
const CREATE: &str = "CREATE TABLE IF NOT EXISTS sale (
        id serial PRIMARY KEY, n bigint UNIQUE, note text,
        price numeric(6, 2), ticket bigint UNIQUE, at timestamptz DEFAULT now());
    CREATE SEQUENCE IF NOT EXISTS ticket;
    DO $$ BEGIN CREATE TYPE price AS ENUM ('10'); EXCEPTION WHEN duplicate_object THEN NULL; END $$;
    CREATE OR REPLACE FUNCTION charge() RETURNS trigger LANGUAGE plpgsql AS $$
        BEGIN NEW.price := enum_first(NULL::price)::text; NEW.ticket := nextval('ticket'); RETURN NEW; END $$;
    CREATE OR REPLACE TRIGGER charge BEFORE INSERT ON sale FOR EACH ROW EXECUTE FUNCTION charge();
    CREATE OR REPLACE VIEW share AS SELECT n, round(price / 4, 2) AS part, at FROM sale";

/// The key ignores case, as only MySQL's dialect makes it do.
const CREATE_VISIT: &str = "CREATE TABLE IF NOT EXISTS visit (
    code VARCHAR(30) NOT NULL UNIQUE, state ENUM('new', 'seen') NOT NULL, calls INT UNSIGNED NOT NULL DEFAULT 0)";

#[derive(Message)]
struct Stmt {
    #[prost(string, tag = "1")]
    sql: String,
}

const ADD_ONCE: &str = "if #redis.call('XRANGE', KEYS[1], ARGV[1], ARGV[1]) == 0 then
    redis.call('XADD', KEYS[1], ARGV[1], 'n', ARGV[2]) end return 1";

/// The members that each write adds to a set, on a connection each.
const PARTS: usize = 4;

#[derive(Clone, Copy)]
pub struct Ports {
    postgres: u16,
    mysql: u16,
    redis: u16,
    grpc: u16,
    bolt: u16,
    cql: u16,
    aql: u16,
}

impl Ports {
    pub fn free() -> Ports {
        Ports {
            postgres: free_address().port(),
            mysql: free_address().port(),
            redis: free_address().port(),
            grpc: free_address().port(),
            bolt: free_address().port(),
            cql: free_address().port(),
            aql: free_address().port(),
        }
    }

    pub fn configuration(self) -> String {
        let Ports {
            postgres,
            mysql,
            redis,
            grpc,
            bolt,
            cql,
            aql,
        } = self;
        let experimental = match has_all_wings() {
            true => format!(
                "bolt: {{listen: '127.0.0.1:{bolt}'}}\n\
                 cql: {{listen: '127.0.0.1:{cql}'}}\n\
                 aql: {{listen: '127.0.0.1:{aql}'}}\n"
            ),
            false => String::new(),
        };
        format!(
            "postgres: {{listen: '127.0.0.1:{postgres}', dialect: postgres}}\n\
             mysql: {{listen: '127.0.0.1:{mysql}'}}\n\
             redis: {{listen: '127.0.0.1:{redis}'}}\n\
             grpc: {{listen: '127.0.0.1:{grpc}'}}\n{experimental}"
        )
    }
}

/// Another binary may be an earlier release.
fn has_all_wings() -> bool {
    cfg!(feature = "all") && std::env::var_os("ORION_TEST_SERVER").is_none()
}

/// The clients of one database at the ports of its server.
struct Clients {
    ports: Ports,
    database: String,
    token: Option<String>,
}

impl Clients {
    fn of(server: &Server, database: &Database) -> Clients {
        Clients {
            ports: server.ports,
            database: database.name.to_string(),
            token: server.token_of(database),
        }
    }

    async fn postgres(&self, sql: &str) -> String {
        let mut client = Postgres::start(self.ports.postgres, &self.database).await;
        if let Some(token) = &self.token {
            client.send("p", format!("{token}\0")).await;
        }
        let replies = match client.replies().await {
            ready if ready == "[I]" => client.run(sql).await,
            refused => refused,
        };
        replies + &client.error
    }

    async fn mysql(&self, sql: &str) -> String {
        match Mysql::log_in(
            self.ports.mysql,
            &self.database,
            self.token.as_deref().unwrap_or_default(),
        )
        .await
        {
            Ok(mut client) => client.run(sql).await + &client.error,
            Err(refusal) => refusal,
        }
    }

    async fn grpc(&self, sql: String) -> Result<(), String> {
        let endpoint = Endpoint::try_from(format!("http://127.0.0.1:{}", self.ports.grpc)).expect("a URL");
        let mut client = tonic::client::Grpc::new(endpoint.connect().await.expect("connected"));
        let mut request = tonic::Request::new(Stmt { sql });
        (request.metadata_mut()).insert("x-namespace", self.database.parse().expect("a value"));
        if let Some(token) = &self.token {
            (request.metadata_mut()).insert(
                "authorization",
                format!("Bearer {token}").parse().expect("a value"),
            );
        }
        client.ready().await.expect("ready");
        let path = "/orion.v1.Sql/Execute".parse().expect("a path");
        let reply = client
            .unary(request, path, ProstCodec::<Stmt, ()>::default())
            .await;
        reply.map(drop).map_err(|status| status.to_string())
    }

    async fn cypher(&self, queries: &[&str]) -> Result<String, String> {
        let token = self.token.as_deref().unwrap_or_default();
        crate::bolt::transact(self.ports.bolt, &self.database, token, queries).await
    }

    async fn cql(&self, statements: &[&str]) -> Result<String, String> {
        let token = self.token.as_deref().unwrap_or_default();
        crate::cql::run(self.ports.cql, &self.database, token, statements).await
    }

    /// Posts to ArangoDB's API, and returns the reply.
    async fn arango(&self, path: &str, body: Value) -> Result<Value, String> {
        let exchange = async {
            let (mut stream, mut reply) = (
                TcpStream::connect(("127.0.0.1", self.ports.aql)).await?,
                String::new(),
            );
            let (token, body) = (self.token.as_deref().unwrap_or("none"), body.to_string());
            let request = format!(
                "POST /_db/{}/_api/{path} HTTP/1.1\r\nauthorization: Bearer {token}\r\nconnection: close\r\n\
                 content-length: {}\r\n\r\n{body}",
                self.database,
                body.len()
            );
            stream.write_all(request.as_bytes()).await?;
            stream.read_to_string(&mut reply).await?;
            std::io::Result::Ok(serde_json::from_str(
                reply.rsplit('\n').next().unwrap_or_default(),
            )?)
        };
        exchange.await.map_err(|error| error.to_string())
    }

    async fn aql(&self, query: &str) -> Result<String, String> {
        let reply = self
            .arango("cursor", json!({"query": query, "batchSize": 100_000}))
            .await?;
        reply.get("result").map(Value::to_string).ok_or(reply.to_string())
    }

    async fn redis(&self, command: &[&str]) -> String {
        let mut client = Redis::connect(self.ports.redis).await;
        let log_in = encode(&["AUTH", &self.database, self.token.as_deref().unwrap_or("none")]);
        client.write(&[log_in, encode(command)].concat()).await;
        client.replies(2).await
    }
}

pub async fn write(world: &mut World) {
    if let Some(database) = world.pick(Database::is_live) {
        write_to(world, &database).await;
    }
}

/// Each step can be repeated, because a move may end a connection.
pub async fn write_to(world: &mut World, database: &Database) {
    world.protocol_writes += 1;
    let row = FIRST_ROW + world.protocol_writes;
    let ports = Clients::of(world.server_of(database), database);
    world.note(format_args!("write row {row} to {database} through the ports"));
    let id = format!("{row}-0");
    eventually("the script runs", async || {
        let replies = ports
            .redis(&["EVAL", ADD_ONCE, "1", "sales", &id, REDIS_MARKER])
            .await;
        (replies == "+OK; :1").then_some(()).ok_or(replies)
    })
    .await;
    // Single commands that arrive together share a transaction.
    let add = async |part| {
        let member = format!("{row}.{part}");
        eventually("the member is added", async || {
            let replies = ports.redis(&["SADD", "parts", &member]).await;
            replies.starts_with("+OK; :").then_some(()).ok_or(replies)
        })
        .await
    };
    futures::future::join_all((0..PARTS).map(add)).await;
    if has_all_wings() {
        let node = format!("MERGE (:Sale {{row: {row}}})");
        let edge = format!("MATCH (s:Sale {{row: {row}}}) MERGE (s)-[:IN]->(:Shop {{name: 'shop{row}'}})");
        let queries = [
            "CREATE CONSTRAINT IF NOT EXISTS FOR (s:Sale) REQUIRE s.row IS UNIQUE",
            &node,
            &edge,
        ];
        eventually("the graph's transaction commits", async || {
            ports.cypher(&queries).await
        })
        .await;
        let create =
            "CREATE TABLE IF NOT EXISTS sale (shop int, n bigint, tags set<text>, PRIMARY KEY (shop, n))";
        let update = format!("UPDATE sale SET tags = tags + {{'shop{row}'}} WHERE shop = 1 AND n = {row}");
        eventually("CQL writes", async || ports.cql(&[create, &update]).await).await;
        let upsert =
            format!("UPSERT {{n: {row}}} INSERT {{n: {row}, shop: 'shop{row}'}} UPDATE {{}} IN sale");
        eventually("AQL writes", async || {
            ports.arango("collection", json!({"name": "sale"})).await?;
            ports.aql(&upsert).await
        })
        .await;
    }
    let upsert =
        |code| format!("INSERT INTO visit (code) VALUES ('{code}{row}') ON DUPLICATE KEY UPDATE state = 2");
    let sql = format!("{CREATE_VISIT}; BEGIN; {}; {}; COMMIT", upsert("é"), upsert("E"));
    eventually("MySQL's transaction commits", async || {
        let replies = ports.mysql(&sql).await;
        replies.ends_with("ok 0").then_some(()).ok_or(replies)
    })
    .await;
    let sql = format!("UPDATE visit SET calls = 1 WHERE code = 'e{row}'");
    eventually("the call succeeds", async || ports.grpc(sql.clone()).await).await;
    let sql = format!(
        "BEGIN; {CREATE}; INSERT INTO sale (n, note) VALUES ({row}, '{POSTGRES_MARKER}') ON CONFLICT (n) DO NOTHING;
         INSERT INTO ledger (n) SELECT {row} EXCEPT SELECT n FROM ledger; COMMIT"
    );
    database.ledger.begin(row);
    eventually("the transaction commits", async || {
        let replies = ports.postgres(&sql).await;
        replies.ends_with("COMMIT; [I]").then_some(()).ok_or(replies)
    })
    .await;
    database.ledger.acknowledge(row);
    pull(world, database, row).await;
}

/// The replica may be of an earlier database of this name, or of a state that a restore has undone.
async fn pull(world: &mut World, database: &Database, row: i64) {
    let (url, name) = (
        world.server_of(database).site.url().to_owned(),
        database.name.as_str(),
    );
    let token = world.server_of(database).token_of(database);
    let replica = world.replicas.entry(name.to_owned()).or_default();
    replica.token = token;
    let replica = tokio::sync::Mutex::new(replica);
    let file = eventually("the pull succeeds", async || {
        replica.lock().await.update(&url, name).await.map(<[u8]>::to_vec)
    })
    .await;
    let folder = tempfile::tempdir().expect("a folder");
    std::fs::write(folder.path().join("copy"), file).expect("written");
    let copy = rusqlite::Connection::open(folder.path().join("copy")).expect("a database");
    let sql =
        "SELECT (SELECT count(*) FROM ledger WHERE n = ?1), calls FROM visit WHERE code || '' = 'é' || ?1";
    let found = copy.query_row(sql, [row], |it| Ok((it.get(0)?, it.get(1)?)));
    assert_eq!(found, Ok((1, 1)), "the replica of {database} lacks {row}");
}

/// Asserts that the ports show the writes that are among the ledger's `rows`.
pub async fn check(server: &Server, database: &Database, rows: &[i64]) {
    let rows = Vec::from_iter(rows.iter().filter(|row| **row > FIRST_ROW));
    if rows.is_empty() {
        return;
    }
    let ports = Clients::of(server, database);
    let sql = "SELECT n || ':' || part FROM share WHERE at > now() - interval '1 year' ORDER BY n";
    let values = String::from_iter(rows.iter().map(|row| format!("{row}:2.50; ")));
    assert_eq!(
        ports.postgres(sql).await,
        format!("{values}SELECT {}; [I]", rows.len()),
        "{database}"
    );
    let entries = ports.redis(&["XRANGE", "sales", "-", "+"]).await;
    let parts = ports.redis(&["SMEMBERS", "parts"]).await;
    let visits = ports
        .mysql("SELECT code, state, calls FROM visit WHERE code >= 'E'")
        .await;
    if has_all_wings() {
        for shops in [
            ports
                .cypher(&["MATCH (:Sale)-[:IN]->(shop) RETURN shop.name"])
                .await,
            ports.cql(&["SELECT tags FROM sale WHERE shop = 1"]).await,
            ports.aql("RETURN sale[*].shop").await,
        ] {
            let shops = shops.expect("the shops are read");
            let is_there_once = |row: &&i64| shops.matches(&format!("shop{row}")).count() == 1;
            assert!(
                rows.iter().all(is_there_once),
                "{database} lacks a shop of {rows:?}: {shops}"
            );
        }
    }
    for row in rows {
        assert!(
            visits.contains(&format!("é{row}|seen|1")),
            "{database} lacks the visit {row}: {visits}"
        );
        assert!(
            (0..PARTS).all(|part| parts.contains(&format!("{row}.{part}"))),
            "{database} lacks a part of {row}: {parts}"
        );
        assert!(
            entries.contains(&format!("{row}-0")),
            "{database} lacks {row}: {entries}"
        );
    }
}

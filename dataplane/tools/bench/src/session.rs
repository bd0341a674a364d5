//! A [`Session`] runs the statements before and after a run: it creates tables, loads rows and counts rows.
//! These requests are not measured, so the code is simple and checks every reply.

use anyhow::{Context, bail};
use serde_json::{Value, json};

use super::connection::Connection;
use super::load::Load;
use super::outcome::Outcome;
use super::target::{Product, Target};
use super::workload::{INSERT_TABLE, SELECT_TABLE, Workload, database_names};
use super::{payload, rqlite};

/// Rows of one statement that fills the table to select from.
const FILL_ROWS: u64 = 10_000;
const DATABASES: &str = "/_orion/v1/databases";
/// Connections that make and count many databases.
const PARALLEL: usize = 16;

/// A connection for statements whose results matter.
pub(crate) struct Session {
    target: Target,
    connection: Connection,
}

impl Session {
    /// Connects at its first request.
    pub(crate) fn new(target: &Target) -> Session {
        Session {
            target: target.clone(),
            connection: Connection::new(&target.address),
        }
    }

    /// Runs one statement in `database` and returns its result.
    pub(crate) async fn execute(&mut self, database: Option<&str>, sql: &str) -> anyhow::Result<Value> {
        match self.target.product {
            Product::Orion => {
                let request = request_of(&self.target, database, sql);
                let mut reply = self.send(&request, sql).await?;
                Ok(reply["results"][0]["response"]["result"].take())
            }
            Product::Rqlite => self.send_to_rqlite(rqlite::EXECUTE, sql).await,
        }
    }

    /// Runs a query that returns one integer.
    async fn query_integer(&mut self, database: Option<&str>, sql: &str) -> anyhow::Result<u64> {
        let integer = match self.target.product {
            Product::Orion => {
                let result = self.execute(database, sql).await?;
                result["rows"][0][0]["value"]
                    .as_str()
                    .and_then(|text| text.parse().ok())
            }
            Product::Rqlite => self.send_to_rqlite(rqlite::QUERY, sql).await?["values"][0][0].as_u64(),
        };
        integer.with_context(|| format!("{sql:?} did not return an integer"))
    }

    async fn send_to_rqlite(&mut self, path: &str, sql: &str) -> anyhow::Result<Value> {
        let (mut request, body) = (Vec::new(), json!([[sql]]).to_string());
        self.target
            .post(path)
            .render(&mut request, |out| out.extend(body.bytes()));
        Ok(self.send(&request, sql).await?["results"][0].take())
    }

    /// Sends the request that runs `sql`, and returns the whole reply if the statement succeeded.
    async fn send(&mut self, request: &[u8], sql: &str) -> anyhow::Result<Value> {
        let status = self
            .connection
            .request(request)
            .await
            .context("the server does not answer")?;
        let reply = self.connection.body();
        match self.target.product.judge(status.code, reply) {
            Outcome::Done => Ok(serde_json::from_slice(reply)?),
            Outcome::Refused(_) | Outcome::Unknown(_) => {
                bail!(
                    "{sql:?} failed ({}): {}",
                    status.code,
                    String::from_utf8_lossy(reply)
                )
            }
        }
    }

    /// Creates a database unless it is there.
    pub(crate) async fn create_database(&mut self, name: &str) -> anyhow::Result<()> {
        let body = json!({"name": name}).to_string();
        let created = self.manage("POST", DATABASES, &body, 409).await;
        created.with_context(|| format!("cannot create {name:?}"))
    }

    /// Drops a database unless it is gone.
    pub(crate) async fn drop_database(&mut self, name: &str) -> anyhow::Result<()> {
        let dropped = self
            .manage("DELETE", &format!("{DATABASES}/{name}"), "", 404)
            .await;
        dropped.with_context(|| format!("cannot drop {name:?}"))
    }

    /// Calls the admin API. The status `already` means that there was nothing to do, and counts as success.
    async fn manage(&mut self, method: &str, path: &str, body: &str, already: u16) -> anyhow::Result<()> {
        let mut request = Vec::new();
        let head = self.target.head(method, path);
        head.render(&mut request, |out| out.extend_from_slice(body.as_bytes()));
        let status = self.connection.request(&request).await;
        let code = status.context("the server does not answer")?.code;
        if !(200..300).contains(&code) && code != already {
            bail!("{code}: {}", String::from_utf8_lossy(self.connection.body()));
        }
        Ok(())
    }

    /// Rows in `table`.
    pub(crate) async fn count(&mut self, database: Option<&str>, table: &str) -> anyhow::Result<u64> {
        self.query_integer(database, &format!("SELECT count(*) FROM {table}"))
            .await
    }

    /// Rows in the table to select from. Its ids have no gaps, so the largest id gives the count without a
    /// scan that would fill the server's caches.
    async fn loaded_rows(&mut self) -> anyhow::Result<u64> {
        let sql = format!("SELECT coalesce(max(id), 0) FROM {SELECT_TABLE}");
        self.query_integer(None, &sql).await
    }

    async fn create_table(&mut self, database: Option<&str>, table: &str) -> anyhow::Result<()> {
        let sql =
            format!("CREATE TABLE IF NOT EXISTS {table} (id INTEGER PRIMARY KEY, payload TEXT NOT NULL)");
        self.execute(database, &sql).await?;
        Ok(())
    }

    async fn fill_select_table(&mut self, wanted: u64) -> anyhow::Result<()> {
        self.create_table(None, SELECT_TABLE).await?;
        let mut rows = self.loaded_rows().await?;
        let payload = payload::sql_expression();
        while rows < wanted {
            let last = (rows + FILL_ROWS).min(wanted);
            self.execute(
                None,
                &format!(
                    "WITH RECURSIVE n(i) AS (SELECT {rows} + 1 UNION ALL SELECT i + 1 FROM n WHERE i < {last}) \
                     INSERT INTO {SELECT_TABLE} (id, payload) SELECT i, {payload} FROM n"
                ),
            )
            .await?;
            rows = last;
        }
        Ok(())
    }
}

/// A request that runs one statement in `database`.
pub(super) fn request_of(target: &Target, database: Option<&str>, sql: &str) -> Vec<u8> {
    let body = json!({"requests": [{"type": "execute", "stmt": {"sql": sql}}, {"type": "close"}]});
    let mut request = Vec::new();
    target
        .pipeline(database)
        .render(&mut request, |out| out.extend(body.to_string().into_bytes()));
    request
}

/// Creates the databases, tables and rows that `load` needs, unless they exist.
pub(crate) async fn prepare(load: &Load) -> anyhow::Result<()> {
    let (target, workload) = (&load.target, &load.workload);
    for node in &load.other_nodes {
        let connected = Connection::new(&node.address).connect().await;
        connected.with_context(|| format!("cannot connect to {}", node.address))?;
    }
    let mut session = Session::new(target);
    if workload.needs_select_table() && !load.reads.no_load {
        session.fill_select_table(load.reads.rows).await?;
    }
    match workload {
        Workload::Databases(count) => {
            for_each(database_names(*count), |share| {
                make_databases(target.clone(), share)
            })
            .await?;
        }
        _ if workload.inserts() => session.create_table(None, INSERT_TABLE).await?,
        _ => {}
    }
    Ok(())
}

/// Checks that all rows that `load` selects from exist. A select that finds no row succeeds, and is faster.
pub(crate) async fn check_loaded(load: &Load) -> anyhow::Result<()> {
    let found = Session::new(&load.target).loaded_rows().await;
    let found = found.context("cannot check the rows that --no-load relies on")?;
    let wanted = load.reads.rows;
    if found < wanted {
        bail!("{SELECT_TABLE} has {found} rows, but --rows is {wanted}\nhelp: run once without --no-load");
    }
    Ok(())
}

/// Creates `count` databases without tables, unless they are there.
pub(crate) async fn create_databases(target: &Target, count: u32) -> anyhow::Result<()> {
    let create = |names: Vec<String>| async move {
        let mut session = Session::new(target);
        for name in names {
            session.create_database(&name).await?;
        }
        Ok(())
    };
    for_each(database_names(count), create).await?;
    Ok(())
}

/// Rows of all tables that `workload` inserts into.
pub(crate) async fn count_rows(target: &Target, workload: &Workload) -> anyhow::Result<u64> {
    match workload {
        Workload::Databases(count) => {
            let counts = for_each(database_names(*count), |share| count_in(target.clone(), share)).await?;
            Ok(counts.into_iter().sum())
        }
        _ => Session::new(target).count(None, INSERT_TABLE).await,
    }
}

async fn make_databases(target: Target, names: Vec<String>) -> anyhow::Result<()> {
    let mut session = Session::new(&target);
    for name in names {
        session.create_database(&name).await?;
        session.create_table(Some(&name), INSERT_TABLE).await?;
    }
    Ok(())
}

async fn count_in(target: Target, names: Vec<String>) -> anyhow::Result<u64> {
    let mut session = Session::new(&target);
    let mut rows = 0;
    for name in names {
        rows += session.count(Some(&name), INSERT_TABLE).await?;
    }
    Ok(rows)
}

async fn for_each<F, T>(names: Vec<String>, work: impl Fn(Vec<String>) -> F) -> anyhow::Result<Vec<T>>
where
    F: Future<Output = anyhow::Result<T>>,
{
    let share = names.len().div_ceil(PARALLEL).max(1);
    futures::future::try_join_all(names.chunks(share).map(|names| work(names.to_vec()))).await
}

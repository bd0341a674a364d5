//! A node that lives in a temporary directory for one command, and listens on no port.

use super::routes;
use crate::config::Config;
use anyhow::Context;
use orion_api::hrana::{Outcome, PipelineRequest, Request, Response, Statement};
use orion_api::{DatabaseName, Value};
use orion_core::tasks::Tasks;
use orion_engine::node::Node;
use orion_session::cancel::Registry;
use orion_session::{Gateway, Login, Members};
use std::fs::Permissions;
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::sync::Arc;
use tempfile::TempDir;
use tokio_util::sync::CancellationToken;

/// Its only client is the user's own command, so only the disk limits it. The times are 30 days.
const SETTINGS: &str = "
archive: {enabled: false}
disk_cache_bytes: 0
page_cache_bytes: 64MiB
limits: {size_bytes: 16TiB, transaction_bytes: 16TiB, statement_time_ms: 2592000000, cpu_percent: 0}
transactions: {idle_timeout_ms: 2592000000, total_timeout_ms: 2592000000, commit_deadline_ms: 2592000000}
";

/// More than the node's one client needs.
const CONNECTIONS: usize = 64;

/// Whether more than a tenth of the pages are free.
const IS_SPARSE: &str =
    "SELECT freelist_count * 10 > page_count FROM pragma_freelist_count, pragma_page_count";

/// A private node with one database.
pub(crate) struct Scratch {
    pub(crate) database: DatabaseName,
    pub(crate) gateway: Gateway,
    pub(crate) registry: Arc<Registry>,
    pub(crate) actions: Arc<orion_actions::Server>,
    node: Arc<Node>,
    tasks: Tasks,
    _folder: TempDir,
}

impl Scratch {
    /// Starts the node, and creates its database.
    pub(crate) async fn start(database: &DatabaseName) -> anyhow::Result<Scratch> {
        let folder = tempfile::Builder::new()
            .prefix("orion-import-")
            .permissions(Permissions::from_mode(0o700))
            .tempdir()?;
        let path = serde_json::to_string(folder.path())?;
        let config = Config::parse(&format!("data_dir: {path}{SETTINGS}"))?;
        let node = Node::start(config.node_options()).await?;
        node.wait_for_secrets().await;
        node.create(None, database.as_str(), Default::default(), None)
            .await?;
        let tasks = Tasks::new(CancellationToken::new());
        let http = routes::shared_state(&node, &config, None, CONNECTIONS, &tasks);
        let gateway = Gateway::new(Arc::clone(&http.sessions), None, None);
        let parts = orion_actions::Parts {
            gateway: gateway.clone(),
            subscribers: orion_feed::Permits::new(CONNECTIONS),
            webhook_urls: Vec::new(),
            outbound: config.outbound,
            tasks: tasks.clone(),
        };
        Ok(Scratch {
            database: database.clone(),
            registry: Registry::new(Members::of(&node), None),
            actions: orion_actions::Server::start(&node, parts),
            gateway,
            node,
            tasks,
            _folder: folder,
        })
    }

    /// Writes the database as an SQLite file.
    pub(crate) async fn export(&self, mut file: impl Write) -> anyhow::Result<()> {
        // A primary key that is added after the rows makes a copy of its table, which leaves free pages.
        if self.run(IS_SPARSE).await? == [[Value::Integer(1)]] {
            self.run("VACUUM").await?;
        }
        let (mut walk, _) = self.node.copy(self.database.as_str()).await?;
        loop {
            let pages = walk.next(|_, image| image).await?;
            if pages.is_empty() {
                return Ok(());
            }
            file.write_all(&pages.concat())?;
        }
    }

    /// Runs a statement in SQLite's dialect.
    async fn run(&self, sql: &str) -> anyhow::Result<Vec<Vec<Value>>> {
        let login = Login {
            protocol: "import",
            database: Some(self.database.as_str()),
            token: None,
            address: None,
        };
        let pipeline = PipelineRequest {
            baton: None,
            requests: vec![Request::Execute(Statement::new(sql)), Request::Close],
        };
        let reply = self.gateway.log_in(login).await?.pipeline(pipeline, 0).await?;
        match reply.outcomes.into_iter().next() {
            Some(Outcome::Ok(Response::Execute(result))) => Ok(result.rows),
            Some(Outcome::Error(error)) => Err(error.into()),
            _ => None.context("the reply has no result"),
        }
    }

    /// Stops the node, and deletes its directory.
    pub(crate) async fn stop(self) {
        self.tasks.end().await;
        self.node.stop().await;
    }
}

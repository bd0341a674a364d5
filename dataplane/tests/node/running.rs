//! A server that runs in the test process, with a client for it.

use orion::config::Config;
use orion::server::{Error, Server};
use orion_api::admin::CreateDatabase;
use orion_api::client::{self, Client, SqlOptions};
use orion_api::hrana::Statement;
use orion_api::{Value, admin};
use std::path::Path;
use std::process::{Command, Output};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;

/// How long anything may take before the test says that it hangs.
pub const TIMEOUT: Duration = Duration::from_secs(60);

pub type Rows = Vec<Vec<Value>>;

pub struct Running {
    server: Server,
    has_peers: bool,
    pub client: Client,
}

/// Runs a program to its end, beside the servers of this process.
pub async fn output_of(mut command: Command) -> Output {
    let run = tokio::task::spawn_blocking(move || command.output().expect("it runs"));
    // A server gives its heavy statements a tenth of a share of the cores that other tests keep busy.
    let ended = tokio::time::timeout(5 * TIMEOUT, run).await;
    ended.expect("it ends").expect("no panic")
}

/// Settings for a folder, with more lines of YAML.
pub fn config(dir: &Path, more: &str) -> Config {
    let text = format!(
        "data_dir: {data}\nlisten: 127.0.0.1:0\ndefault_database: \"\"\nobject_store:\n  url: file://{objects}\n{more}",
        data = dir.join("data").display(),
        objects = dir.join("objects").display(),
    );
    Config::parse(&text).expect("a configuration")
}

impl Running {
    pub async fn start(config: Config) -> Result<Running, Error> {
        let has_peers = config.cluster.is_some();
        let started = Server::start(config, CancellationToken::new());
        let server = tokio::time::timeout(TIMEOUT, started)
            .await
            .expect("the start ends, well or with an error")?;
        let client = Client::new(&format!("http://{}", server.address()), None).expect("a client");
        Ok(Running {
            server,
            has_peers,
            client,
        })
    }

    pub async fn until_ready(&self) {
        let end = Instant::now() + TIMEOUT;
        while let Err(why) = self.client.text("/readyz").await {
            assert!(Instant::now() < end, "{why}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Waits until the node cannot go on, and returns why.
    pub async fn failure(&self) -> String {
        let failed = tokio::time::timeout(TIMEOUT, self.server.node().failed()).await;
        failed.expect("it fails").to_string()
    }

    pub fn url(&self) -> String {
        format!("http://{}", self.server.address())
    }

    /// Stops the server. For a node without peers, it also waits until the last tasks have released the data
    /// directory.
    pub async fn stop(self) {
        let (node, end) = (Arc::clone(self.server.node()), Instant::now() + TIMEOUT);
        self.server.stop().await;
        while !self.has_peers && Arc::strong_count(&node) > 1 {
            assert!(Instant::now() < end, "something holds the node");
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    }

    pub async fn create(&self, name: &str) -> admin::Database {
        let wish = CreateDatabase::named(name.parse().expect("a name"));
        self.client.create_database(&wish).await.expect("created")
    }

    /// One statement in a transaction of its own.
    pub async fn run(&self, database: &str, sql: &str) -> Result<Rows, client::Error> {
        let client = self.client.with_database(database);
        let options = SqlOptions::default();
        let run = client.execute(Statement::new(sql), &options);
        let result = tokio::time::timeout(TIMEOUT, run).await.expect("it answers");
        result.map(|result| result.rows)
    }

    pub async fn overlay_bytes(&self) -> u64 {
        self.client
            .metrics()
            .await
            .expect("the node's numbers")
            .storage
            .overlay_bytes
    }

    /// Puts into the object store so far.
    pub async fn puts(&self) -> u64 {
        self.requests("put").await
    }

    /// The same of any operation.
    pub async fn requests(&self, operation: &str) -> u64 {
        let metrics = self.client.metrics().await.expect("the node's numbers");
        metrics.blob.requests_total.get(operation).copied().unwrap_or(0)
    }

    /// Waits until everything is in the object store.
    pub async fn materialized(&self) {
        let wait = async {
            while self.overlay_bytes().await > 0 {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::time::timeout(TIMEOUT, wait)
            .await
            .expect("it is materialized");
    }
}

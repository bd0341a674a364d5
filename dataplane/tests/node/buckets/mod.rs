//! Buckets on servers that reach each other through proxies, which a test can cut.

mod api;
mod expiry;
mod formats;
mod lifecycle;
mod peers;

use crate::bucket_client::Buckets;
use crate::running::{Rows, Running, TIMEOUT, config, output_of};
use orion_api::Value;
use serde_json::json;
use std::process::Command;
use std::time::{Duration, Instant};
use tempfile::TempDir;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

/// A server with the database `app`.
struct Site {
    running: Running,
    app: Buckets,
    proxy: Proxy,
    settings: String,
    dir: TempDir,
}

/// Starts servers that may be each other's peers.
async fn sites<const N: usize>(more: &str) -> [Site; N] {
    let proxies = futures::future::join_all([(); N].map(|()| Proxy::start())).await;
    let urls = Vec::from_iter(proxies.iter().map(|proxy| &proxy.url));
    let settings = format!("buckets: {{peer_urls: {urls:?}}}\n{more}");
    let mut sites = Vec::new();
    for proxy in proxies {
        let site = Site::start(tempfile::tempdir().expect("a folder"), settings.clone(), proxy).await;
        site.running.create("app").await;
        sites.push(site);
    }
    std::array::from_fn(|_| sites.remove(0))
}

impl Site {
    async fn start(dir: TempDir, settings: String, proxy: Proxy) -> Site {
        let running = Running::start(config(dir.path(), &settings))
            .await
            .expect("starts");
        let app = Buckets::at(&format!("{}/app", running.url()));
        let site = Site {
            running,
            app,
            proxy,
            settings,
            dir,
        };
        site.heal();
        site
    }

    async fn restart(self) -> Site {
        self.cut();
        self.running.stop().await;
        Site::start(self.dir, self.settings, self.proxy).await
    }

    /// Makes the server unreachable for its peers.
    fn cut(&self) {
        self.proxy.target.send_replace(None);
    }

    fn heal(&self) {
        self.proxy
            .target
            .send_replace(Some(self.running.url().replace("http://", "")));
    }

    fn peer_url(&self) -> String {
        format!("{}/app", self.proxy.url)
    }

    fn database(&self, name: &str) -> Buckets {
        Buckets::at(&format!("{}/{name}", self.running.url()))
    }

    async fn send_to(&self, bucket: &str, peers: &[&Site]) {
        let urls = Vec::from_iter(peers.iter().map(|peer| peer.peer_url()));
        self.app
            .ok(&format!("PATCH /buckets/{bucket}"), json!({"peers": urls}))
            .await;
    }

    async fn sql(&self, sql: &str) -> Rows {
        self.running.run("app", sql).await.expect(sql)
    }

    async fn wait_for_count(&self, rows: &str, count: i64) {
        let deadline = Instant::now() + TIMEOUT;
        while self.sql(&format!("SELECT count(*) FROM {rows}")).await != [[Value::Integer(count)]] {
            assert!(Instant::now() < deadline, "{rows} does not have {count} rows");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    async fn wait_until_sent(&self) {
        self.wait_for_count(
            "orion_bucket_peers JOIN orion_bucket_keys USING (bucket) WHERE sequence > acknowledged",
            0,
        )
        .await;
    }

    async fn orion_db(&self, arguments: &str) {
        let mut command = Command::new(env!("CARGO_BIN_EXE_orion"));
        command
            .args(["db", "--url", &self.running.url()])
            .args(arguments.split(' '))
            .current_dir(self.dir.path());
        let output = output_of(command).await;
        assert!(output.status.success(), "{arguments}: {output:?}");
    }
}

/// A TCP proxy that closes its connections when its target changes.
struct Proxy {
    url: String,
    target: watch::Sender<Option<String>>,
    _task: AbortOnDropHandle<()>,
}

impl Proxy {
    async fn start() -> Proxy {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url = format!("http://{}", listener.local_addr().expect("an address"));
        let (target, targets) = watch::channel(None);
        let task = tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(Proxy::relay(client, targets.clone()));
            }
        });
        Proxy {
            url,
            target,
            _task: AbortOnDropHandle::new(task),
        }
    }

    async fn relay(mut client: TcpStream, mut target: watch::Receiver<Option<String>>) -> Option<()> {
        let address = target.borrow_and_update().clone()?;
        let mut server = TcpStream::connect(address).await.ok()?;
        tokio::select! {
            biased;
            _ = target.changed() => None,
            _ = tokio::io::copy_bidirectional(&mut client, &mut server) => None,
        }
    }
}

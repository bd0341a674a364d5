//! The Redis protocol on a single node.

mod access;
mod commands;
mod differential;
mod input;
mod messages;
#[path = "../../support/resp.rs"]
pub mod resp;
mod scripts;
mod streams;
mod tables;

use crate::port::free_port;
use crate::running::{Running, config};
use orion_api::Value;
use orion_testkit::program::program;
use resp::{Frame, Redis, encode};
use std::sync::Arc;
use tempfile::TempDir;

/// A server whose default database is `app`.
struct Site {
    server: Running,
    port: u16,
    dir: Arc<TempDir>,
}

impl Site {
    async fn start(more: &str) -> Site {
        Site::start_in(Arc::new(tempfile::tempdir().expect("a folder")), more).await
    }

    async fn start_in(dir: Arc<TempDir>, more: &str) -> Site {
        let port = free_port([127, 0, 0, 1].into());
        let mut config = config(
            dir.path(),
            &format!("redis: {{listen: '127.0.0.1:{port}'}}\n{more}"),
        );
        config.default_database = Some("app".parse().expect("a name"));
        Site {
            server: Running::start(config).await.expect("starts"),
            port,
            dir,
        }
    }

    async fn connect(&self) -> Redis {
        Redis::connect(self.port).await
    }

    /// Connects once the group has the format level of streams.
    async fn connect_for_streams(&self) -> Redis {
        let mut redis = self.connect().await;
        redis.until("XADD probe 1 f v; DEL probe", "1-0; :1").await;
        redis
    }

    async fn wait_for_blocked(&self, clients: usize) {
        let expected = format!("# Clients\\r\\nblocked_clients:{clients}\\r\\n");
        self.connect().await.until("INFO clients", &expected).await;
    }

    /// Runs SQL, and returns all values with spaces between them.
    async fn sql(&self, sql: &str) -> String {
        let rows = self.server.run("app", sql).await.expect(sql);
        let texts = rows.into_iter().flatten().map(|value| match value {
            Value::Text(text) => text,
            Value::Integer(integer) => integer.to_string(),
            other => format!("{other:?}"),
        });
        Vec::from_iter(texts).join(" ")
    }
}

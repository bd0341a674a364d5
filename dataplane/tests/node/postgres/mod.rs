//! The PostgreSQL protocol on a single node. The drivers are tested in tests/clients.

mod access;
#[path = "../../support/postgres.rs"]
pub mod client;
mod messages;
mod routines;
mod statements;
mod types;

use crate::port::free_port;
use crate::running::{Running, config};
use client::{ENDLESS, Postgres};
use tempfile::TempDir;

/// A server with the database `app`.
struct Site {
    server: Running,
    port: u16,
    dir: TempDir,
}

impl Site {
    async fn start(more: &str) -> Site {
        let (dir, port) = (
            tempfile::tempdir().expect("a folder"),
            free_port([127, 0, 0, 1].into()),
        );
        let mut config = config(
            dir.path(),
            &format!("postgres: {{listen: '127.0.0.1:{port}'}}\n{more}"),
        );
        config.default_database = Some("app".parse().expect("a name"));
        Site {
            server: Running::start(config).await.expect("starts"),
            port,
            dir,
        }
    }

    async fn connect(&self) -> Postgres {
        let mut client = Postgres::connect(self.port, "app").await;
        client
            .check(
                "CREATE TABLE IF NOT EXISTS t (v INTEGER UNIQUE)",
                "CREATE TABLE; [I]",
            )
            .await;
        client
    }
}

//! A server in the test's process.

use orion::config::Config;
use orion::server::Server;
use orion_api::client::{Client, SqlOptions};
use orion_api::hrana::Statement;
use std::path::Path;
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;

/// Starts a server on a free port, with `more` lines of configuration, and waits until it answers queries.
pub async fn start(dir: &Path, more: &str) -> Server {
    let text = format!(
        "data_dir: {}\nlisten: 127.0.0.1:0\n{more}",
        dir.join("data").display()
    );
    let config = Config::parse(&text).expect("a valid configuration");
    let server = Server::start(config, CancellationToken::new())
        .await
        .expect("it starts");
    let client = Client::new(&format!("http://{}/default/", server.address()), None).expect("a client");
    let deadline = Instant::now() + Duration::from_secs(60);
    while let Err(error) = client
        .execute(Statement::new("SELECT 1"), &SqlOptions::default())
        .await
    {
        assert!(Instant::now() < deadline, "the server does not answer: {error}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    server
}

//! After a clean shutdown, the object store holds every acknowledged write, or the server logs that it does
//! not.

use crate::server::{RunOptions, Server};
use orion_api::client::{Client, SqlOptions};
use orion_api::hrana::Statement;

#[tokio::test(flavor = "multi_thread")]
async fn a_stop_without_the_object_store_says_what_only_the_disks_have() {
    for is_away in [false, true] {
        let dir = tempfile::tempdir().expect("a folder");
        let log = dir.path().join("log");
        let run_options = RunOptions {
            log: Some(&log),
            ..RunOptions::default()
        };
        let server = Server::live(dir.path(), run_options).await;
        if is_away {
            crate::away::replace_by_loop(&dir.path().join("objects"));
        }
        let client = Client::new(&server.url, None).expect("a client");
        let table = Statement::new("CREATE TABLE t (v)");
        client
            .execute(table, &SqlOptions::default())
            .await
            .expect("written");
        server.terminate().await;
        let said = std::fs::read_to_string(&log).expect("its log");
        assert_eq!(said.contains("keep the group's disks"), is_away, "{said}");
    }
}

//! Runs the README's commands for one node, as they are written there.

use crate::{ORION, server};
use orion_testkit::reference::read;
use std::path::Path;
use std::process::Command;

/// The shell blocks of the section "Start", except the one that builds and starts the server.
fn commands() -> Vec<String> {
    let readme = read("README.md");
    let section = readme
        .split("\n## ")
        .find(|section| section.starts_with("Start\n"));
    let blocks = section
        .expect("the README has the section")
        .split("```sh\n")
        .skip(1);
    let blocks = blocks.filter_map(|block| Some(block.split_once("```")?.0.to_owned()));
    blocks.filter(|block| !block.starts_with("make ")).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_commands_for_one_node_work() {
    let dir = tempfile::tempdir().expect("a folder");
    let server = server::start(dir.path(), "").await;
    let script = commands()
        .concat()
        .replace("127.0.0.1:8091", &server.address().to_string());
    let programs = Path::new(ORION).parent().expect("a folder").display();
    let mut shell = Command::new("sh");
    shell.args(["-ec", &script]).current_dir(dir.path());
    shell.env(
        "PATH",
        format!("{programs}:{}", std::env::var("PATH").expect("a PATH")),
    );
    shell.env("ORION_URL", format!("http://{}", server.address()));
    shell.env("no_proxy", "127.0.0.1");
    let output = tokio::task::spawn_blocking(move || shell.output().expect("sh runs"));
    let output = output.await.expect("no panic");
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(
        output.status.success(),
        "{printed}{}",
        String::from_utf8_lossy(&output.stderr)
    );
    assert!(
        printed.contains(r#""value":"hello""#),
        "curl reads the row back: {printed}"
    );
    server.stop().await;
}

//! Runs the examples of the manual, and compares what they print with the blocks that follow them.

use crate::{ORION, server};
use orion_testkit::reference::read;
use std::path::Path;
use std::process::Command;

const PAGES: [&str; 8] = [
    "across-databases",
    "analytics",
    "graphs",
    "places",
    "procedures",
    "text",
    "time-series",
    "vectors",
];

#[tokio::test(flavor = "multi_thread")]
async fn the_examples_print_what_their_pages_say() {
    let dir = tempfile::tempdir().expect("a folder");
    let server = server::start(dir.path(), "").await;
    let programs = Path::new(ORION).parent().expect("a folder").display();
    for page in PAGES {
        let (mut script, mut expected) = (format!("orion db create {page} > /dev/null\n"), String::new());
        for block in read(&format!("docs/use/{page}.md"))
            .split("```")
            .skip(1)
            .step_by(2)
        {
            match block.split_once('\n').expect("a language") {
                ("sh", commands) => script += commands,
                ("sql", sql) => script += &format!("orion db shell {page} --mode list <<'END'\n{sql}END\n"),
                ("text", printed) => expected += printed,
                // `tests/functions` runs this one.
                (language, _) => assert_eq!(language, "python"),
            }
        }
        let mut shell = Command::new("sh");
        shell.args(["-ec", &script]).current_dir(dir.path());
        shell.env(
            "PATH",
            format!("{programs}:{}", std::env::var("PATH").expect("a PATH")),
        );
        shell.env("ORION_URL", format!("http://{}", server.address()));
        let output = tokio::task::spawn_blocking(move || shell.output().expect("sh runs"));
        let output = output.await.expect("no panic");
        assert!(
            output.status.success(),
            "{page}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        assert!(!expected.is_empty(), "{page} has no example");
        assert_eq!(String::from_utf8_lossy(&output.stdout), expected, "{page}");
    }
    server.stop().await;
}

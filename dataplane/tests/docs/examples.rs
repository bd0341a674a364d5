//! Runs the examples of the manual, and compares what they print with the blocks that follow them.

use crate::{ORION, server};
use orion_core::port::free_address;
use orion_testkit::reference::read;
use std::path::Path;
use std::process::Command;

const PAGES: [&str; 9] = [
    "across-databases",
    "analytics",
    "graphs",
    "places",
    "procedures",
    "rollouts",
    "text",
    "time-series",
    "vectors",
];

/// Kills the servers that a failed script has left running.
const KILL_JOBS: &str = "trap 'jobs -p > jobs; xargs kill -9 < jobs 2> /dev/null || true' EXIT\n";

/// The code blocks of one page as a shell script, and the output that the page shows for them.
struct Example {
    name: &'static str,
    script: String,
    expected: String,
}

impl Example {
    /// Appends the blocks of `page` to the commands in `setup`. SQL runs in the database `name`. The output
    /// of a block counts only if a `text` block follows it.
    fn new(name: &'static str, setup: &str, page: &str) -> Self {
        let mut script = setup.to_owned();
        let mut expected = String::new();
        let mut blocks = page.split("```").skip(1).step_by(2).peekable();
        while let Some(block) = blocks.next() {
            let commands = match block.split_once('\n').expect("a language") {
                ("sh", commands) => commands.to_owned(),
                ("sql", sql) => format!("orion db shell {name} --mode list <<'END'\n{sql}END\n"),
                ("text", printed) => {
                    expected += printed;
                    continue;
                }
                ("yaml", _) => continue,
                // `tests/functions` runs these.
                (language, _) => {
                    assert!(matches!(language, "python" | "postgresql"), "{language}");
                    continue;
                }
            };
            if blocks.peek().is_some_and(|next| next.starts_with("text\n")) {
                script += &commands;
            } else {
                script += &format!("{{\n{commands}}} > /dev/null\n");
            }
        }
        assert!(!expected.is_empty(), "{name} has no example");
        Self {
            name,
            script,
            expected,
        }
    }

    /// Runs the script in `dir`, and compares its output with the page's.
    fn check(&self, dir: &Path) {
        let programs = Path::new(ORION).parent().expect("a folder").display();
        let path = format!("{programs}:{}", std::env::var("PATH").expect("a PATH"));
        let mut shell = Command::new("sh");
        shell.args(["-ec", &self.script]).current_dir(dir);
        shell.env("PATH", path).env("no_proxy", "127.0.0.1");
        let output = shell.output().expect("sh runs");
        let name = self.name;
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{name}: {errors}");
        assert_eq!(String::from_utf8_lossy(&output.stdout), self.expected, "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_examples_print_what_their_pages_say() {
    let dir = tempfile::tempdir().expect("a folder");
    let server = server::start(dir.path(), "").await;
    let address = server.address();
    for name in PAGES {
        let page = read(&format!("docs/use/{name}.md"));
        let mut setup = format!("export ORION_URL=http://{address}\n");
        if page.contains("```sql\n") {
            setup += &format!("orion db create {name} > /dev/null\n");
        }
        let example = Example::new(name, &setup, &page);
        let folder = dir.path().to_owned();
        let run = tokio::task::spawn_blocking(move || example.check(&folder));
        run.await.expect("the example holds");
    }
    server.stop().await;
}

#[test]
fn the_tutorial_prints_what_it_says() {
    let dir = tempfile::tempdir().expect("a folder");
    let page = read("docs/start/tutorial.md")
        .replace("127.0.0.1:8101", &free_address().to_string())
        .replace("127.0.0.1:8102", &free_address().to_string());
    Example::new("tutorial", KILL_JOBS, &page).check(dir.path());
}

//! Third-party programs that tests run.

use crate::reference::at_root;
use std::process::Command;

/// Returns a command for a program that `tests/program` knows. It is installed on first use.
pub fn program(name: &str) -> Command {
    let output = Command::new(at_root("tests/program"))
        .arg(name)
        .output()
        .expect("it runs");
    assert!(output.status.success(), "{output:?}");
    Command::new(String::from_utf8_lossy(&output.stdout).trim())
}

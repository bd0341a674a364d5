//! The kubectl plugin, which `e2e/run` puts on the PATH.

use crate::sample::WITHIN;
use crate::stage::{Stage, until};
use anyhow::{Result, ensure};

/// The Database `notes` is in another namespace than its group, so the plugin has to follow its status.
pub async fn kubectl_orion_shows_the_status_and_opens_a_shell(stage: &Stage) -> Result<String> {
    until("the plugin shows the status", WITHIN, || async {
        let status = stage.kubectl("orion status --all-namespaces")?;
        let leader = stage.leader().await?;
        for start in [
            ["data", "main", "Ready", "3/3"],
            ["data", &leader, "main", "Voter"],
            ["application", "notes", "Ready", "main"],
        ] {
            let is_shown = status.lines().any(|row| row.split_whitespace().take(4).eq(start));
            ensure!(is_shown, "no row begins with {start:?}:\n{status}");
        }
        Ok(())
    })
    .await?;
    let sql = "BEGIN;\nCREATE TABLE plugin AS SELECT 6 * 7 AS v;\nSELECT v FROM plugin;\nROLLBACK;";
    let arguments = [
        "orion",
        "shell",
        "notes",
        "-n",
        "application",
        "--mode=csv",
        "-e",
        sql,
    ];
    let printed = stage.run("kubectl", &arguments)?;
    ensure!(printed.lines().any(|line| line == "42"), "{printed}");
    Ok("a transaction ran through the port-forward".into())
}

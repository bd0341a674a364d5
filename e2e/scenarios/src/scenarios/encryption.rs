//! Two groups run encrypted, and their root key is replaced while an application writes.

use crate::load::Load;
use crate::sample::{Sample, WITHIN};
use crate::stage::{Stage, until};
use anyhow::{Result, ensure};
use orion_api::client::Client;
use std::time::Instant;

const NAMESPACE: &str = "encryption";

/// It needs only the operator.
pub async fn the_root_key_is_rotated_under_load(stage: &Stage) -> Result<String> {
    let sample = &Sample {
        stage,
        namespace: NAMESPACE,
    };
    let [old, new] = ["A", "B"].map(|letter| letter.repeat(42) + "A=");
    stage.start_store()?;
    stage.kubectl("apply -k e2e/scenarios/manifests/encryption")?;
    sample.kubectl(&format!(
        "create secret generic root-key --from-literal=key={old}"
    ))?;
    sample.kubectl("wait --for=condition=Ready rg/main rg/eu db/appdb --timeout=180s")?;
    sample.is_reachable("main").await?;
    let token = sample.sign("--admin").await?;
    let admin = &Client::new(&sample.url_of("main")?, Some(&token))?;
    let first = root_keys(admin).await?;

    let load = Load::start(admin.with_database("appdb")).await?;
    let began = Instant::now();
    for (keys, count) in [(format!(r"{new}\n{old}"), 2), (new, 1)] {
        sample.kubectl(&format!(
            r#"patch secret root-key -p {{"stringData":{{"key":"{keys}"}}}}"#
        ))?;
        until("the keyring follows the Secret", WITHIN, || async {
            let now = root_keys(admin).await?;
            ensure!(now.len() == count && now != first, "its root keys are {now:?}");
            Ok(())
        })
        .await?;
    }
    let (seconds, seen) = (began.elapsed().as_secs_f32(), load.end().await?);
    ensure!(seen.is_smooth(), "{seen}: {:?}", seen.failed_reads());

    // New pods have only the new key.
    let count = "SELECT count(*) FROM load";
    let rows = sample.run("main", count).await?;
    sample.kubectl("delete pods --all")?;
    until("the rows are read with the new key", WITHIN, || async {
        ensure!(sample.run("main", count).await? == rows, "it has other rows");
        Ok(())
    })
    .await?;
    stage.delete_namespace(NAMESPACE, "--wait=false").await?;
    Ok(format!("the rotation took {seconds:.1} s; {seen}"))
}

async fn root_keys(admin: &Client) -> Result<Vec<String>> {
    let group = admin.get_group(&"main".parse()?).await?;
    ensure!(group.encrypted, "the group is not encrypted");
    Ok(group.root_keys)
}

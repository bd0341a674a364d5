//! The sample `preview`: a namespace and a branch for each pull request.

use crate::sample::Sample;
use crate::stage::Stage;
use anyhow::{Result, ensure};
use orion_api::Value;
use orion_api::client::{Client, SqlOptions};
use orion_api::hrana::Statement;
use std::time::Instant;

/// The second round reopens the pull request, which needs the name of the first one's database. It needs only
/// the operator.
pub async fn a_preview_namespace_comes_and_goes_with_its_branch(stage: &Stage) -> Result<String> {
    let (source, preview) = (
        &Sample {
            stage,
            namespace: "demo",
        },
        &Sample {
            stage,
            namespace: "pr-123",
        },
    );
    stage.kubectl("apply -k e2e/scenarios/manifests/previews")?;
    source.kubectl("wait --for=condition=Ready rg/main db/appdb --timeout=120s")?;
    source.is_reachable("main").await?;
    source.run("main", "CREATE TABLE note AS SELECT 1 AS v").await?;
    let mut seconds = 0.0;
    for _ in 0..2 {
        let began = Instant::now();
        stage.kubectl("apply -f config/samples/preview/pull-request.yaml")?;
        preview.kubectl("wait --for=condition=Ready db/appdb --timeout=120s")?;
        seconds = began.elapsed().as_secs_f32();
        let url = format!(
            "{}/{}/",
            source.url_of("main")?,
            preview.secret("database").await?
        );
        let branch = Client::new(&url, Some(&preview.secret("token").await?))?;
        let update = Statement::new("UPDATE note SET v = v + 1 RETURNING v");
        let rows = branch.execute(update, &SqlOptions::default()).await?.rows;
        ensure!(rows == [[Value::Integer(2)]], "{rows:?}");
        preview.has("db appdb", ".status.handledTtl", "168h").await?;
        stage
            .delete_namespace(preview.namespace, "--timeout=120s")
            .await?;
        source.has("rg main", ".status.databases.total", "1").await?;
    }
    let kept = source.run("main", "SELECT v FROM note").await?;
    ensure!(kept == Some(Value::Integer(1)), "the source has {kept:?}");
    stage.delete_namespace(source.namespace, "--timeout=120s").await?;
    Ok(format!(
        "the branch was ready after {seconds:.1} s, and went with its namespace"
    ))
}

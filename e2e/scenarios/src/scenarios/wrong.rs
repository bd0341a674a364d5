//! Scenarios with user mistakes. Each must be reported within seconds with a reason and a message, and must
//! clear once it is corrected.

use crate::stage::{Stage, until};
use anyhow::{Context, Result, ensure};
use kube::Api;
use orion_crds::condition::{Condition, Status, find};
use orion_crds::{Database, ReplicationGroup};
use std::fmt::Write;
use std::time::Duration;

const NAMESPACE: &str = "wrong";
const REPORT_TIMEOUT: Duration = Duration::from_secs(10);
/// A kubelet that tries again takes its time.
const MENDED: Duration = Duration::from_secs(60);

/// Three groups, each with another mistake: which, the reason that is given, and what mends it.
const MISTAKES: [(&str, &str, &str); 3] = [
    (
        "secret",
        "SecretInvalid",
        r#"patch secret typo -p {"stringData":{"AWS_SECRET_ACCESS_KEY":"secret"}}"#,
    ),
    (
        "image",
        "ImageUnavailable",
        r#"patch rg image --type=merge -p {"spec":{"image":"orion:0.3.0"}}"#,
    ),
    (
        "bucket",
        "ObjectStoreUnavailable",
        r#"patch rg bucket --type=merge -p {"spec":{"objectStore":{"endpoint":"http://s3.store.svc:9000"}}}"#,
    ),
];

async fn group(stage: &Stage, name: &str) -> Result<Option<Condition>> {
    let groups: Api<ReplicationGroup> = Api::namespaced(stage.client.clone(), NAMESPACE);
    let status = groups.get(name).await?.status.unwrap_or_default();
    Ok(find(&status.conditions, "Ready").cloned())
}

async fn database(stage: &Stage, name: &str) -> Result<Option<Condition>> {
    let databases: Api<Database> = Api::namespaced(stage.client.clone(), "data");
    let status = databases.get(name).await?.status.unwrap_or_default();
    Ok(find(&status.conditions, "Ready").cloned())
}

fn says(ready: Option<Condition>, reason: &str) -> Result<()> {
    let ready = ready.context("it says nothing yet")?;
    ensure!(
        ready.status == Status::False && ready.reason == reason,
        "{ready:?}"
    );
    ensure!(!ready.message.is_empty(), "no sentence: {ready:?}");
    Ok(())
}

fn is_ready(ready: Option<Condition>) -> Result<()> {
    let ready = ready.context("it says nothing yet")?;
    ensure!(ready.status == Status::True, "{ready:?}");
    Ok(())
}

/// A wrong Secret, an image that nobody has, a bucket that does not answer: all at once.
pub async fn what_is_wrong_with_a_group_is_said_and_heals(stage: &Stage) -> Result<String> {
    stage.apply("wrong")?;
    let mut took = String::new();
    let say = |(name, reason, _): (&'static str, &'static str, &str)| async move {
        let what = format!("{name} says {reason}");
        let time = until(&what, REPORT_TIMEOUT, || async {
            says(group(stage, name).await?, reason)
        })
        .await?;
        anyhow::Ok(format!("{reason} after {:.1} s, ", time.as_secs_f32()))
    };
    let (secret, image, bucket) = tokio::join!(say(MISTAKES[0]), say(MISTAKES[1]), say(MISTAKES[2]));
    for reported in [secret, image, bucket] {
        took += &reported?;
    }
    for (_, _, mend) in MISTAKES {
        stage.kubectl(&format!("-n {NAMESPACE} {mend}"))?;
    }
    for (name, _, _) in MISTAKES {
        let what = format!("{name} is mended");
        let time = until(&what, MENDED, || async { is_ready(group(stage, name).await?) }).await?;
        write!(took, "{name} mended {:.1} s later, ", time.as_secs_f32())?;
    }
    stage.kubectl(&format!("delete namespace {NAMESPACE} --wait=false"))?;
    Ok(took.trim_end_matches(", ").to_owned())
}

/// Two Databases want one name of their group: the second one gets it when the first one is gone.
pub async fn a_name_that_is_taken_is_said_and_heals(stage: &Stage) -> Result<String> {
    stage.apply("name-owner")?;
    stage.database_is_ready("data", "elder", REPORT_TIMEOUT).await?;
    stage.apply("duplicate-name")?;
    let reported = until("the name is refused", REPORT_TIMEOUT, || async {
        says(database(stage, "younger").await?, "NameTaken")
    })
    .await?;
    stage.kubectl("-n data delete db elder --timeout=60s")?;
    let healed = until("the younger has it", MENDED, || async {
        is_ready(database(stage, "younger").await?)
    })
    .await?;
    stage.kubectl("-n data delete db younger --timeout=60s")?;
    let (reported, healed) = (reported.as_secs_f32(), healed.as_secs_f32());
    Ok(format!(
        "reported after {reported:.1} s, recovered after {healed:.1} s"
    ))
}

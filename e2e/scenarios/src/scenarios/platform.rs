//! One group with the open spec of `manifests/platform.yaml`. Each scenario follows the one above it.

use super::protocols::url_at;
use crate::load::Load;
use crate::outcome::MissingCapability;
use crate::receiver::Receiver;
use crate::sample::{Sample, WITHIN, reason_of};
use crate::stage::{Stage, until};
use anyhow::{Context, Result, ensure};
use orion_api::Value;
use orion_api::client::{Client, SqlOptions, Trust};
use orion_api::hrana::Statement;
use reqwest::Method;
use serde_json::json;
use std::time::Instant;

const NAMESPACE: &str = "platform";
const MANIFEST: &str = include_str!("../../manifests/platform.yaml");

fn platform(stage: &Stage) -> Sample<'_> {
    Sample {
        stage,
        namespace: NAMESPACE,
    }
}

/// The same manifest in another namespace. Its group has the same name and root.
fn manifest_in(namespace: &str) -> String {
    MANIFEST.replace(": platform\n", &format!(": {namespace}\n"))
}

/// Sends JSON to `main` with the declared token in a Secret.
async fn request(
    sample: &Sample<'_>,
    secret: &str,
    method: Method,
    path: &str,
    body: serde_json::Value,
) -> Result<serde_json::Value> {
    let client = reqwest::Client::builder().no_proxy().build()?;
    let request = client.request(method, format!("{}{path}", sample.url_of("main")?));
    let token = sample.secret_of(secret, "ORION_AUTH_TOKEN").await?;
    let response = request
        .bearer_auth(token)
        .header("content-type", "application/json")
        .body(body.to_string())
        .send()
        .await?;
    let (status, text) = (response.status(), response.text().await?);
    ensure!(status.is_success(), "{path}: {status} {text}");
    Ok(serde_json::from_str(&text)?)
}

async fn start(sample: &Sample<'_>) -> Result<()> {
    sample.stage.apply_text(MANIFEST)?;
    sample.kubectl("wait --for=condition=Ready rg/main db/appdb --timeout=180s")?;
    sample.is_reachable("main").await.map(drop)
}

/// The tenant gets a host that exists, and nobody needs the group's private key. It needs only the operator.
pub async fn a_tenant_signs_up_through_the_platform_api(stage: &Stage) -> Result<String> {
    let sample = &platform(stage);
    stage.start_store()?;
    start(sample).await?;
    let databases = "/v1/organizations/any/databases";
    let sign_up = async |path: &str, body| request(sample, "sign-up", Method::POST, path, body).await;
    let created = sign_up(databases, json!({"name": "t-acme", "group": "default"})).await?;
    let host = &created["database"]["Hostname"];
    ensure!(host == "main.platform.svc:8091", "{created}");
    let issued = sign_up(&format!("{databases}/t-acme/auth/tokens"), json!({})).await?;
    let tenant = Client::new(&sample.url_of("main")?, issued["jwt"].as_str())?;
    let statement = || Statement::new("CREATE TABLE note AS SELECT 1");
    tenant.execute(statement(), &SqlOptions::default()).await?;
    let foreign = tenant
        .with_database("appdb")
        .execute(statement(), &SqlOptions::default())
        .await;
    ensure!(foreign.is_err(), "the tenant's token opens another database");
    let outside = sign_up(databases, json!({"name": "other", "group": "default"})).await;
    ensure!(
        outside.is_err(),
        "the provisioner has created a database outside its prefix"
    );
    Ok(format!("the tenant's host is {host}"))
}

/// With MySQL's own shell and grpcurl.
pub async fn mysql_and_grpc_clients_use_the_secret(stage: &Stage) -> Result<String> {
    let program = |name| std::env::var(name).map_err(|_| MissingCapability("mysql and grpcurl"));
    let (mysql, grpcurl, sample) = (
        program("ORION_E2E_MYSQL")?,
        program("ORION_E2E_GRPCURL")?,
        &platform(stage),
    );
    let url = url_at(sample, "MYSQL_URL", "main").await?;
    let (host, port) = url.host_str().zip(url.port()).context("no host and port")?;
    let login = format!(
        "--host={host} --port={port} --user={} --password={}",
        url.username(),
        url.password().unwrap_or_default()
    );
    let sql =
        "CREATE TABLE visit (via VARCHAR(9)); INSERT INTO visit VALUES ('mysql'); SELECT via FROM visit";
    let more = [
        "--enable-cleartext-plugin",
        "--skip-column-names",
        "-e",
        sql,
        &url.path()[1..],
    ];
    let printed = stage.run(&mysql, &Vec::from_iter(login.split(' ').chain(more)))?;
    ensure!(printed.trim() == "mysql", "{printed}");

    let target = sample
        .secret("ORION_GRPC_TARGET")
        .await?
        .replace("appdb.platform.svc", host);
    let token = format!("authorization: Bearer {}", sample.secret("token").await?);
    let body = r#"{"sql": "SELECT via FROM visit"}"#;
    let arguments = [
        "-plaintext",
        "-H",
        "x-namespace: appdb",
        "-H",
        &token,
        "-d",
        body,
        &target,
        "orion.v1.Sql/Execute",
    ];
    let printed = stage.run(&grpcurl, &arguments)?;
    ensure!(printed.contains(r#""mysql""#), "{printed}");
    Ok("gRPC has read what MySQL wrote".into())
}

/// The delivery fails until the group has the CA, and no event is lost.
pub async fn a_webhook_reaches_a_receiver_with_a_private_ca(stage: &Stage) -> Result<String> {
    let sample = &platform(stage);
    let receiver = Receiver::bind(sample.field("pod main-a-0-0", ".status.podIP")?.parse()?).await?;
    sample.roll("main", &json!({"webhooks": {"urls": [receiver.url]}}).to_string())?;
    sample
        .run("main", "CREATE TABLE hooked (id INTEGER PRIMARY KEY, text TEXT)")
        .await?;
    request(
        sample,
        "admin",
        Method::PUT,
        "/appdb/webhooks/all",
        json!({"url": receiver.url, "tables": ["hooked"]}),
    )
    .await?;
    sample
        .run("main", "INSERT INTO hooked VALUES (1, 'announced')")
        .await?;
    let distrusted = tokio::time::timeout(WITHIN, receiver.next_request()).await?;
    ensure!(distrusted.is_err(), "a node trusts an unknown CA");

    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "company-ca", "namespace": NAMESPACE},
        "stringData": {"ca.crt": receiver.authority}
    });
    stage.apply_text(&secret.to_string())?;
    sample.roll("main", r#"{"outbound":{"caBundleSecret":{"name":"company-ca"}}}"#)?;
    // The first connections are those that the former pods have given up.
    let took = until("the event arrives", WITHIN, || async {
        let request = tokio::time::timeout(WITHIN, receiver.next_request()).await??;
        ensure!(
            request.contains("announced") && request.contains("webhook-signature"),
            "{request}"
        );
        Ok(())
    })
    .await?;
    request(sample, "admin", Method::DELETE, "/appdb/webhooks/all", json!({})).await?;
    Ok(format!("delivered {:.1} s after the roll", took.as_secs_f32()))
}

/// `spec.config`, together with an init container and a sidecar that never exits.
pub async fn a_configuration_is_checked_before_a_pod_restarts(stage: &Stage) -> Result<String> {
    let sample = &platform(stage);
    let (load, pods) = (
        Load::start(sample.client("main").await?).await?,
        sample.pod_uids("main")?,
    );
    for (config, words) in [
        (json!({"data_dir": "/tmp"}), "spec.config.data_dir"),
        (
            json!({"data_dir": null, "limits": {"result_byts": 1}}),
            "result_byts",
        ),
    ] {
        sample.patch("rg main", &json!({ "config": config }).to_string())?;
        until("the group names the fault", WITHIN, || async {
            let message = sample.field("rg main", r#".status.conditions[?(@.type=="Stalled")].message"#)?;
            ensure!(message.contains(words), "{message}");
            Ok(())
        })
        .await?;
    }
    ensure!(sample.pod_uids("main")? == pods, "a pod has restarted");
    ensure!(
        !sample.field("configmap main", ".data")?.contains("result_byts"),
        "the members' files have the fault"
    );

    let large = "SELECT zeroblob(2000000)";
    sample.run("main", large).await?;
    let restricted = json!({"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}});
    let spec = json!({
        "config": {"limits": {"result_byts": null, "result_bytes": 1_048_576}},
        "publicUrl": "http://main.platform.svc.cluster.local:8091",
        "volumes": [{"name": "scratch", "emptyDir": {}}],
        "initContainers": [{"name": "first", "image": "orion:0.3.0", "args": ["--version"], "securityContext": restricted}],
        "sidecars": [{
            "name": "beside", "image": "s3-server:0.3.0", "args": ["127.0.0.1:9000", "/scratch"],
            "securityContext": restricted, "volumeMounts": [{"name": "scratch", "mountPath": "/scratch"}]
        }]
    });
    let began = Instant::now();
    sample.roll("main", &spec.to_string())?;
    let (seconds, seen) = (began.elapsed().as_secs_f32(), load.end().await?);
    ensure!(seen.is_smooth(), "{seen}: {:?}", seen.failed_reads());
    ensure!(
        sample.run("main", large).await.is_err(),
        "the new limit is not in force"
    );
    sample.patch("rg main", r#"{"sidecars":null}"#)?;
    sample.await_ready("main")?;
    Ok(format!("checked and rolled in {seconds:.1} s; {seen}"))
}

/// The operator reaches the standby as it would reach one in another cluster.
pub async fn a_standby_is_declared_by_its_url(stage: &Stage) -> Result<String> {
    let (sample, far) = (
        &platform(stage),
        &Sample {
            stage,
            namespace: "far",
        },
    );
    let manifest = manifest_in("far")
        .replace("bucket/platform", "bucket/far")
        .replace("name: main\n", "name: dr\n");
    let (group, _) = manifest.rsplit_once("---").context("no Database")?;
    stage.apply_text(&group.replace("replicas: 3", "replicas: 1"))?;
    far.await_ready("dr")?;
    let token = far.secret_of("admin", "ORION_AUTH_TOKEN").await?;
    sample.kubectl(&format!("create secret generic dr --from-literal=token={token}"))?;
    let standby =
        json!({"name": "dr", "url": "http://dr.far.svc:8091", "tokenSecret": {"name": "dr", "key": "token"}});
    sample.patch(
        "rg main",
        &json!({"failover": {"remoteStandby": standby}}).to_string(),
    )?;
    let admin = Client::new(&far.url_of("dr")?, Some(&token))?;
    let copies = async |wanted: &[u64]| {
        until("the standby has its copies", WITHIN, || async {
            let following = admin.get_group(&"dr".parse()?).await?.following;
            let counts = Vec::from_iter(following.iter().map(|source| source.databases));
            ensure!(
                counts == wanted,
                "{following:?} {}",
                sample.field("rg main", ".status.conditions")?
            );
            Ok(())
        })
        .await
    };
    let took = copies(&[2]).await?;
    sample
        .has("rg main", &reason_of("FailoverReady"), "AsWished")
        .await?;
    sample.patch("rg main", r#"{"failover":{"remoteStandby":null}}"#)?;
    sample.has("rg main", ".status.remoteStandby", "").await?;
    copies(&[]).await?;
    stage.delete_namespace("far", "--wait=false").await?;
    Ok(format!("it had both databases after {:.1} s", took.as_secs_f32()))
}

/// A second namespace stands for a new cluster, and the deletion of the first for the loss of the old one.
pub async fn one_manifest_recovers_a_lost_group_and_ends_no_running_one(stage: &Stage) -> Result<String> {
    let (sample, twin) = (
        &platform(stage),
        &Sample {
            stage,
            namespace: "twin",
        },
    );
    sample
        .run("main", "CREATE TABLE IF NOT EXISTS kept AS SELECT 42")
        .await?;
    stage.apply_text(&manifest_in("twin").replace("replicas: 3", "replicas: 1"))?;
    twin.has("rg main", &reason_of("Stalled"), "GroupExistsInObjectStore")
        .await?;
    sample.run("main", "UPDATE kept SET \"42\" = 43").await?;
    stage.delete_namespace("twin", "--wait=false").await?;

    for object in ["rg main", "namespace platform"] {
        let refusal = sample.kubectl(&format!("delete {object} --wait=false")).err();
        let refusal = refusal.with_context(|| format!("{object} is not protected"))?;
        ensure!(refusal.to_string().contains("deleteProtection"), "{refusal}");
    }
    stage.delete_namespace(NAMESPACE, "--timeout=120s").await?;
    let began = Instant::now();
    start(sample).await?;
    let kept = sample.run("main", "SELECT * FROM kept").await?;
    ensure!(kept == Some(Value::Integer(43)), "{kept:?}");
    Ok(format!(
        "recovered {:.1} s after the manifest was applied",
        began.elapsed().as_secs_f32()
    ))
}

/// Plain clients work until TLS is required, and those with TLS from the moment that the Secret names it.
pub async fn client_tls_is_turned_on_later(stage: &Stage) -> Result<String> {
    let sample = &platform(stage);
    let plain = sample.client("main").await?;
    let load = Load::start(plain.clone()).await?;
    sample.roll("main", r#"{"tls":{"clients":"Optional"}}"#)?;
    until("the Secret names TLS", WITHIN, || async {
        let url = sample.secret("LIBSQL_URL").await?;
        ensure!(url == "https://main.platform.svc:8091/appdb/", "{url}");
        Ok(())
    })
    .await?;
    let before = load.end().await?;
    ensure!(before.is_smooth(), "{before}: {:?}", before.failed_reads());

    let trust = Trust::only(sample.secret("ca.crt").await?.as_bytes(), "main.platform.svc")?;
    let url = format!("{}/appdb/", sample.url_of("main")?.replace("http:", "https:"));
    let load = Load::start(Client::trusting(
        &url,
        Some(&sample.secret("token").await?),
        &trust,
    )?)
    .await?;
    sample.roll("main", r#"{"tls":{"clients":"Required"}}"#)?;
    let after = load.end().await?;
    ensure!(after.is_smooth(), "{after}: {:?}", after.failed_reads());
    let refused = plain
        .execute(Statement::new("SELECT 1"), &SqlOptions::default())
        .await;
    ensure!(refused.is_err(), "it answers in the clear");
    stage.delete_namespace(NAMESPACE, "--wait=false").await?;
    Ok(format!("to Optional: {before}; to Required: {after}"))
}

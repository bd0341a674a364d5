//! Scenarios that rotate keys and certificates under load. Real kubelets deliver the changed files to running
//! pods.

use crate::load::Load;
use crate::stage::{DATA, Stage, until};
use anyhow::{Context, Result, bail, ensure};
use k8s_openapi::api::core::v1::{Secret, Service};
use kube::Api;
use orion_api::client::{Client, SqlOptions, Trust};
use orion_api::hrana::Statement;
use orion_api::{Kind, Value};
use orion_crds::Database;
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;

/// Kubelets bring files when they like, and nodes read them some seconds later.
const SPREAD: Duration = Duration::from_secs(90);

/// How long the old key stays trusted, so that an application may use its tokens.
const OVERLAP: &str = "10s";

/// Each connection may be another node's: of three, so many in a row leave none out.
const ALL: usize = 12;

async fn ask(url: &str, token: &str) -> Result<(), orion_api::client::Error> {
    let client = Client::new(url, Some(token))?;
    let statement = Statement::new("SELECT 1");
    client.execute(statement, &SqlOptions::default()).await.map(drop)
}

/// Names of Databases, and the keys that their status names.
async fn keys(stage: &Stage) -> Result<Vec<(&'static str, String)>> {
    let mut keys = Vec::new();
    for (namespace, name) in [(DATA, "ledger"), ("application", "notes")] {
        let databases: Api<Database> = Api::namespaced(stage.client.clone(), namespace);
        let status = databases.get(name).await?.status.unwrap_or_default();
        keys.push((name, status.token_key_id.context("no key is named")?));
    }
    Ok(keys)
}

/// An application that reads its Secret before each request and never retries. Returns the number of
/// requests.
async fn application(stage: &Stage, stop: &CancellationToken) -> Result<u64> {
    let mut made = 0;
    while !stop.is_cancelled() {
        let (url, token) = stage.access("ledger").await?;
        ask(&url, &token).await.context("an application failed")?;
        made += 1;
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Ok(made)
}

/// Another key signs the tokens: who has the old token goes on until the overlap is over, who reads its
/// Secret goes on for ever.
pub async fn tokens_are_renewed_and_no_request_fails(stage: &Stage) -> Result<String> {
    let before = stage.identities().await?;
    let stop = CancellationToken::new();
    let rotation = async {
        let result = renew_tokens(stage).await;
        stop.cancel();
        result
    };
    let (made, reported) = tokio::join!(application(stage, &stop), rotation);
    let (reported, made) = (reported?, made?);
    stage.group_is_ready(before.len(), SPREAD).await?;
    ensure!(stage.identities().await? == before, "pods were made anew");
    Ok(format!(
        "{reported}; {made} requests with the token of the Secret"
    ))
}

async fn renew_tokens(stage: &Stage) -> Result<String> {
    let (url, old) = stage.access("ledger").await?;
    let load = Load::start(Client::new(&url, Some(&old))?).await?;
    let keys_before = keys(stage).await?;
    let began = Instant::now();
    let overlap = format!(r#"{{"spec":{{"auth":{{"rotationOverlap":"{OVERLAP}"}}}}}}"#);
    stage.run(
        "kubectl",
        &["-n", DATA, "patch", "rg", "main", "--type=merge", "-p", &overlap],
    )?;
    stage.kubectl("-n data annotate --overwrite rg main orion-db.dev/rotate-token=1")?;
    until("all Databases have tokens of another key", SPREAD, || async {
        let now = keys(stage).await?;
        let is_new = |(old, new): (&(_, String), &(_, String))| old.1 != new.1;
        ensure!(keys_before.iter().zip(&now).all(is_new), "{now:?}");
        Ok(())
    })
    .await?;
    let signed = began.elapsed();
    let seen = load.end().await?;
    ensure!(seen.is_smooth(), "{seen}: {:?}", seen.failed_reads());
    no_node_takes(&url, &old).await?;
    let (signed, refused) = (signed.as_secs_f32(), began.elapsed().as_secs_f32());
    Ok(format!(
        "new tokens after {signed:.1} s, the old one refused after {refused:.1} s with an overlap of {OVERLAP}; {seen}"
    ))
}

async fn no_node_takes(url: &str, token: &str) -> Result<()> {
    until("no node takes the old token", SPREAD, || async {
        for _ in 0..ALL {
            match ask(url, token).await {
                Err(error) if error.kind() == Kind::Unauthenticated => {}
                Err(error) => return Err(error.into()),
                Ok(()) => bail!("it is taken"),
            }
        }
        Ok(())
    })
    .await
    .map(drop)
}

/// The tokens of one Database are revoked: its old one is refused, who reads its Secret goes on, and no other
/// Database notices.
pub async fn the_tokens_of_one_database_are_revoked_alone(stage: &Stage) -> Result<String> {
    let (pods, before) = (stage.identities().await?, keys(stage).await?);
    let (url, old) = stage.access("ledger").await?;
    let stop = CancellationToken::new();
    let began = Instant::now();
    let revocation = async {
        let asked = stage.kubectl("-n data annotate --overwrite db ledger orion-db.dev/rotate-token=1");
        let refused = match asked {
            Ok(_) => no_node_takes(&url, &old).await,
            Err(error) => Err(error),
        };
        stop.cancel();
        refused
    };
    let (made, refused) = tokio::join!(application(stage, &stop), revocation);
    refused?;
    let (made, refused) = (made?, began.elapsed().as_secs_f32());
    let after = keys(stage).await?;
    ensure!(before[0] != after[0], "the same key signs: {after:?}");
    ensure!(
        before[1] == after[1],
        "another Database has other tokens: {after:?}"
    );
    ensure!(stage.identities().await? == pods, "pods were made anew");
    Ok(format!(
        "the old token refused after {refused:.1} s with an overlap of {OVERLAP}; {made} requests with the token of the Secret"
    ))
}

/// For how many seconds the certificate of each node is still good, as the node itself says.
async fn certificates(stage: &Stage) -> Result<Vec<u64>> {
    let mut seconds = Vec::new();
    for pod in stage.members().await? {
        let address = pod
            .status
            .and_then(|status| status.pod_ip)
            .context("no address")?;
        let metrics = Client::new(&format!("http://{address}:8091/"), None)?
            .text("/metrics")
            .await?;
        let value = metrics
            .lines()
            .find_map(|line| line.strip_prefix("orion_peer_certificate_expires_seconds "));
        seconds.push(value.context("it shows none")?.trim().parse()?);
    }
    Ok(seconds)
}

/// The peers' certificate is made anew, as at two thirds of its life, and reaches each node.
pub async fn certificates_are_renewed_and_no_request_fails(stage: &Stage) -> Result<String> {
    let pods = stage.identities().await?;
    let load = Load::start(stage.database("ledger").await?).await?;
    let before = certificates(stage).await?;
    stage.kubectl(r#"-n data patch secret main-peers -p {"data":{"tls.crt":null}}"#)?;
    let took = until("all nodes show another certificate", SPREAD, || async {
        let now = certificates(stage).await?;
        // It gets less, unless there is another one.
        ensure!(
            now.iter().zip(&before).all(|(now, before)| now > before),
            "{now:?}"
        );
        Ok(())
    })
    .await?;
    let seen = load.end().await?;
    ensure!(seen.is_smooth(), "{seen}: {:?}", seen.failed_reads());
    ensure!(stage.identities().await? == pods, "pods were made anew");
    Ok(format!(
        "all nodes have it after {:.1} s; {seen}",
        took.as_secs_f32()
    ))
}

/// A database's Secret has everything that the application needs: an https URL and the CA to trust, also
/// after the CA is replaced.
pub async fn a_group_speaks_https(stage: &Stage) -> Result<String> {
    stage.apply("secure")?;
    let took = stage
        .database_is_ready(DATA, "vault", Duration::from_secs(60))
        .await?;
    until("its Service leads to it", SPREAD, || ask_the_vault(stage)).await?;
    let authority = ask_the_vault(stage).await?;
    let plain = ask(&format!("http://{}:8091/vault/", address(stage).await?), "").await;
    let plain = plain.err().context("it answers in the clear")?;
    ensure!(plain.code().is_none(), "it answers in the clear: {plain}");
    // There is no overlap, so for a moment no client trusts the nodes.
    stage.kubectl("-n data delete secret secure-authority secure-peers")?;
    let exchanged = until("the application has the other authority", SPREAD, || async {
        let now = ask_the_vault(stage).await?;
        ensure!(now != authority, "the Secret has the old one");
        Ok(())
    })
    .await?;
    stage.kubectl("-n data delete db vault --timeout=60s")?;
    stage.kubectl("-n data delete rg secure --timeout=60s")?;
    Ok(format!(
        "database after {:.1} s; another authority is used after {:.1} s",
        took.as_secs_f32(),
        exchanged.as_secs_f32()
    ))
}

/// Connects like an application that reads its Secret. Returns the CA that it trusted.
async fn ask_the_vault(stage: &Stage) -> Result<String> {
    let secrets: Api<Secret> = Api::namespaced(stage.client.clone(), DATA);
    let data = secrets.get("vault-db").await?.data.unwrap_or_default();
    let text = |key: &str| {
        let value = data
            .get(key)
            .with_context(|| format!("the Secret has no {key}"))?;
        anyhow::Ok(String::from_utf8(value.0.clone())?)
    };
    let (url, authority) = (text("LIBSQL_URL")?, text("ca.crt")?);
    ensure!(url == "https://secure.data.svc:8091/vault/", "{url}");
    let here = url.replace("secure.data.svc", &address(stage).await?);
    let trust = Trust::only(authority.as_bytes(), "secure.data.svc")?;
    let client = Client::trusting(&here, Some(&text("token")?), &trust)?;
    let found = client
        .execute(Statement::new("SELECT 7"), &SqlOptions::default())
        .await?;
    ensure!(found.rows == [[Value::Integer(7)]], "{found:?}");
    Ok(authority)
}

/// Names of Services are for pods.
async fn address(stage: &Stage) -> Result<String> {
    let services: Api<Service> = Api::namespaced(stage.client.clone(), DATA);
    let service = services.get("secure").await?.spec;
    let address = service.and_then(|spec| spec.cluster_ip);
    address.context("the Service has no address")
}

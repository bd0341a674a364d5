//! Writes the Secrets of a group's peer CA and certificate. They are created in the first reconcile, and
//! renewed in the steps of `plan::plan_certificates`. Nodes reload the files while they run, so no pod
//! restarts. With client TLS, the groups of a fleet share the CA's Secret, and any of them may renew it.

use super::certificates::{self, Maker, Peers};
use super::fleet_secrets::{FOUNDER, FleetSecret};
use super::objects::Objects;
use super::secrets::{named, read};
use super::{Error, Shared};
use crate::cache::ObjectKey;
use crate::metrics::Kind;
use crate::names;
use crate::plan::{Step, plan_certificates};
use crate::render::{Context, authority_secret, certificate_names, peers_secret};
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use orion_crds::group::{Issuer, TlsPolicy};

/// The maximum number of steps per reconcile. A new group takes two, and so does the start of a CA change.
const STEPS_MAX: u32 = 4;

/// Takes all steps that are due. Returns the Secrets that have another owner.
///
/// INVARIANT: a Secret is replaced only at the version that was read. Two operators, or one with a stale
/// cache, therefore cannot create two CAs of which the nodes trust only one. Tested by
/// `a_secret_is_replaced_only_as_it_was_read`.
pub(super) async fn certificates(
    shared: &Shared,
    context: &Context<'_>,
    all_ready: bool,
) -> Result<Vec<String>, Error> {
    let (group, tls) = (context.group, &context.group.spec.tls);
    if tls
        .client_certificate
        .as_ref()
        .is_some_and(|wanted| wanted.issuer_ref.is_some())
    {
        let foreign = foreign_to_cert_manager(shared, named(group, "clients")).await?;
        if !foreign.is_empty() {
            return Ok(foreign);
        }
    }
    if tls.peers != TlsPolicy::Required || tls.issuer == Issuer::Secret {
        return Ok(Vec::new());
    }
    if tls.issuer == Issuer::CertManager {
        return foreign_to_cert_manager(shared, named(group, "peers")).await;
    }
    let is_paused = group
        .annotations()
        .get(names::PAUSED)
        .is_some_and(|value| value == "true");
    let (of_fleet, lifetimes) = (FleetSecret::authority(shared, group), &shared.lifetimes);
    let is_deleting = group.metadata.deletion_timestamp.is_some();
    let keys = [named(group, "authority"), named(group, "peers")];
    for _ in 0..STEPS_MAX {
        let authority = match &of_fleet {
            Some(secret) => secret.read().await?,
            None => read(shared, &keys[0]).await?,
        };
        let peers = read(shared, &keys[1]).await?;
        let foreign: Vec<String> = [(&keys[0], &authority), (&keys[1], &peers)]
            .into_iter()
            .skip(usize::from(of_fleet.is_some()))
            .filter(|(_, seen)| seen.as_ref().is_some_and(|seen| seen.owner != group.metadata.uid))
            .map(|(key, _)| format!("Secret {}", key.name))
            .collect();
        // A group that waits for its deletion goes on to serve; but in a namespace that goes too nothing can
        // be made.
        let is_going = is_deleting && (authority.is_none() || peers.is_none());
        if !foreign.is_empty() || is_paused || is_going {
            return Ok(foreign);
        }
        let founder = authority.as_ref().and_then(|seen| seen.data.get(FOUNDER));
        let name = founder.map_or_else(
            || group.name_any(),
            |name| String::from_utf8_lossy(name).into_owned(),
        );
        let maker = Maker {
            group: &name,
            names: certificate_names(group, &shared.domain),
        };
        let before = peers.as_ref().map(|seen| &seen.data);
        let found = Peers::of(&maker, authority.as_ref().map(|seen| &seen.data), before);
        let now = Timestamp::now().as_second();
        let Some(step) = plan_certificates(&found.seen(all_ready), lifetimes, now) else {
            break;
        };
        tracing::info!(group = group.name_any(), ?step, "updating peer certificates");
        shared.metrics.acts(Kind::Group, step.name());
        let (wanted, there) = match step {
            Step::Authority => {
                let files = certificates::authority(&name, lifetimes, now)?;
                let wanted = match &of_fleet {
                    Some(secret) => secret.render(&[files, vec![(FOUNDER, name.clone())]].concat()),
                    None => authority_secret(context, &files),
                };
                (wanted, authority)
            }
            _ => (
                peers_secret(context, &found.after(step, before, &maker, lifetimes, now)?),
                peers,
            ),
        };
        let objects = Objects::of(shared);
        let is_written = match there {
            None => objects.create(&wanted).await?.is_none(),
            Some(seen) => objects.replace(&wanted, seen.version).await?,
        };
        if !is_written {
            // Another writer was first. The next reconcile sees its version.
            break;
        }
    }
    Ok(Vec::new())
}

/// cert-manager overwrites any Secret that a Certificate names.
///
/// INVARIANT: no Certificate is created for a Secret with another owner. Tested by
/// `cert_manager_makes_the_certificate_and_the_operator_leaves_it_alone`.
async fn foreign_to_cert_manager(shared: &Shared, key: ObjectKey) -> Result<Vec<String>, Error> {
    let seen = read(shared, &key).await?;
    let is_foreign = seen.is_some_and(|seen| seen.certificate.as_ref() != Some(&key.name));
    Ok(is_foreign
        .then(|| format!("Secret {}", key.name))
        .into_iter()
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::render::TEMPLATE_REVISION;
    use http::{Method, Request, Response};
    use kube::client::Body;
    use orion_crds::ReplicationGroup;
    use serde_json::{Value, json};
    use std::sync::{Arc, Mutex};

    #[tokio::test]
    async fn a_secret_is_replaced_only_as_it_was_read() {
        let sent = Arc::new(Mutex::new(Vec::new()));
        let log = Arc::clone(&sent);
        let server = tower::service_fn(move |request: Request<Body>| {
            let log = Arc::clone(&log);
            async move {
                let (parts, body) = request.into_parts();
                let body: Value = serde_json::from_slice(&body.collect_bytes().await?)?;
                log.lock()
                    .expect("no panic")
                    .push((parts.method, body["metadata"]["resourceVersion"].clone()));
                let conflict = json!({"kind": "Status", "code": 409, "reason": "Conflict"});
                let answer = Response::builder().status(409);
                let answer = answer.body(Body::from(conflict.to_string().into_bytes()))?;
                Ok::<_, tower::BoxError>(answer)
            }
        });
        let shared = Shared::of_tests(kube::Client::new(server, "ns"));
        let group: ReplicationGroup = serde_json::from_value(json!({
            "apiVersion": "orion-db.dev/v1alpha1", "kind": "ReplicationGroup",
            "metadata": {"name": "main", "namespace": "ns", "uid": "u"},
            "spec": {"memberSets": [], "objectStore": {"url": "file:///x"}}
        }))
        .expect("a group");
        let context = Context {
            group: &group,
            image: "",
            public_keys: &[],
            domain: "cluster.local",
            revision: TEMPLATE_REVISION,
        };
        let wanted = authority_secret(&context, &[]);
        let metadata = serde_json::from_value(wanted["metadata"].clone()).expect("metadata");
        shared.caches.wrote("Secret", &metadata, Default::default());
        let is_written = Objects::of(&shared).replace(&wanted, 7).await;
        assert!(
            !is_written.expect("a conflict is no error"),
            "another one is there"
        );
        let sent = sent.lock().expect("no panic");
        assert_eq!(*sent, [(Method::PATCH, json!("7"))]);
    }
}

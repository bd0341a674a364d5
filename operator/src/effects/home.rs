//! Looks up what a Database's reconcile needs to reach its group: whether the group admits the namespace, the
//! state of that namespace, and a node to query.

use super::clients::Transport;
use super::keys::Key;
use super::{Error, Shared};
use crate::cache::{NamespaceSeen, ObjectKey, Scope};
use crate::names;
use crate::plan::GroupSeen;
use k8s_openapi::api::core::v1::{Namespace, Pod};
use kube::{Api, ResourceExt};
use orion_api::client::Client;
use orion_crds::condition::Status;
use orion_crds::group::{AllowedNamespaces, From};
use orion_crds::{Database, ReplicationGroup};
use std::sync::Arc;

/// What the group is to a database in this namespace.
pub(super) fn see_group(
    group: &ReplicationGroup,
    database: &Database,
    own_namespace: Option<&NamespaceSeen>,
) -> GroupSeen {
    if !admits(group, &database.namespace().unwrap_or_default(), own_namespace) {
        return GroupSeen::Refuses;
    }
    GroupSeen::There {
        is_ready: has_quorum(group),
        is_schedulable: group.spec.schedulable && !group.spec.drain,
        is_deleting: group.metadata.deletion_timestamp.is_some(),
    }
}

/// Whether the group's `allowedNamespaces` admits the namespace with this name.
fn admits(group: &ReplicationGroup, name: &str, namespace: Option<&NamespaceSeen>) -> bool {
    let is_same = group.metadata.namespace.as_deref() == Some(name);
    allows(&group.spec.allowed_namespaces, is_same, namespace)
}

fn allows(allowed: &AllowedNamespaces, is_same: bool, namespace: Option<&NamespaceSeen>) -> bool {
    match allowed.from {
        From::Same => is_same,
        From::All => true,
        From::Selector => {
            // An empty selector matches nothing, so removing the last label does not admit all namespaces.
            let selected = namespace.filter(|_| !allowed.match_labels.is_empty());
            let labels = selected.map(|namespace| &namespace.labels);
            is_same
                || labels.is_some_and(|labels| {
                    allowed
                        .match_labels
                        .iter()
                        .all(|(key, value)| labels.get(key) == Some(value))
                })
        }
    }
}

/// The same, with the namespace's labels looked up if they matter.
pub(super) async fn admits_namespace(
    shared: &Shared,
    group: &ReplicationGroup,
    name: &str,
) -> Result<bool, Error> {
    let is_same = group.metadata.namespace.as_deref() == Some(name);
    Ok(is_same || allows_other(shared, &group.spec.allowed_namespaces, name).await?)
}

/// Whether the `allowedNamespaces` of an object admits a namespace other than its own.
pub(super) async fn allows_other(
    shared: &Shared,
    allowed: &AllowedNamespaces,
    name: &str,
) -> Result<bool, Error> {
    let seen = match (allowed.from, &shared.caches.scope) {
        (From::Same | From::All, _) => None,
        (From::Selector, Scope::Namespaces(_)) => namespace(shared, name).await?,
        (From::Selector, Scope::Cluster) => {
            let seen = shared.caches.namespaces.get(&ObjectKey::new("", name));
            seen.as_deref().cloned()
        }
    };
    Ok(allows(allowed, false, seen.as_ref()))
}

/// Whether the group's status says that it serves.
pub(super) fn has_quorum(group: &ReplicationGroup) -> bool {
    let conditions = group.status.iter().flat_map(|status| &status.conditions);
    let mut quorum = conditions.filter(|condition| condition.type_ == "QuorumHealthy");
    quorum.any(|condition| condition.status == Status::True)
}

/// The Database's namespace. If only some namespaces are watched, it is fetched only when needed.
///
/// INVARIANT: for an object that is being deleted, the namespace is always fetched. The data is retained if
/// the namespace takes the group along, and the watch may not have reported that yet.
pub(super) async fn namespace_of(
    shared: &Shared,
    database: &Database,
    group: Option<&ReplicationGroup>,
) -> Result<Option<NamespaceSeen>, Error> {
    let name = database.namespace().unwrap_or_default();
    let selects = group.is_some_and(|group| group.spec.allowed_namespaces.from == From::Selector);
    let is_watched = shared.caches.scope == Scope::Cluster;
    if database.metadata.deletion_timestamp.is_some() || (selects && !is_watched) {
        return namespace(shared, &name).await;
    }
    if !is_watched {
        return Ok(Some(NamespaceSeen::default()));
    }
    let seen = shared.caches.namespaces.get(&ObjectKey::new("", &name));
    Ok(seen.map(|seen| NamespaceSeen::clone(&seen)))
}

/// A namespace as it is now, if there is one.
pub(super) async fn namespace(shared: &Shared, name: &str) -> Result<Option<NamespaceSeen>, Error> {
    let found = Api::<Namespace>::all(shared.client.clone()).get_opt(name).await?;
    Ok(found.map(|namespace| NamespaceSeen {
        is_terminating: namespace.metadata.deletion_timestamp.is_some(),
        labels: namespace.metadata.labels.unwrap_or_default(),
    }))
}

/// The node that leads, or any that is ready: each passes on what is not its own.
pub(super) fn node_of(
    shared: &Shared,
    group: &ObjectKey,
    access: (Option<&Key>, &Transport),
) -> Result<Option<Client>, Error> {
    // The pod that recovers a group is none of its members.
    let of_group = |pod: &Pod| {
        pod.labels().get(names::GROUP) == Some(&group.name) && pod.labels().contains_key(names::MEMBER)
    };
    let pods = shared
        .caches
        .pods
        .all(|key, pod| key.namespace == group.namespace && of_group(pod));
    let leads = |pod: &Pod| {
        pod.labels()
            .get(names::LEADER)
            .is_some_and(|leads| leads == "true")
    };
    let is_ready = |pod: &Pod| {
        let conditions = pod
            .status
            .iter()
            .filter_map(|status| status.conditions.as_ref())
            .flatten();
        conditions
            .into_iter()
            .any(|condition| condition.type_ == "Ready" && condition.status == "True")
    };
    let ready: Vec<&Arc<Pod>> = pods
        .iter()
        .map(|(_, pod)| pod)
        .filter(|pod| is_ready(pod))
        .collect();
    let pod = ready.iter().find(|pod| leads(pod)).or(ready.first());
    match pod {
        Some(pod) => shared.kept.clients.of(pod, &shared.endpoint, access),
        None => Ok(None),
    }
}

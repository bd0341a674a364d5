//! Decides whether a group may join the fleet that it names.
//!
//! A group joins by getting `status.fleet`, and never leaves. Only settings that cannot change keep it out,
//! so an edit of one group never splits a fleet.

use crate::names;
use kube::ResourceExt;
use orion_api::admin::FLEET_FORMAT;
use orion_crds::ReplicationGroup;
use orion_crds::group::{ClientTls, Issuer};
use std::sync::Arc;

/// Whether a group joins its fleet now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Joining {
    /// It joins.
    Now,
    /// An older group is about to found the fleet.
    Later,
    /// It serves outside the fleet, for this reason.
    Refused(String),
}

/// Whether the operator signs the group's certificate with its fleet's CA. Only clients need a common one.
pub fn shares_authority(group: &ReplicationGroup) -> bool {
    group.spec.tls.clients == ClientTls::Required && group.spec.tls.issuer == Issuer::Operator
}

fn has_format(group: &ReplicationGroup) -> bool {
    let level = group.status.as_ref().and_then(|status| status.format_version);
    level.is_none_or(|level| level >= FLEET_FORMAT)
}

/// `naming` are the groups that name the same fleet, oldest first.
pub fn plan_joining(group: &ReplicationGroup, naming: &[Arc<ReplicationGroup>]) -> Joining {
    if !has_format(group) {
        return Joining::Refused(format!(
            "spec.fleet needs format level {FLEET_FORMAT}: upgrade the group"
        ));
    }
    let Some(first) = naming.iter().find(|other| other.fleet().is_some()) else {
        let may_found = |other: &&Arc<ReplicationGroup>| {
            let is_paused = other
                .annotations()
                .get(names::PAUSED)
                .is_some_and(|it| it == "true");
            has_format(other) && other.metadata.deletion_timestamp.is_none() && !is_paused
        };
        return match naming.iter().find(may_found) {
            Some(founder) if founder.uid() != group.uid() => Joining::Later,
            _ => Joining::Now,
        };
    };
    let (own, other) = (&group.spec, &first.spec);
    let issuers = [own, other].map(|spec| (spec.tls.issuer, &spec.tls.issuer_ref));
    let roots = [own, other].map(|spec| spec.object_store.url.trim_end_matches('/'));
    let differences = [
        ("objectStore.url", roots[0] != roots[1]),
        ("auth.mode", own.auth.mode != other.auth.mode),
        ("tls.clients", own.tls.clients != other.tls.clients),
        (
            "tls.issuer",
            own.tls.clients == ClientTls::Required && issuers[0] != issuers[1],
        ),
    ];
    match needs(first, &differences) {
        Some(why) => Joining::Refused(why),
        // Behind the fleet's Service, its nodes would show a certificate that the fleet's clients reject.
        None if shares_authority(group) && group.status.is_some() => Joining::Refused(
            "spec.fleet cannot be added to a group whose clients trust its own CA: create a new group in the fleet, and drain this one into it".to_owned(),
        ),
        None => Joining::Now,
    }
}

/// What keeps a group's `spec.fleet` from being carried out in full.
pub fn fleet_problem(group: &ReplicationGroup, naming: &[Arc<ReplicationGroup>]) -> Option<String> {
    group.spec.fleet.as_ref()?;
    if group.fleet().is_none() {
        return match plan_joining(group, naming) {
            Joining::Refused(why) => Some(why),
            Joining::Now | Joining::Later => None,
        };
    }
    let first = naming.iter().find(|other| other.fleet().is_some())?;
    let (own, other) = (&group.spec, &first.spec);
    let differences = [
        (
            "protocols",
            own.protocols.unwrap_or_default() != other.protocols.unwrap_or_default(),
        ),
        (
            "allowedNamespaces",
            own.allowed_namespaces != other.allowed_namespaces,
        ),
        ("auth", own.auth != other.auth),
    ];
    needs(first, &differences)
}

fn needs(first: &ReplicationGroup, differences: &[(&str, bool)]) -> Option<String> {
    let fields = Vec::from_iter(differences.iter().filter(|it| it.1).map(|it| it.0)).join(" and ");
    (!fields.is_empty()).then(|| {
        format!(
            "spec.fleet needs the same {fields} as the group {}",
            first.name_any()
        )
    })
}

//! Passes `spec.inheritedMetadata` on to the objects that are not rendered again: the Secrets of keys, and the
//! disks.

use super::group::Reconciler;
use super::{Error, secrets};
use crate::cache::ObjectKey;
use kube::ResourceExt;
use kube::api::{Patch, PatchParams};
use orion_crds::metadata::Metadata;
use serde_json::json;
use std::collections::BTreeMap;

impl Reconciler<'_> {
    /// Adds and changes entries, and removes none.
    pub(super) async fn pass_metadata_on(&self) -> Result<(), Error> {
        let (shared, context) = (self.shared, self.context());
        let Some(inherited) = &self.group.spec.inherited_metadata else {
            return Ok(());
        };
        let mut present = Vec::new();
        for what in ["keys", "authority", "peers", "signer"] {
            let key = secrets::named(self.group, what);
            let seen = secrets::read(shared, &key)
                .await?
                .filter(|seen| seen.owner == self.group.metadata.uid);
            present.extend(seen.map(|seen| ("Secret", key.name, seen.metadata.clone())));
        }
        for (member, _) in self
            .observed
            .members
            .iter()
            .filter(|(_, seen)| seen.has_statefulset)
        {
            let key = ObjectKey::new(context.namespace(), &member.claim(context.name()));
            present.extend(shared.caches.claims.get(&key).map(|claim| {
                let metadata = Metadata {
                    labels: claim.labels().clone(),
                    annotations: claim.annotations().clone(),
                };
                ("PersistentVolumeClaim", key.name, metadata)
            }));
        }
        for (kind, name, present) in present {
            let object = context.object("v1", kind, &name, json!({}));
            // The rendered object has the operator's value for a label that both set.
            let labels = inherited.labels.keys().map(|key| {
                (
                    key.clone(),
                    object["metadata"]["labels"][key]
                        .as_str()
                        .unwrap_or_default()
                        .to_owned(),
                )
            });
            let wanted = Metadata {
                labels: labels.collect(),
                annotations: inherited.annotations.clone(),
            };
            if !has_all(&present.labels, &wanted.labels)
                || !has_all(&present.annotations, &wanted.annotations)
            {
                shared.writes.next()?;
                let patch = Patch::Merge(json!({ "metadata": wanted }));
                self.objects()
                    .api(&object)
                    .patch(&name, &PatchParams::default(), &patch)
                    .await?;
            }
        }
        Ok(())
    }
}

fn has_all(present: &BTreeMap<String, String>, wanted: &BTreeMap<String, String>) -> bool {
    wanted.iter().all(|(key, value)| present.get(key) == Some(value))
}

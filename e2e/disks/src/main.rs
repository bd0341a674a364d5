//! A volume provisioner for tests. `orion-disks ROOT` creates a local volume for each claim in the cluster
//! that KUBECONFIG names.
//!
//! A volume is the directory ROOT/NODE/disks/VOLUME. It is tied to that node like a local disk. The kubelet
//! sets its group, so that a non-root user can write. Claims can be expanded, because the directory has no
//! size limit.

use anyhow::Context;
use futures::StreamExt;
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kube::api::{Patch, PatchParams};
use kube::runtime::controller::{self, Action};
use kube::runtime::{Controller, watcher};
use kube::{Api, Client, ResourceExt};
use serde_json::json;
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// As the storage class has it.
const PROVISIONER: &str = "orion-db.dev/disks";
const PROVISIONED_BY: &str = "pv.kubernetes.io/provisioned-by";

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(transparent)]
    Cluster(#[from] kube::Error),
    #[error(transparent)]
    Folder(#[from] std::io::Error),
}

struct Disks {
    client: Client,
    volumes: Api<PersistentVolume>,
    root: PathBuf,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let root = std::env::args_os().nth(1).context("usage: orion-disks ROOT")?;
    let client = Client::try_default().await?;
    let disks = Arc::new(Disks {
        volumes: Api::all(client.clone()),
        client,
        root: root.into(),
    });
    let claims = Controller::new(Api::all(disks.client.clone()), watcher::Config::default())
        .run(reconcile_claim, try_again, Arc::clone(&disks))
        .for_each(report);
    let volumes = Controller::new(disks.volumes.clone(), watcher::Config::default())
        .run(reconcile_volume, try_again, disks)
        .for_each(report);
    tokio::join!(claims, volumes);
    Ok(())
}

/// Logs a failed reconcile or watch.
async fn report<T>(outcome: Result<T, controller::Error<Error, watcher::Error>>) {
    if let Err(error) = outcome {
        // Nobody may be reading.
        let _ = writeln!(std::io::stderr(), "{:#}", anyhow::Error::new(error));
    }
}

fn try_again<K>(_: Arc<K>, _: &Error, _: Arc<Disks>) -> Action {
    Action::requeue(Duration::from_millis(500))
}

async fn reconcile_claim(claim: Arc<PersistentVolumeClaim>, disks: Arc<Disks>) -> Result<Action, Error> {
    let says = |key| claim.annotations().get(key).map(String::as_str);
    if says("volume.kubernetes.io/storage-provisioner") == Some(PROVISIONER) {
        let volume = claim.spec.as_ref().and_then(|spec| spec.volume_name.as_deref());
        match (volume, says("volume.kubernetes.io/selected-node")) {
            (Some(volume), _) => disks.grow(&claim, volume).await?,
            (None, Some(node)) => disks.provide(&claim, node).await?,
            (None, None) => {}
        }
    }
    Ok(Action::await_change())
}

async fn reconcile_volume(volume: Arc<PersistentVolume>, disks: Arc<Disks>) -> Result<Action, Error> {
    if let Some(folder) = folder_to_delete(&volume).filter(|folder| folder.starts_with(&disks.root)) {
        match tokio::fs::remove_dir_all(folder).await {
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error.into()),
            _ => {}
        }
        if volume.metadata.deletion_timestamp.is_none() {
            disks.volumes.delete(&volume.name_any(), &<_>::default()).await?;
        }
    }
    Ok(Action::await_change())
}

impl Disks {
    /// Makes the volume of a claim whose pod has a node. Kubernetes binds them.
    async fn provide(&self, claim: &PersistentVolumeClaim, node: &str) -> Result<(), Error> {
        let (Some(uid), Some(spec)) = (claim.uid(), &claim.spec) else {
            return Ok(());
        };
        let name = format!("pvc-{uid}");
        if self.volumes.get_opt(&name).await?.is_some() {
            return Ok(());
        }
        let folder = self.root.join(node).join("disks").join(&name);
        tokio::fs::create_dir_all(&folder).await?;
        let here = json!({"key": "kubernetes.io/hostname", "operator": "In", "values": [node]});
        let volume = json!({
            "apiVersion": "v1",
            "kind": "PersistentVolume",
            "metadata": {"name": name, "annotations": {PROVISIONED_BY: PROVISIONER}},
            "spec": {
                "capacity": {"storage": wanted(claim)},
                "accessModes": spec.access_modes,
                "storageClassName": spec.storage_class_name,
                "persistentVolumeReclaimPolicy": "Delete",
                "claimRef": {
                    "apiVersion": "v1", "kind": "PersistentVolumeClaim",
                    "namespace": claim.namespace(), "name": claim.name_any(), "uid": uid,
                },
                "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [here]}]}},
                "local": {"path": folder},
            },
        });
        let ours = PatchParams::apply("orion-disks");
        self.volumes.patch(&name, &ours, &Patch::Apply(volume)).await?;
        Ok(())
    }

    /// Gives a bound claim the size that it asks for, as the resizer of a storage system would. The API
    /// server lets none shrink.
    async fn grow(&self, claim: &PersistentVolumeClaim, volume: &str) -> Result<(), Error> {
        let capacity = claim.status.as_ref().and_then(|status| status.capacity.as_ref());
        if capacity.is_none_or(|capacity| capacity.get("storage") == wanted(claim)) {
            return Ok(());
        }
        let size = |part: &str| Patch::Merge(json!({part: {"capacity": {"storage": wanted(claim)}}}));
        let params = PatchParams::default();
        self.volumes.patch(volume, &params, &size("spec")).await?;
        let namespace = claim.namespace().unwrap_or_default();
        Api::<PersistentVolumeClaim>::namespaced(self.client.clone(), &namespace)
            .patch_status(&claim.name_any(), &params, &size("status"))
            .await?;
        Ok(())
    }
}

fn wanted(claim: &PersistentVolumeClaim) -> Option<&Quantity> {
    let resources = claim.spec.as_ref()?.resources.as_ref()?;
    resources.requests.as_ref()?.get("storage")
}

/// That of a volume of ours which nobody claims any more, where its policy says so.
fn folder_to_delete(volume: &PersistentVolume) -> Option<&Path> {
    let spec = volume.spec.as_ref()?;
    let goes = volume.annotations().get(PROVISIONED_BY)? == PROVISIONER
        && volume.status.as_ref()?.phase.as_deref()? == "Released"
        && spec.persistent_volume_reclaim_policy.as_deref()? == "Delete";
    goes.then_some(Path::new(&spec.local.as_ref()?.path))
}

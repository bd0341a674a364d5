//! Writes statuses and finalizers. A status is written only if it has changed, and as a whole, so that
//! omitted fields are removed.

use super::{Error, Writes};
use crate::names::STATUS_MANAGER;
use kube::api::{Patch, PatchParams};
use kube::{Api, Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use std::fmt::Debug;

/// Writes the status if it has changed, and returns the updated object.
///
/// INVARIANT: the status is never written to a new object with the same name, which would then claim the
/// group or the database. A JSON patch tests the uid, because the API server ignores the uid in a status
/// apply. A version precondition would lose the result of an action whenever another writer changes a label.
/// Tested by `no_write_hits_the_next_object_of_the_name`.
pub(crate) async fn write<K, S>(
    api: &Api<K>,
    writes: &Writes,
    object: &K,
    before: Option<&S>,
    status: &S,
) -> Result<Option<K>, Error>
where
    K: Resource<DynamicType = ()> + Clone + DeserializeOwned + Debug,
    S: Serialize + PartialEq,
{
    if before == Some(status) {
        return Ok(None);
    }
    let patch = Patch::<()>::Json(serde_json::from_value(json!([
        { "op": "test", "path": "/metadata/uid", "value": object.uid() },
        { "op": "add", "path": "/status", "value": status },
    ]))?);
    writes.next()?;
    let parameters = PatchParams {
        field_manager: Some(STATUS_MANAGER.into()),
        ..PatchParams::default()
    };
    let written = api.patch_status(&object.name_any(), &parameters, &patch).await?;
    Ok(Some(written))
}

/// Adds or removes the finalizer, conditional on the observed version. Returns the updated object if it
/// changed.
pub(crate) async fn finalize<K>(
    api: &Api<K>,
    writes: &Writes,
    object: &K,
    on: bool,
) -> Result<Option<K>, Error>
where
    K: Resource<DynamicType = ()> + Clone + DeserializeOwned + Debug,
{
    let finalizers = object.finalizers();
    if finalizers.iter().any(|held| held == crate::names::FINALIZER) == on {
        return Ok(None);
    }
    let mut next: Vec<String> = finalizers
        .iter()
        .filter(|held| *held != crate::names::FINALIZER)
        .cloned()
        .collect();
    if on {
        next.push(crate::names::FINALIZER.to_owned());
    }
    let patch = json!({
        "metadata": { "finalizers": next, "resourceVersion": object.resource_version() }
    });
    writes.next()?;
    let written = api
        .patch(&object.name_any(), &PatchParams::default(), &Patch::Merge(&patch))
        .await?;
    Ok(Some(written))
}

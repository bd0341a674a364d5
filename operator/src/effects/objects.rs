//! Creates, updates and deletes the objects that the operator owns. `sets` updates StatefulSets.
//!
//! Reading every object in every reconcile would overload the API server. [`Objects`] therefore reads and
//! compares an object once per resource version. After that, the version in the watch cache is enough.
//!
//! INVARIANT: an existing object is written only if its controller is the one that the new content names.
//! Tested by `a_foreign_object_is_reported_and_not_written`.

use super::{Error, Shared, Writes};
use crate::cache::{Caches, Content, Identity, ObjectKey, Owned};
use crate::names::{FLEET, MANAGER, owner_id};
use crate::render::TEMPLATE_FIELDS;
use kube::api::{DeleteParams, DynamicObject, Patch, PatchParams, PostParams, Preconditions};
use kube::core::{ApiResource, GroupVersionKind};
use kube::{Api, Client, ResourceExt};
use serde_json::{Map, Value, json};

/// What came of an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ensured {
    /// It is as it is to be.
    Right,
    /// The object has another owner and was not changed.
    Foreign,
}

/// Writes objects.
#[derive(Clone, Copy)]
pub(crate) struct Objects<'a> {
    pub(crate) client: &'a Client,
    pub(crate) writes: &'a Writes,
    pub(crate) caches: &'a Caches,
}

/// `Kind name`, for people.
pub(crate) fn title(object: &Value) -> String {
    format!("{} {}", text(&object["kind"]), name(object))
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub(super) fn name(object: &Value) -> &str {
    text(&object["metadata"]["name"])
}

fn key(object: &Value) -> ObjectKey {
    ObjectKey::new(text(&object["metadata"]["namespace"]), name(object))
}

pub(super) fn owner(object: &Value) -> Option<String> {
    let mut owners = object["metadata"]["ownerReferences"]
        .as_array()
        .into_iter()
        .flatten();
    let controller = owners.find(|owner| owner["controller"] == true);
    let fleet = object["metadata"]["labels"][FLEET].as_str();
    owner_id(controller.and_then(|owner| owner["uid"].as_str()), fleet)
}

fn content(wanted: &Value) -> Content {
    let mut content = Content::default();
    content.copy_from_slice(&blake3::hash(wanted.to_string().as_bytes()).as_bytes()[..16]);
    content
}

/// The same for all contents of one object of one owner.
fn identity(object: &Value) -> Identity {
    (owner(object), title(object))
}

impl<'a> Objects<'a> {
    /// Borrows the client and the caches from [`Shared`].
    pub(crate) fn of(shared: &'a Shared) -> Objects<'a> {
        Objects {
            client: &shared.client,
            writes: &shared.writes,
            caches: &shared.caches,
        }
    }

    pub(super) fn api(&self, object: &Value) -> Api<DynamicObject> {
        let api_version = text(&object["apiVersion"]);
        let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
        let gvk = GroupVersionKind::gvk(group, version, text(&object["kind"]));
        let namespace = text(&object["metadata"]["namespace"]);
        Api::namespaced_with(self.client.clone(), namespace, &ApiResource::from_gvk(&gvk))
    }

    pub(super) async fn get(&self, object: &Value) -> Result<Option<DynamicObject>, Error> {
        Ok(self.api(object).get_opt(name(object)).await?)
    }

    /// Whether the caches show that the object is up to date.
    pub(crate) fn is_right(&self, wanted: &Value) -> bool {
        match self.caches.lookup(text(&wanted["kind"]), &key(wanted)) {
            Owned::There(entry) => entry.owner == owner(wanted) && entry.holds(&content(wanted)),
            Owned::Unwatched => self.caches.was_right(content(wanted)) && !self.was_removed(wanted),
            Owned::Missing => false,
        }
    }

    /// Makes it, or puts it right.
    pub(crate) async fn ensure(&self, wanted: &Value) -> Result<Ensured, Error> {
        if self.is_right(wanted) {
            return Ok(Ensured::Right);
        }
        let found = match self.caches.lookup(text(&wanted["kind"]), &key(wanted)) {
            Owned::There(entry) if entry.owner != owner(wanted) => return Ok(Ensured::Foreign),
            Owned::There(_) | Owned::Unwatched => self.get(wanted).await?,
            Owned::Missing => None,
        };
        if wanted["metadata"]["annotations"].get(TEMPLATE_FIELDS).is_some() {
            self.try_template(found.as_ref(), wanted).await?;
        }
        let found = match found {
            Some(found) => Some(found),
            None => self.create(wanted).await?,
        };
        let Some(found) = found else {
            return Ok(Ensured::Right);
        };
        let seen = serde_json::to_value(&found)?;
        if owner(&seen) != owner(wanted) {
            return Ok(Ensured::Foreign);
        }
        let is_right =
            holds(&seen, wanted) && surplus(&seen, wanted).is_none() && left_behind(&seen, wanted).is_none();
        let written = match is_right {
            true => found,
            false => self.update(&seen, wanted).await?,
        };
        self.note(wanted, &written)?;
        Ok(Ensured::Right)
    }

    /// Tries a Service's template in a dry run. Otherwise a create would drop a misspelled field, and an update
    /// could fail after it has removed the old one. Either could leave a load balancer without its allow list.
    async fn try_template(&self, found: Option<&DynamicObject>, wanted: &Value) -> Result<(), Error> {
        let api = self.api(wanted);
        let Some(found) = found else {
            let parameters = PatchParams::apply(MANAGER).force().dry_run();
            api.patch(name(wanted), &parameters, &Patch::Apply(wanted))
                .await?;
            return Ok(());
        };
        let mut whole = json!({ "spec": wanted["spec"] });
        let removals = left_behind(&serde_json::to_value(found)?, wanted).unwrap_or_default();
        for (field, value) in removals["spec"].as_object().into_iter().flatten() {
            whole["spec"][field] = value.clone();
        }
        let parameters = by_us().dry_run().validation_strict();
        api.patch(name(wanted), &parameters, &Patch::Merge(&whole))
            .await?;
        Ok(())
    }

    /// An apply does not remove fields that a POST or another writer set, so merge patches remove them first.
    async fn update(&self, found: &Value, wanted: &Value) -> Result<DynamicObject, Error> {
        let api = self.api(wanted);
        for patch in [left_behind(found, wanted), surplus(found, wanted)]
            .into_iter()
            .flatten()
        {
            self.writes.next()?;
            api.patch(name(wanted), &by_us(), &Patch::Merge(&patch)).await?;
        }
        self.writes.next()?;
        let parameters = PatchParams::apply(MANAGER).force();
        Ok(api
            .patch(name(wanted), &parameters, &Patch::Apply(wanted))
            .await?)
    }

    /// Creates the object. If it already exists, returns the existing one.
    pub(super) async fn create(&self, wanted: &Value) -> Result<Option<DynamicObject>, Error> {
        let object: DynamicObject = serde_json::from_value(wanted.clone())?;
        let parameters = PostParams {
            field_manager: Some(MANAGER.into()),
            ..PostParams::default()
        };
        self.writes.next()?;
        match self.api(wanted).create(&parameters, &object).await {
            Ok(made) => {
                self.note(wanted, &made)?;
                Ok(None)
            }
            // If the object in the way is gone by now, nothing exists, and the caller has to try again.
            Err(kube::Error::Api(status)) if status.is_already_exists() => match self.get(wanted).await? {
                Some(found) => Ok(Some(found)),
                None => Err(kube::Error::Api(status).into()),
            },
            Err(error) => Err(error.into()),
        }
    }

    /// Replaces a Secret at the version that was read. Returns false, without writing, if it has changed or
    /// was deleted.
    pub(super) async fn replace(&self, wanted: &Value, version: u64) -> Result<bool, Error> {
        let Some(there) = self.caches.secrets.entry(&key(wanted)) else {
            return Ok(false);
        };
        let mut versioned = wanted.clone();
        // By a version alone an apply would make a deleted one again, with its old keys.
        versioned["metadata"]["uid"] = Value::from(there.uid.as_str());
        versioned["metadata"]["resourceVersion"] = Value::from(version.to_string());
        let parameters = PatchParams::apply(MANAGER).force();
        self.writes.next()?;
        let api = self.api(wanted);
        match api
            .patch(name(wanted), &parameters, &Patch::Apply(&versioned))
            .await
        {
            Ok(written) => {
                self.note(wanted, &written)?;
                Ok(true)
            }
            Err(kube::Error::Api(status)) if status.is_conflict() => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    /// Remembers what the server answered.
    pub(super) fn note(&self, wanted: &Value, written: &DynamicObject) -> Result<(), Error> {
        let kind = text(&wanted["kind"]);
        if kind == "StatefulSet" {
            self.caches.wrote_set(serde_json::to_value(written)?)?;
        } else if !self.caches.wrote(kind, &written.metadata, content(wanted)) {
            self.caches.is_right(content(wanted));
            self.caches.removed().remove(&identity(wanted));
        }
        Ok(())
    }

    fn was_removed(&self, object: &Value) -> bool {
        self.caches.removed().contains(&identity(object))
    }

    /// Deletes an object whose kind is not watched and may not be installed. The request is sent once, not in
    /// every reconcile.
    pub(crate) async fn remove_unwatched(&self, object: &Value) -> Result<(), Error> {
        if self.was_removed(object) {
            return Ok(());
        }
        match self.remove(object, &DeleteParams::default()).await {
            Ok(_) => {}
            Err(error) if error.is_not_found() => {}
            // A role without rights on an optional kind must not hold up the group.
            Err(error) if error.refusal().is_some() => {
                tracing::warn!(object = title(object), %error, "not allowed to delete an optional object; leaving it in place if it exists");
            }
            Err(error) => return Err(error),
        }
        self.caches.removed().insert(identity(object));
        Ok(())
    }

    /// Deletes it, if it is ours. Returns whether this call did.
    pub(crate) async fn remove(&self, object: &Value, parameters: &DeleteParams) -> Result<bool, Error> {
        match self.caches.lookup(text(&object["kind"]), &key(object)) {
            Owned::Missing => return Ok(false),
            Owned::There(entry) if entry.is_terminating || entry.owner != owner(object) => {
                return Ok(false);
            }
            Owned::There(_) | Owned::Unwatched => {}
        }
        let Some(found) = self.get(object).await? else {
            return Ok(false);
        };
        let parameters = DeleteParams {
            preconditions: only(&found.uid().unwrap_or_default()).preconditions,
            ..parameters.clone()
        };
        let found = serde_json::to_value(found)?;
        if owner(&found) != owner(object) || found["metadata"]["deletionTimestamp"].is_string() {
            return Ok(false);
        }
        self.writes.next()?;
        match self.api(object).delete(name(object), &parameters).await {
            Err(kube::Error::Api(status)) if status.is_not_found() || status.is_conflict() => Ok(false),
            other => Ok(other.map(|_| true)?),
        }
    }
}

/// Options that delete only the object with this uid.
pub(super) fn only(uid: &str) -> DeleteParams {
    DeleteParams {
        preconditions: Some(Preconditions {
            uid: Some(uid.to_owned()),
            resource_version: None,
        }),
        ..DeleteParams::default()
    }
}

/// For writes that are no applies.
pub(super) fn by_us() -> PatchParams {
    PatchParams {
        field_manager: Some(MANAGER.into()),
        ..PatchParams::default()
    }
}

/// The merge patch (RFC 7396) that puts what is wanted in the place of what was found: what is not wanted any
/// more goes.
pub(super) fn instead(found: &Value, wanted: &Value) -> Value {
    let (Value::Object(found), Value::Object(wanted)) = (found, wanted) else {
        return wanted.clone();
    };
    let mut patch: Map<String, Value> = found.keys().map(|key| (key.clone(), Value::Null)).collect();
    for (key, value) in wanted {
        patch.insert(
            key.clone(),
            instead(found.get(key).unwrap_or(&Value::Null), value),
        );
    }
    Value::Object(patch)
}

/// Whether all that is wanted is there. Lists must be of one length; what the server adds to maps does not
/// count.
pub(super) fn holds(found: &Value, wanted: &Value) -> bool {
    match (found, wanted) {
        (Value::Object(found), Value::Object(wanted)) => {
            wanted.iter().all(|(key, wanted)| match found.get(key) {
                Some(found) => holds(found, wanted),
                None => is_empty(wanted),
            })
        }
        (Value::Array(found), Value::Array(wanted)) => {
            found.len() == wanted.len()
                && found
                    .iter()
                    .zip(wanted)
                    .all(|(found, wanted)| holds(found, wanted))
        }
        (found, wanted) => found == wanted,
    }
}

/// The merge patch that removes the labels, annotations and Secret entries which the operator wrote earlier
/// and no longer wants, and the same fields of a Service's template. Those of other field managers stay.
fn left_behind(found: &Value, wanted: &Value) -> Option<Value> {
    let managers = found["metadata"]["managedFields"].as_array()?;
    let data = (wanted["kind"] == "Secret").then_some("/data");
    let mut patch = Value::Null;
    let fields = found["metadata"]["annotations"][TEMPLATE_FIELDS]
        .as_str()
        .unwrap_or_default();
    for field in fields
        .split_terminator(',')
        .filter(|field| wanted["spec"].get(field).is_none())
    {
        patch["spec"][field] = match field {
            // The API server keeps the earlier policy if an update has none.
            "ipFamilyPolicy" => json!("SingleStack"),
            _ => Value::Null,
        };
    }
    for ours in managers.iter().filter(|entry| entry["manager"] == MANAGER) {
        for map in ["/metadata/labels", "/metadata/annotations"]
            .into_iter()
            .chain(data)
        {
            let has =
                |object: &Value, name: &str| object.pointer(map).is_some_and(|it| it.get(name).is_some());
            let written = ours["fieldsV1"].pointer(&map.replace('/', "/f:"));
            let written = written.and_then(Value::as_object).into_iter().flatten();
            let names = written.filter_map(|(field, _)| field.strip_prefix("f:"));
            for name in names.filter(|name| has(found, name) && !has(wanted, name)) {
                let removals = map
                    .split('/')
                    .skip(1)
                    .fold(&mut patch, |part, key| &mut part[key]);
                removals[name] = Value::Null;
            }
        }
    }
    (!patch.is_null()).then_some(patch)
}

/// The merge patch for those parts of a spec in which more is as wrong as less, if they differ: a selector
/// with another key may choose no pod, and a port with another number would be there twice after an apply.
fn surplus(found: &Value, wanted: &Value) -> Option<Value> {
    let (kind, found, wanted) = (text(&wanted["kind"]), &found["spec"], &wanted["spec"]);
    let spec = match kind {
        "NetworkPolicy" | "PodDisruptionBudget" if found != wanted => instead(found, wanted),
        "Service" if found["selector"] != wanted["selector"] || !holds(&found["ports"], &wanted["ports"]) => {
            // The server keeps the node ports that it gave out.
            let mut spec = wanted.clone();
            for part in ["selector", "ports"] {
                spec[part] = instead(&found[part], &wanted[part]);
            }
            spec
        }
        _ => return None,
    };
    Some(json!({ "spec": spec }))
}

/// The server leaves out what says nothing.
fn is_empty(value: &Value) -> bool {
    match value {
        Value::Object(map) => map.is_empty(),
        Value::Array(list) => list.is_empty(),
        Value::Null | Value::Bool(false) => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn server_defaults_are_no_difference_and_foreign_changes_are() {
        let wanted = json!({"spec": {"a": 1, "list": [{"x": 1}], "none": {}, "off": false}});
        assert!(holds(
            &json!({"spec": {"a": 1, "b": 2, "list": [{"x": 1, "y": 2}]}, "status": {}}),
            &wanted
        ));
        assert!(!holds(&json!({"spec": {"a": 2, "list": [{"x": 1}]}}), &wanted));
        assert!(!holds(
            &json!({"spec": {"a": 1, "list": [{"x": 1}, {"x": 2}]}}),
            &wanted
        ));
        assert!(!holds(&json!({"spec": {"list": [{"x": 1}]}}), &wanted));
    }

    #[test]
    fn annotations_that_are_not_wanted_any_more_go_and_those_of_others_stay() {
        let managed = |manager: &str, names: &[&str]| {
            let fields: Map<String, Value> = names
                .iter()
                .map(|name| (format!("f:{name}"), json!({})))
                .collect();
            json!({"manager": manager, "fieldsV1": {"f:metadata": {"f:annotations": fields}}})
        };
        let found = json!({"metadata": {
            "annotations": {"old": "1", "kept": "1", "theirs": "1"},
            "managedFields": [managed(MANAGER, &["old", "kept", "gone"]), managed("kubectl", &["theirs"])]
        }});
        let wanted = |annotations: Value| json!({"metadata": {"annotations": annotations}});
        let patch = json!({"metadata": {"annotations": {"old": null}}});
        assert_eq!(left_behind(&found, &wanted(json!({"kept": "1"}))), Some(patch));
        let all = wanted(json!({"kept": "1", "old": "1"}));
        assert_eq!(left_behind(&found, &all), None);
    }

    #[test]
    fn unwanted_fields_are_removed() {
        let found =
            json!({"maxUnavailable": 1, "selector": {"a": "1", "b": "2"}, "list": [1, 2], "same": {"x": 1}});
        let wanted = json!({"minAvailable": 2, "selector": {"a": "1"}, "list": [1], "same": {"x": 1}});
        let patch = json!({
            "maxUnavailable": null, "minAvailable": 2,
            "selector": {"a": "1", "b": null}, "list": [1], "same": {"x": 1}
        });
        assert_eq!(instead(&found, &wanted), patch);
        assert_eq!(instead(&Value::Null, &wanted), wanted);
    }
}

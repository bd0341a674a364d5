//! Objects in the JSON form of Kubernetes: the fields that a [`Manifest`] sets, and the metadata that the
//! server maintains beside them.

use orion_api::DatabaseName;
use orion_crds::admission::Kind;
use orion_plan::{FINALIZER, now};
use serde_json::{Map, Value, json};
use uuid::Uuid;

/// The only namespace without Kubernetes.
const NAMESPACE: &str = "default";

/// The fields of every object, and those of its `metadata` (Kubernetes' ObjectMeta).
const FIELDS: [&str; 4] = ["apiVersion", "kind", "metadata", "status"];
const METADATA: [&str; 15] = [
    "annotations",
    "creationTimestamp",
    "deletionGracePeriodSeconds",
    "deletionTimestamp",
    "finalizers",
    "generateName",
    "generation",
    "labels",
    "managedFields",
    "name",
    "namespace",
    "ownerReferences",
    "resourceVersion",
    "selfLink",
    "uid",
];

/// The fields of an object that a user sets.
#[derive(Clone, Debug)]
pub(super) struct Manifest {
    name: String,
    labels: Value,
    annotations: Value,
    /// The manifest without its metadata and status.
    content: Value,
}

impl Manifest {
    /// Reads a manifest. Fields that an API server adds (`uid`, `status`, …) are ignored, so that its output
    /// can be applied here.
    pub(super) fn read(mut manifest: Value, kind: &Kind, name: &str) -> Result<Manifest, String> {
        check_is_for_here(&manifest, kind)?;
        let metadata = &manifest["metadata"];
        let fields: Vec<&str> = kind.content_fields().chain(FIELDS).collect();
        for (path, fields, known) in [
            ("", &manifest, &fields[..]),
            ("metadata.", metadata, &METADATA[..]),
        ] {
            let mut fields = fields.as_object().into_iter().flat_map(Map::keys);
            if let Some(unknown) = fields.find(|field| !known.contains(&field.as_str())) {
                return Err(format!("unknown field \"{path}{unknown}\""));
            }
        }
        if metadata["name"] != name {
            return Err(format!("metadata.name must be {name:?}, as in the path"));
        }
        let (labels, annotations) = (metadata["labels"].clone(), metadata["annotations"].clone());
        for (field, texts) in [("labels", &labels), ("annotations", &annotations)] {
            let are_texts = match texts {
                Value::Null => true,
                Value::Object(texts) => texts.values().all(Value::is_string),
                _ => false,
            };
            if !are_texts {
                return Err(format!("metadata.{field} must be a map of strings"));
            }
        }
        let mut content = json!({"apiVersion": kind.api_version, "kind": kind.name});
        for field in kind.content_fields() {
            content[field] = manifest[field].take();
        }
        for field in [
            "groupRef",
            "fleet",
            "target",
            "source/branchOf",
            "source/template",
        ] {
            if let Some(group) = content
                .pointer_mut(&format!("/spec/{field}"))
                .and_then(Value::as_object_mut)
            {
                let namespace = group.remove("namespace").unwrap_or_default();
                check_namespace(&format!("spec.{}.namespace", field.replace('/', ".")), &namespace)?;
            }
        }
        Ok(Manifest {
            name: name.to_owned(),
            labels,
            annotations,
            content,
        })
    }

    /// Name of the group that it is about.
    pub(super) fn group(&self) -> &str {
        let of_database = self.content["spec"]["groupRef"]["name"].as_str();
        let of_move = self.content["spec"]["unmanaged"]["group"].as_str();
        self.promoting_group()
            .or(of_database)
            .or(of_move)
            .unwrap_or(&self.name)
    }

    /// The name and the region of a Database that leaves the choice of its group to a fleet.
    pub(super) fn for_placer(&self) -> Option<(DatabaseName, Option<&str>)> {
        let spec = &self.content["spec"];
        let name = spec["name"].as_str().unwrap_or(&self.name).parse().ok()?;
        (self.content["kind"] == "Database" && spec["fleet"].is_object())
            .then(|| (name, spec["fleet"]["region"].as_str()))
    }

    /// The name in `spec.fleet`.
    pub(super) fn fleet(&self) -> &str {
        self.content["spec"]["fleet"]["name"].as_str().unwrap_or_default()
    }

    /// The target of a PlacementMove of type Promote, whose source may be gone.
    fn promoting_group(&self) -> Option<&str> {
        self.content["spec"]["target"]["name"]
            .as_str()
            .filter(|_| self.content["spec"]["type"] == "Promote")
    }

    /// The name of the Database object in whose group a PlacementMove is stored.
    pub(super) fn moved_database(&self) -> Option<&str> {
        self.content["spec"]["databaseRef"]["name"]
            .as_str()
            .filter(|_| self.promoting_group().is_none())
    }

    /// Builds the object, keeping the metadata and status of its previous version.
    pub(super) fn object(self, before: Option<&Value>) -> Value {
        let mut metadata = Map::new();
        match before {
            Some(before) => metadata.clone_from(before["metadata"].as_object().unwrap_or(&Map::new())),
            None => {
                metadata.insert("name".into(), self.name.into());
                metadata.insert("uid".into(), Uuid::new_v4().to_string().into());
                metadata.insert("creationTimestamp".into(), now().into());
                metadata.insert("generation".into(), 1.into());
            }
        }
        for (field, texts) in [("labels", self.labels), ("annotations", self.annotations)] {
            match texts.as_object().is_none_or(Map::is_empty) {
                true => drop(metadata.remove(field)),
                false => drop(metadata.insert(field.into(), texts)),
            }
        }
        let mut object = self.content;
        object["metadata"] = metadata.into();
        if let Some(status) = before.and_then(|before| before.get("status")) {
            object["status"] = status.clone();
        }
        object
    }
}

/// Rejects a manifest of another API or kind, or one that names a Kubernetes namespace.
pub fn check_is_for_here(manifest: &Value, kind: &Kind) -> Result<(), String> {
    let said = |field: &str| manifest[field].as_str().unwrap_or_default();
    let (version, of_kind) = (said("apiVersion"), said("kind"));
    if version != kind.api_version || of_kind != kind.name {
        return Err(format!(
            "the manifest must have apiVersion {:?} and kind {:?}, not {version:?} and \
             {of_kind:?}",
            kind.api_version, kind.name
        ));
    }
    check_namespace("metadata.namespace", &manifest["metadata"]["namespace"])
}

/// Accepts only the default namespace, or none.
fn check_namespace(path: &str, value: &Value) -> Result<(), String> {
    match value {
        Value::Null => Ok(()),
        Value::String(name) if name == NAMESPACE => Ok(()),
        other => Err(format!(
            "{path}: there are no namespaces without Kubernetes; remove {other}"
        )),
    }
}

/// Increments the generation if the spec has changed.
pub(super) fn numbered(mut object: Value, before: Option<&Value>) -> Value {
    if let Some(before) = before
        && before["spec"] != object["spec"]
    {
        let generation = before["metadata"]["generation"].as_i64().unwrap_or_default();
        object["metadata"]["generation"] = (generation + 1).into();
    }
    object
}

/// Marks the object for deletion.
pub(super) fn deleting(mut object: Value) -> Value {
    object["metadata"]["deletionTimestamp"] = now().into();
    object
}

pub(super) fn is_deleting(object: &Value) -> bool {
    object["metadata"]["deletionTimestamp"].is_string()
}

/// The object's finalizers, which must be removed before it is deleted.
pub(super) fn finalizers(object: &Value) -> Vec<String> {
    let finalizers = object["metadata"]["finalizers"].as_array().into_iter().flatten();
    finalizers.filter_map(Value::as_str).map(str::to_owned).collect()
}

/// Adds Orion's finalizer, which the reconciler removes after it has handled the deletion.
pub(super) fn with_finalizer(object: Value) -> Value {
    let mut wanted = finalizers(&object);
    if wanted.iter().any(|finalizer| finalizer == FINALIZER) {
        return object;
    }
    wanted.push(FINALIZER.to_owned());
    with_finalizers(object, &wanted)
}

/// Whether an object that is being deleted may change like this. In the spec only `deletionPolicy` may
/// differ.
pub(super) fn may_change_at_the_end(before: &Value, after: &Value) -> bool {
    let without_policy = |object: &Value| {
        let mut spec = object["spec"].clone();
        if let Some(spec) = spec.as_object_mut() {
            spec.remove("deletionPolicy");
        }
        spec
    };
    without_policy(before) == without_policy(after)
}

/// Replaces the object's finalizers.
fn with_finalizers(mut object: Value, finalizers: &[String]) -> Value {
    if let Some(metadata) = object["metadata"].as_object_mut() {
        match finalizers.is_empty() {
            true => drop(metadata.remove("finalizers")),
            false => drop(metadata.insert("finalizers".into(), finalizers.into())),
        }
    }
    object
}

/// Removes Orion's finalizer. Returns None if nothing keeps a deleted object any more.
pub(super) fn without_finalizer(object: Value) -> Option<Value> {
    let mut wanted = finalizers(&object);
    wanted.retain(|finalizer| finalizer != FINALIZER);
    let is_over = wanted.is_empty() && is_deleting(&object);
    (!is_over).then(|| with_finalizers(object, &wanted))
}

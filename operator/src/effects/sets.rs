//! Creates a member's StatefulSet by POST, and later updates it as a whole.
//!
//! An update must remove what the spec no longer names from the template and from our annotations, and must
//! undo changes by other writers. Server-side apply cannot do that, because it does not remove fields that a
//! POST wrote. A merge patch is used instead.
//!
//! Contents are not compared, because each Kubernetes release fills in different defaults. The template hash
//! shows whether the template is the desired one. `metadata.generation`, which the API server increments on
//! each change of the spec, shows whether another writer changed it ([`names::GENERATION`]). An upgrade of
//! Kubernetes or of the operator therefore causes no writes.

use super::Error;
use super::carry_out::Outcome;
use super::objects::{Objects, by_us, holds, instead, name, owner};
use crate::names;
use kube::api::{DynamicObject, Patch};
use serde_json::{Map, Value, json};

/// The immutable fields. Claim templates keep their original values, whatever the spec says now.
const FIXED: [&str; 4] = [
    "podManagementPolicy",
    "selector",
    "serviceName",
    "volumeClaimTemplates",
];

impl Objects<'_> {
    /// Creates or updates a StatefulSet.
    ///
    /// CRASH: between the two writes the annotation has the wrong generation, so the next reconcile writes
    /// again.
    pub(super) async fn put_set(&self, wanted: &Value) -> Result<Outcome, Error> {
        let found = match self.get(wanted).await? {
            Some(found) => Some(found),
            None => self.create(&with_generation(wanted, 1)).await?,
        };
        let Some(found) = found else {
            return Ok(Outcome::Done);
        };
        let found = serde_json::to_value(&found)?;
        if owner(&found) != owner(wanted) {
            return Ok(Outcome::Nothing);
        }
        let (patch, expected) = change(&found, wanted);
        let Some(mut written) = self.merge(wanted, &patch).await? else {
            return Ok(Outcome::Nothing);
        };
        // What is another text may be the same to the server: `1024Mi` is `1Gi`.
        let generation = written.metadata.generation.unwrap_or_default();
        if generation != expected {
            let annotations = json!({ (names::GENERATION): generation.to_string() });
            let patch = json!({ "metadata": { "annotations": annotations } });
            match self.merge(wanted, &patch).await? {
                Some(marked) => written = marked,
                None => return Ok(Outcome::Nothing),
            }
        }
        self.note(wanted, &written)?;
        Ok(Outcome::Done)
    }

    /// None if the object was deleted or has changed. The next reconcile sees the new state.
    async fn merge(&self, wanted: &Value, patch: &Value) -> Result<Option<DynamicObject>, Error> {
        self.writes.next()?;
        let api = self.api(wanted);
        match api.patch(name(wanted), &by_us(), &Patch::Merge(patch)).await {
            Err(kube::Error::Api(status)) if status.is_conflict() || status.is_not_found() => Ok(None),
            other => Ok(Some(other?)),
        }
    }
}

fn with_generation(wanted: &Value, generation: i64) -> Value {
    let mut object = wanted.clone();
    object["metadata"]["annotations"][names::GENERATION] = json!(generation.to_string());
    object
}

/// The patch that turns the found version into the desired object, and the generation that should result.
fn change(found: &Value, wanted: &Value) -> (Value, i64) {
    let (before, after) = (changeable(&found["spec"]), changeable(&wanted["spec"]));
    let generation = found["metadata"]["generation"].as_i64().unwrap_or_default();
    let expected = generation + i64::from(!holds(&before, &after));
    let metadata = &with_generation(wanted, expected)["metadata"];
    let patch = json!({
        "metadata": {
            "resourceVersion": found["metadata"]["resourceVersion"],
            "labels": metadata["labels"],
            "annotations": instead(&ours(&found["metadata"]["annotations"]), &metadata["annotations"])
        },
        "spec": instead(&before, &after)
    });
    (patch, expected)
}

fn changeable(spec: &Value) -> Value {
    only(spec, |field| !FIXED.contains(&field))
}

fn ours(annotations: &Value) -> Value {
    only(annotations, |name| name.starts_with(names::PREFIX))
}

fn only(object: &Value, is_wanted: impl Fn(&str) -> bool) -> Value {
    let fields = object.as_object().into_iter().flatten();
    let wanted = fields.filter(|(name, _)| is_wanted(name));
    let wanted: Map<String, Value> = wanted
        .map(|(name, value)| (name.clone(), value.clone()))
        .collect();
    Value::Object(wanted)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wanted() -> Value {
        json!({
            "metadata": { "name": "g-a-0", "labels": { "x": "y" }, "annotations": { (names::TEMPLATE): "1" } },
            "spec": {
                "replicas": 1, "serviceName": "g-peers", "volumeClaimTemplates": [{ "size": "2Gi" }],
                "template": { "metadata": { "annotations": { (names::TEMPLATE): "1" } }, "spec": { "containers": [] } }
            }
        })
    }

    /// As the server has it, with its defaults.
    fn found() -> Value {
        let mut found = wanted();
        found["metadata"]["resourceVersion"] = json!("7");
        found["metadata"]["generation"] = json!(4);
        found["spec"]["volumeClaimTemplates"] = json!([{ "size": "1Gi" }]);
        found["spec"]["revisionHistoryLimit"] = json!(10);
        found
    }

    #[test]
    fn fields_removed_from_the_spec_go_and_foreign_annotations_stay() {
        let mut found = found();
        found["metadata"]["annotations"] = json!({ (names::LEAVING): "true", "somebody.else/note": "1" });
        found["spec"]["template"]["spec"]["nodeSelector"] = json!({ "disk": "nvme" });
        let (patch, _) = change(&found, &wanted());
        let annotations = &patch["metadata"]["annotations"];
        assert_eq!(annotations.get(names::LEAVING), Some(&Value::Null));
        assert_eq!(annotations.get("somebody.else/note"), None);
        let spec = &patch["spec"]["template"]["spec"];
        assert_eq!(spec.get("nodeSelector"), Some(&Value::Null));
        assert_eq!(patch["metadata"]["resourceVersion"], "7", "of this very version");
    }

    #[test]
    fn claim_templates_are_left_as_they_were_made() {
        let (patch, _) = change(&found(), &wanted());
        for field in FIXED {
            assert_eq!(patch["spec"].get(field), None, "{field}");
        }
    }

    #[test]
    fn the_next_generation_is_known_before_it_is_written() {
        let mut wanted = wanted();
        wanted["metadata"]["annotations"][names::LEAVING] = json!("true");
        let (patch, expected) = change(&found(), &wanted);
        assert_eq!(expected, 4, "annotations are not in the spec");
        assert_eq!(patch["metadata"]["annotations"][names::GENERATION], "4");
        wanted["spec"]["replicas"] = json!(0);
        assert_eq!(change(&found(), &wanted).1, 5);
    }
}

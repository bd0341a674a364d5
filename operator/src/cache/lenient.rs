//! Tolerates objects that the API server accepts but the operator cannot parse, such as one that is nested
//! deeper than serde_json allows.
//!
//! [`Lenient`] wraps each watched object, and keeps only the metadata if parsing fails. kube's
//! `DeserializeGuard` does not help, because it first builds a value tree and fails at that step.
//!
//! INVARIANT: an unparsable object is skipped, and all others are seen. Otherwise it would fail its list on
//! every attempt, which would stop the operator for all namespaces. Tested by
//! `an_object_that_cannot_be_read_holds_up_no_other`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::Resource;
use kube::runtime::watcher::Event;
use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use std::borrow::Cow;

/// An object; or of one that cannot be read, what a watch needs to go on.
#[derive(Clone, Debug)]
pub(super) struct Lenient<K>(Result<K, Box<ObjectMeta>>);

#[derive(Deserialize)]
struct Named {
    metadata: Names,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Names {
    name: Option<String>,
    namespace: Option<String>,
    uid: Option<String>,
    resource_version: Option<String>,
}

/// The object that is gone by this event, if it cannot be read: a copy from the time when it could may be
/// kept.
pub(super) fn gone<K>(event: &Event<Lenient<K>>) -> Option<&ObjectMeta> {
    match event {
        Event::Delete(Lenient(Err(names))) => Some(names),
        _ => None,
    }
}

/// None if it is of an object that cannot be read.
pub(super) fn event<K>(event: Event<Lenient<K>>) -> Option<Event<K>> {
    match event {
        Event::Apply(object) => object.0.ok().map(Event::Apply),
        Event::InitApply(object) => object.0.ok().map(Event::InitApply),
        Event::Delete(object) => object.0.ok().map(Event::Delete),
        Event::Init => Some(Event::Init),
        Event::InitDone => Some(Event::InitDone),
    }
}

impl<'de, K: Resource<DynamicType = ()> + DeserializeOwned> Deserialize<'de> for Lenient<K> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Lenient<K>, D::Error> {
        let text = Box::<RawValue>::deserialize(deserializer)?;
        let error = match serde_json::from_str(text.get()) {
            Ok(object) => return Ok(Lenient(Ok(object))),
            Err(error) => error,
        };
        let Named { metadata } = serde_json::from_str(text.get()).map_err(D::Error::custom)?;
        let Names {
            name,
            namespace,
            uid,
            resource_version,
        } = metadata;
        tracing::warn!(%error, kind = %K::kind(&()), namespace, name, "ignoring an object that cannot be parsed");
        Ok(Lenient(Err(Box::new(ObjectMeta {
            name,
            namespace,
            uid,
            resource_version,
            ..ObjectMeta::default()
        }))))
    }
}

impl<K: Resource<DynamicType = ()>> Resource for Lenient<K> {
    type DynamicType = ();
    type Scope = K::Scope;

    fn kind(of: &()) -> Cow<'_, str> {
        K::kind(of)
    }

    fn group(of: &()) -> Cow<'_, str> {
        K::group(of)
    }

    fn version(of: &()) -> Cow<'_, str> {
        K::version(of)
    }

    fn plural(of: &()) -> Cow<'_, str> {
        K::plural(of)
    }

    fn metadata_api() -> bool {
        K::metadata_api()
    }

    fn meta(&self) -> &ObjectMeta {
        self.0.as_ref().map_or_else(|names| &**names, K::meta)
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        self.0.as_mut().map_or_else(|names| &mut **names, K::meta_mut)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use orion_crds::Database;

    #[test]
    fn the_deletion_of_an_unreadable_object_is_reported_by_its_identity() {
        let text = r#"{"metadata": {"name": "app", "uid": "one"}, "spec": 7}"#;
        let object: Lenient<Database> = serde_json::from_str(text).expect("its names are read");
        assert_eq!(gone(&Event::Apply(object.clone())), None);
        let end = Event::Delete(object);
        assert_eq!(gone(&end).and_then(|names| names.uid.as_deref()), Some("one"));
    }
}

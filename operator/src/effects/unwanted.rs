//! Deletes the Secrets and Services that a Database's spec no longer names.
//!
//! Removing a token from the spec deletes its Secret. A copy of the token stays valid until the key is
//! rotated (`orion-db.dev/rotate-token`).

use super::Error;
use super::database::Reconciler;
use super::objects::Objects;
use crate::cache::Store;
use crate::plan::{keys_secret_name, main_secret_name};
use crate::render::{database_object, service_name};
use kube::ResourceExt;
use kube::api::DeleteParams;
use serde_json::Value;

impl Reconciler<'_> {
    /// INVARIANT: an object is listed only if it has this Database's label, and this Database as its
    /// controller. Tested by `only_objects_that_a_database_no_longer_names_are_deleted`.
    pub(super) fn unwanted(&self) -> Vec<Value> {
        let database = self.database;
        let (own, namespace) = (database.name_any(), database.namespace().unwrap_or_default());
        let ours = |store: &Store<()>| {
            let owned = database.metadata.uid.iter().flat_map(|uid| store.owned_by(uid));
            let ours = owned.filter(|(key, entry)| {
                key.namespace == namespace && entry.database.as_ref() == Some(&own) && !entry.is_terminating
            });
            Vec::from_iter(ours.map(|(key, _)| key))
        };
        let mut named = vec![main_secret_name(database), keys_secret_name(database)];
        named.extend(database.spec.tokens.iter().map(|token| token.secret_name.clone()));
        let caches = &self.shared.caches;
        let mut secrets = ours(&caches.secrets);
        secrets.retain(|key| !named.contains(&key.name));
        let mut services = ours(&caches.services);
        services.retain(|key| Some(key.name.as_str()) != service_name(database));
        services.retain(|key| {
            self.readers
                .iter()
                .all(|reader| reader.service.as_ref() != Some(&key.name))
        });
        let secrets = secrets.iter().map(|key| ("Secret", &key.name));
        let services = services.iter().map(|key| ("Service", &key.name));
        let unwanted = secrets.chain(services);
        unwanted
            .map(|(kind, name)| database_object(database, kind, name))
            .collect()
    }

    pub(super) async fn remove_unwanted(&self) -> Result<(), Error> {
        let writer = Objects::of(self.shared);
        for object in self.unwanted() {
            writer.remove(&object, &DeleteParams::default()).await?;
        }
        Ok(())
    }
}

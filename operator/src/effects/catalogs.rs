//! Caches each group's list of databases.
//!
//! One request per Database would be too expensive for a large group. The group's reconcile fetches the list
//! once, and the reconciles of its Databases read that [`Catalog`].

use super::nodes::LIST_BYTES_MAX;
use crate::cache::ObjectKey;
use orion_api::admin::Database as DatabaseInfo;
use orion_api::client::{Client, Error};
use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// Ready groups are reconciled more often than this, so an older list means that the group does not answer.
const AGE_MAX: Duration = Duration::from_secs(60);

/// For so long after a list has failed, Databases ask for themselves alone.
const FAILED_FOR: Duration = Duration::from_secs(5);

/// The databases of one group by their names.
#[derive(Debug)]
pub(super) struct Catalog {
    listed: Instant,
    databases: Mutex<HashMap<String, Arc<DatabaseInfo>>>,
}

impl Catalog {
    async fn list(client: &Client, group: &str) -> Result<Catalog, Error> {
        let listed = Instant::now();
        let all = client.clone().taking(LIST_BYTES_MAX).all_databases(false).await?;
        let of_group = all.into_iter().filter(|actual| actual.group.as_str() == group);
        let by_name = of_group.map(|actual| (actual.name.to_string(), Arc::new(actual)));
        Ok(Catalog {
            listed,
            databases: Mutex::new(by_name.collect()),
        })
    }

    /// One of them.
    pub(super) fn get(&self, name: &str) -> Option<Arc<DatabaseInfo>> {
        let databases = self.databases.lock().unwrap_or_else(PoisonError::into_inner);
        databases.get(name).cloned()
    }

    /// All of them.
    pub(super) fn all(&self) -> Vec<Arc<DatabaseInfo>> {
        let databases = self.databases.lock().unwrap_or_else(PoisonError::into_inner);
        databases.values().cloned().collect()
    }

    /// One that the group answered with since.
    pub(super) fn note(&self, actual: &DatabaseInfo) {
        let mut databases = self.databases.lock().unwrap_or_else(PoisonError::into_inner);
        databases.insert(actual.name.to_string(), Arc::new(actual.clone()));
    }

    /// One that is not what the list says any more.
    pub(super) fn forget(&self, name: &str) {
        let mut databases = self.databases.lock().unwrap_or_else(PoisonError::into_inner);
        databases.remove(name);
    }
}

#[derive(Default)]
struct Listed {
    catalog: Option<Arc<Catalog>>,
    /// When one was last asked for in vain.
    failed: Option<Instant>,
}

impl Listed {
    async fn reload(&mut self, client: &Client, group: &str) -> Result<Arc<Catalog>, Error> {
        let listed = Catalog::list(client, group).await;
        self.failed = listed.is_err().then(Instant::now);
        Ok(Arc::clone(self.catalog.insert(Arc::new(listed?))))
    }
}

type Slot = Arc<tokio::sync::Mutex<Listed>>;

/// Of all groups.
#[derive(Default)]
pub(super) struct Catalogs {
    slots: Mutex<HashMap<ObjectKey, Slot>>,
}

impl Catalogs {
    fn slot(&self, group: &ObjectKey) -> Slot {
        let mut slots = self.slots.lock().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(slots.entry(group.clone()).or_default())
    }

    /// Fetches the list. Also returns the previous one.
    pub(super) async fn refresh(
        &self,
        group: &ObjectKey,
        client: &Client,
    ) -> Result<(Arc<Catalog>, Option<Arc<Catalog>>), Error> {
        let slot = self.slot(group);
        let mut slot = slot.lock().await;
        let before = slot.catalog.clone();
        Ok((slot.reload(client, &group.name).await?, before))
    }

    /// The cached list if it is recent. Otherwise one of the callers fetches it.
    ///
    /// INVARIANT: callers that wait for a list fail together with it, instead of each timing out in turn.
    /// Tested by `a_failed_list_is_not_repeated_by_the_next_caller`.
    pub(super) async fn get(&self, group: &ObjectKey, client: &Client) -> Option<Arc<Catalog>> {
        let slot = self.slot(group);
        let mut slot = slot.lock().await;
        if let Some(catalog) = slot
            .catalog
            .as_ref()
            .filter(|catalog| catalog.listed.elapsed() < AGE_MAX)
        {
            return Some(Arc::clone(catalog));
        }
        if slot.failed.is_some_and(|failed| failed.elapsed() < FAILED_FOR) {
            return None;
        }
        slot.reload(client, &group.name).await.ok()
    }

    /// Removes one database from the last list, so that its next reconcile asks the group.
    pub(super) async fn forget_database(&self, group: &ObjectKey, name: &str) {
        let slot = {
            let slots = self.slots.lock().unwrap_or_else(PoisonError::into_inner);
            slots.get(group).cloned()
        };
        if let Some(slot) = slot
            && let Some(catalog) = &slot.lock().await.catalog
        {
            catalog.forget(name);
        }
    }

    /// Of a group that is gone.
    pub(super) fn forget(&self, group: &ObjectKey) {
        let mut slots = self.slots.lock().unwrap_or_else(PoisonError::into_inner);
        slots.remove(group);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_failed_list_is_not_repeated_by_the_next_caller() {
        let hangs_up = tokio::net::TcpListener::bind("127.0.0.1:0")
            .await
            .expect("a port");
        let url = format!("http://{}", hangs_up.local_addr().expect("its address"));
        let client = Client::new(&url, None).expect("a client");
        let (catalogs, group) = (Catalogs::default(), ObjectKey::new("default", "main"));
        let mut calls = 0;
        let counts = async {
            while hangs_up.accept().await.is_ok() {
                calls += 1;
            }
        };
        let all = futures::future::join_all((0..16).map(|_| catalogs.get(&group, &client)));
        tokio::select! {
            all = all => assert!(all.iter().all(Option::is_none)),
            () = counts => panic!("it listens no more"),
        }
        assert_eq!(calls, 1);
    }
}

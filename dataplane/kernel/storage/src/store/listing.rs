//! A [`Listing`] reads a list of objects page by page.
//!
//! INVARIANT: the store's timeout applies to each page, not to the whole list. A busy week of the archive has
//! 100,000 objects, and objects that cannot be listed can be neither recovered nor deleted. Tested by
//! `a_long_list_takes_its_time`.

use super::{Error, Kind, Store};
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStoreExt};
use std::time::Duration;

/// The number of objects in one S3 response.
const PAGE: usize = 1000;

/// LIMIT: the pages of one list, which a broken store might never end.
const PAGES_MAX: usize = 2000;

/// How long the object store has to say why a list failed.
const EXPLANATION: Duration = Duration::from_secs(2);

type Objects = BoxStream<'static, object_store::Result<ObjectMeta>>;

pub(super) struct Listing<'a> {
    store: &'a Store,
    prefix: &'a Path,
    /// None after the last page.
    objects: Option<Objects>,
    pages: usize,
}

impl<'a> Listing<'a> {
    /// Of the `objects` that `store` has below `prefix`.
    pub(super) fn new(store: &'a Store, prefix: &'a Path, objects: Objects) -> Listing<'a> {
        Listing {
            store,
            prefix,
            objects: Some(objects),
            pages: 0,
        }
    }

    pub(super) fn is_over(&self) -> bool {
        self.objects.is_none()
    }

    pub(super) async fn next_page(&mut self) -> Result<Option<Vec<ObjectMeta>>, Error> {
        let Some(mut objects) = self.objects.take() else {
            return Ok(None);
        };
        self.pages += 1;
        if self.pages > PAGES_MAX {
            return Err(self.unsupported(format!("a list of more than {} objects", PAGES_MAX * PAGE)));
        }
        let page = objects.by_ref().take(PAGE).try_collect();
        let page: Vec<ObjectMeta> = match self.store.bounded(self.prefix, page).await {
            Ok(page) => page,
            Err(failure) => return Err(explained(self.store, self.prefix, failure).await),
        };
        // INVARIANT: a list with an object outside its prefix is rejected. It may be incomplete, and that
        // object must not be deleted. Tested by `a_list_with_an_object_outside_its_prefix_is_refused`.
        if let Some(other) = page
            .iter()
            .find(|meta| !meta.location.prefix_matches(self.prefix))
        {
            return Err(self.unsupported(format!(
                "a list that contains {}, which is outside its prefix",
                other.location
            )));
        }
        self.objects = (page.len() == PAGE).then_some(objects);
        Ok(Some(page))
    }

    fn unsupported(&self, what: String) -> Error {
        Error::new(
            self.prefix,
            object_store::Error::NotSupported { source: what.into() },
        )
    }
}

/// The clients report a denied list as a generic failure, but a denied read by type. So after a failed list,
/// this reads one object, which need not exist, to detect denied access.
async fn explained(store: &Store, prefix: &Path, failure: Error) -> Error {
    if failure.kind() != Kind::Unavailable {
        return failure;
    }
    match tokio::time::timeout(EXPLANATION, store.objects.get(&prefix.clone().join("any"))).await {
        Ok(Err(error)) if Kind::of(&error) == Kind::Denied => failure.of_kind(Kind::Denied),
        _ => failure,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use object_store::memory::InMemory;
    use object_store::throttle::{ThrottleConfig, ThrottledStore};
    use std::sync::Arc;

    /// Three pages below `a`, each of which takes two thirds of the store's time.
    async fn slow() -> Store {
        let slow = ThrottleConfig {
            wait_list_per_entry: Store::memory().timeout() * 2 / 3 / PAGE as u32,
            ..ThrottleConfig::default()
        };
        let store = Store::wrap(Arc::new(ThrottledStore::new(InMemory::new(), slow)));
        for number in 0..3 * PAGE {
            let path = Path::from(format!("a/{number:04}"));
            store.objects.put(&path, "x".into()).await.expect("put");
        }
        store
    }

    #[tokio::test(start_paused = true)]
    async fn a_long_list_takes_its_time() {
        let (store, prefix) = (slow().await, Path::from("a"));
        assert_eq!(store.list(&prefix).await.expect("listed").len(), 3 * PAGE);
        let after = store
            .list_after(&prefix, Some(&"a/0009".into()), |_, size| Some(size))
            .await;
        assert_eq!(after.expect("listed").len(), 3 * PAGE - 10);
    }

    #[tokio::test]
    async fn a_list_with_an_object_outside_its_prefix_is_refused() {
        let (store, prefix) = (Store::memory(), Path::from("a"));
        for path in ["a/1", "ab/1"] {
            store.objects.put(&path.into(), "x".into()).await.expect("put");
        }
        let mut of_all = Listing::new(&store, &prefix, store.objects.list(None));
        assert_eq!(
            of_all.next_page().await.expect_err("foreign").kind(),
            Kind::Unsupported
        );
    }

    #[tokio::test(start_paused = true)]
    async fn an_interrupted_deletion_has_deleted_the_objects_it_listed() {
        let (store, prefix, stays) = (slow().await, Path::from("a"), Path::from("a/0007"));
        let delete = || store.delete_below(&prefix, |path| *path != stays);
        assert!(tokio::time::timeout(store.timeout(), delete()).await.is_err());
        assert_eq!(delete().await.expect("deleted"), 2 * PAGE);
        assert_eq!(store.list(&prefix).await.expect("listed"), [stays]);
    }
}

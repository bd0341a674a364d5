//! The evidence on which parts of a base are deleted. A listing may lack any object, so it only finds
//! candidates. Whether something is still in use is read from objects by name.
//!
//! - The newest manifest is [completed] by name. Manifests have consecutive numbers above the boundary, up to
//!   which a collection has deleted them. The same holds for compaction states.
//! - The bases that branches use are [recorded](super::shared) before they are cloned.
//! - A listing that lacks an object which can be read by name [fails](Bases::expect_listed) the deletion. The
//!   log or a marker has recorded the intent, so the deletion is repeated later.
//!
//! INVARIANT: no listing that lacks objects makes Orion delete a table or a key that is in use. Tested by
//! `no_incomplete_listing_costs_a_branch_its_tables_or_its_key` and
//! `no_incomplete_listing_costs_a_live_database_anything`.

use super::{Bases, Error};
use crate::owner::Chains;
use crate::store::Corruption;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryFutureExt, TryStreamExt};
use object_store::path::Path;
use object_store::{GetResult, ObjectMeta, ObjectStore, ObjectStoreExt};
use orion_api::{DatabaseId, Epoch};
use orion_core::injected_bug::{self, InjectedBug};
use std::collections::BTreeSet;
use std::sync::Arc;

type Listing = BoxStream<'static, object_store::Result<ObjectMeta>>;

impl Bases {
    pub(super) fn chains(&self) -> Chains {
        Chains::new(self.store().clone())
    }

    /// The bases of a database that are listed, and all that another database may use.
    pub(super) async fn known_bases(&self, database: DatabaseId) -> Result<BTreeSet<Epoch>, Error> {
        let shared = self.shared(database).await?;
        let (listed, objects) = self.list_folder(database).await?;
        // An earlier release has recorded no bases, so the listing must at least show its record.
        let record = Bases::shared_path(database);
        if shared.is_some() && !objects.contains(&record) {
            self.expect_listed(record).await?;
        }
        Ok(shared.into_iter().flatten().chain(listed).collect())
    }

    /// Fails if an object that a listing has lacked exists.
    pub(super) async fn expect_listed(&self, unlisted: Path) -> Result<(), Error> {
        match self.store().get(&unlisted).await? {
            Some(_) if injected_bug::is_active(InjectedBug::TrustedListing) => Ok(()),
            Some(_) => Err(Error::Unlisted(unlisted)),
            None => Ok(()),
        }
    }
}

/// Lists a folder. If it is a base's folder of manifests or of compaction states, the result has the newest.
pub(super) fn completed(objects: Arc<dyn ObjectStore>, folder: Path) -> Listing {
    let listed = objects.list(Some(&folder));
    let Some((base, kind @ ("manifest" | "compactions"))) = folder.as_ref().rsplit_once('/') else {
        return listed;
    };
    if injected_bug::is_active(InjectedBug::TrustedListing) {
        return listed;
    }
    let (boundary, kind) = (Path::from(format!("{base}/gc/{kind}.boundary")), kind.to_owned());
    let all = async move {
        let (mut all, boundary): (Vec<ObjectMeta>, _) =
            tokio::try_join!(listed.try_collect(), read_boundary(&*objects, boundary))?;
        let number = |meta: &ObjectMeta| meta.location.filename()?.split_once('.')?.0.parse::<u64>().ok();
        let mut newest = all.iter().filter_map(number).fold(boundary, u64::max);
        let path = |number: u64| folder.clone().join(format!("{number:020}.{kind}"));
        while let Some(found) = get(&*objects, &path(newest + 1)).await? {
            all.push(found.meta);
            newest += 1;
        }
        Ok(stream::iter(all).map(Ok))
    };
    TryFutureExt::try_flatten_stream(all).boxed()
}

async fn read_boundary(objects: &dyn ObjectStore, path: Path) -> object_store::Result<u64> {
    let Some(found) = get(objects, &path).await? else {
        return Ok(0);
    };
    let text = found.bytes().await?;
    let number = std::str::from_utf8(&text)
        .ok()
        .and_then(|text| text.trim().parse().ok());
    let what = "it is not a number";
    number.ok_or_else(|| Corruption { path, what }.into_object_store())
}

/// This is no HEAD request, because only the response to a GET proves that an object is missing.
async fn get(objects: &dyn ObjectStore, path: &Path) -> object_store::Result<Option<GetResult>> {
    match objects.get(path).await {
        Err(object_store::Error::NotFound { .. }) => Ok(None),
        found => found.map(Some),
    }
}

//! Deletes every object of a dropped database.

use super::Error;
use crate::store::Store;
use object_store::path::Path;
use orion_api::DatabaseId;

/// CRASH: the owner chain is deleted last. Its last entry is the tombstone, which explains any remaining
/// objects until the purge is repeated.
pub(super) async fn purge(store: &Store, database: DatabaseId) -> Result<(), Error> {
    let root = Path::from(format!("db/{database}"));
    let owner = root.clone().join("owner");
    store
        .delete_below(&root, |path| !path.prefix_matches(&owner))
        .await?;
    store.delete_below(&owner, |_| true).await?;
    Ok(())
}

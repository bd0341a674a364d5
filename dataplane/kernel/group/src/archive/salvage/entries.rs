//! Reads every entry that an archive still has after a gap.

use crate::archive::Error;
use crate::archive::chain::{self, Chain};
use crate::archive::object::Object;
use futures::{StreamExt, TryStreamExt, stream};
use openraft::entry::RaftEntry;
use orion_raft::raft::Entry;

/// What comes next in the archive.
pub(super) enum Found<'a> {
    /// An entry, with the `complete_until_ms` of its object.
    Entry(&'a Entry, u64),
    /// An object that cannot be read, and whose end is therefore unknown.
    Damage,
}

/// Visits the entries from index `next` on, in order and each once.
pub(super) async fn each(
    chain: &Chain,
    mut next: u64,
    mut visit: impl FnMut(Found<'_>) -> Result<(), Error>,
) -> Result<(), Error> {
    let parts = chain::behind(chain.parts(0).await?, next);
    let ahead = chain::prefetched(&parts);
    let mut fetched = stream::iter(parts)
        .map(|part| chain.read(part))
        .buffered(ahead)
        .boxed();
    while let Some(objects) = fetched.try_next().await? {
        for (_, object) in objects.into_iter().flatten() {
            match object {
                Ok(Object::Entries(object)) => {
                    for entry in &object.entries {
                        if entry.index() >= next {
                            next = entry.index() + 1;
                            visit(Found::Entry(entry, object.complete_until_ms))?;
                        }
                    }
                }
                Ok(Object::Seal(_)) => {}
                Err(Error::Damaged { .. }) => visit(Found::Damage)?,
                Err(error) => return Err(error),
            }
        }
    }
    Ok(())
}

//! Put-if-absent, the one primitive that ownership depends on.
//!
//! It works on every store: a hard link in a local directory, `If-None-Match: *` on S3 and Azure, and a
//! generation condition on Google. This module adds the handling of lost replies:
//!
//! 1. Put on the condition that the object does not exist. Success means [`PutOutcome::Created`].
//! 2. If it already exists, read it. Equal content means that an earlier attempt of this operation succeeded,
//!    either a retry inside the client or an earlier call. Other content means that another writer was first.
//! 3. After any other failure the outcome is unknown, so read the object. If it exists, decide as in step 2.
//!    Otherwise the put may still be in transit, so put again. The condition makes that safe.
//!
//! INVARIANT: for one path, all callers always see the same content win.
//!
//! The content must include a unique operation id. Otherwise two callers with equal content would both think
//! that they won. Repeating the call with the same content is always safe, even from another process.

use super::{Error, Kind, Store};
use bytes::Bytes;
use object_store::path::Path;
use object_store::{ObjectStore, PutMode, PutOptions, PutPayload};

/// Attempts before an unknown outcome is handed to the caller as unavailable.
const ATTEMPTS: usize = 3;

/// What happened to a [`put_if_absent`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PutOutcome {
    /// This call wrote it.
    Created,
    /// The object has this content, by an earlier attempt; it cannot be told how much earlier.
    Ours,
    /// Other content was there first.
    Exists(Bytes),
}

pub(super) async fn put_if_absent(store: &Store, path: &Path, content: Bytes) -> Result<PutOutcome, Error> {
    let mut attempt = 1;
    loop {
        let failure = match put(store, path, content.clone()).await {
            Ok(()) => return Ok(PutOutcome::Created),
            Err(error) => error,
        };
        if matches!(failure.kind(), Kind::Denied | Kind::Unsupported) {
            return Err(failure);
        }
        match store.get(path).await {
            Ok(Some(found)) if found == content => return Ok(PutOutcome::Ours),
            Ok(Some(found)) => return Ok(PutOutcome::Exists(found)),
            // A store may return 409 while a conflicting request is undecided, so there is nothing to read
            // yet.
            Ok(None) if attempt < ATTEMPTS => attempt += 1,
            Ok(None) if failure.kind() == Kind::Conflict => return Err(failure.into_unavailable()),
            Ok(None) => return Err(failure),
            Err(error) => return Err(error),
        }
    }
}

async fn put(store: &Store, path: &Path, content: Bytes) -> Result<(), Error> {
    let options = PutOptions::from(PutMode::Create);
    let put = store
        .objects
        .put_opts(path, PutPayload::from_bytes(content), options);
    store.bounded(path, put).await.map(|_| ())
}

//! [`PastViews`] keeps the read-only views of earlier versions that are open on this node.
//!
//! A view is a [`Database`] with an id of its own, so that its batons and session tokens are not valid for
//! the present database. It reads a checkpoint, and the later commits from memory.
//!
//! INVARIANT: only the leader opens a view, because only its cleanup knows to keep the view's checkpoint.

use super::{Database, Databases, Error};
use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use orion_api::{Code, DatabaseId, Epoch, Moment};
use orion_storage::overlay::Snapshot;
use orion_storage::overlay::Walk;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::Semaphore;

/// LIMIT: the views of a node. A new one replaces the least recently used one that is idle.
const VIEWS_MAX: usize = 32;

/// LIMIT: the memory of their overlays. Views that open at the same time may each take what is left.
const BYTES_MAX: u64 = 256 << 20;

/// LIMIT: the views that open at the same time. Each replays a part of the group's log.
const OPENING_MAX: usize = 2;

/// An unused view is closed after this time.
const IDLE_AFTER: Duration = Duration::from_secs(300);

/// Returns a database's version at a moment, with an overlay of at most so many bytes.
pub type Reconstruct =
    dyn Fn(DatabaseId, Moment, u64) -> BoxFuture<'static, Result<Arc<Snapshot>, Error>> + Send + Sync;

type Opening = Shared<BoxFuture<'static, Result<Arc<Database>, Error>>>;

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Key {
    database: DatabaseId,
    epoch: Epoch,
    /// Another leader may have deleted the checkpoint between two terms of this one.
    term: Option<u64>,
    moment: Moment,
}

pub(super) struct PastViews {
    reconstruct: OnceLock<Box<Reconstruct>>,
    open: Mutex<HashMap<Key, Opening>>,
    opening: Semaphore,
}

impl std::fmt::Debug for PastViews {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PastViews").finish_non_exhaustive()
    }
}

fn view_of(opening: &Opening) -> Option<&Arc<Database>> {
    opening.peek()?.as_ref().ok()
}

fn overlay_bytes(open: &HashMap<Key, Opening>) -> u64 {
    let views = open.values().filter_map(view_of);
    views.map(|view| view.entry.published.load().overlay_bytes).sum()
}

/// Whether the table has the only reference to the view, and nothing has used it for `time`.
fn is_idle(view: &Arc<Database>, time: Duration) -> bool {
    Arc::strong_count(view) == 1 && view.is_idle(time)
}

impl PastViews {
    pub(super) fn new() -> PastViews {
        PastViews {
            reconstruct: OnceLock::new(),
            open: Mutex::default(),
            opening: Semaphore::new(OPENING_MAX),
        }
    }

    /// Closes the views that have been unused for a while.
    pub(super) fn close_idle(&self) {
        let is_over = |_: &Key, it: &mut Opening| view_of(it).is_some_and(|view| is_idle(view, IDLE_AFTER));
        let closed = Vec::from_iter(self.open.lock().extract_if(is_over));
        (closed.iter().filter_map(|(_, it)| view_of(it))).for_each(|view| view.close_connections());
    }
}

impl Databases {
    /// Enables views of the past. Only the first call counts.
    pub fn set_reconstruct(&self, reconstruct: Box<Reconstruct>) {
        self.past.reconstruct.get_or_init(|| reconstruct);
    }

    /// Opens a view of `present` at an earlier moment, or returns the open one. This node must lead.
    pub async fn view(
        self: &Arc<Self>,
        present: &Arc<Database>,
        moment: Moment,
    ) -> Result<Arc<Database>, Error> {
        present.check_leads()?;
        let key = Key {
            database: present.id(),
            epoch: present.entry.epoch,
            term: present.group.serving_term(),
            moment,
        };
        let opening = {
            let open = &mut *self.past.open.lock();
            open.retain(|_, it| it.peek().is_none_or(Result::is_ok));
            if !open.contains_key(&key) {
                make_space(open)?;
            }
            let start = || {
                let opening = Arc::clone(self).open_view(Arc::clone(present), moment);
                let opening = opening.boxed().shared();
                // The view is there for the retry of a client that has given up.
                present.group.pages.runtime().spawn(opening.clone());
                opening
            };
            open.entry(key).or_insert_with(start).clone()
        };
        opening.await
    }

    /// Returns all pages and the size of a database at an earlier moment.
    pub async fn copy_view(self: &Arc<Self>, name: &str, moment: Moment) -> Result<(Walk, u64), Error> {
        let view = self.view(&self.find(name)?, moment).await?;
        let snapshot = view.entry.published.load_full();
        Ok((Walk::new(&view.group.pages, &snapshot), snapshot.extent.bytes()))
    }

    async fn open_view(
        self: Arc<Self>,
        present: Arc<Database>,
        moment: Moment,
    ) -> Result<Arc<Database>, Error> {
        let unsupported = || Error::new(Code::InvalidRequest, "this database has no history");
        let reconstruct = (self.past.reconstruct.get()).filter(|_| present.tables().is_none());
        let _permit = self.past.opening.acquire().await;
        let bytes_max = BYTES_MAX.saturating_sub(overlay_bytes(&self.past.open.lock()));
        let snapshot = reconstruct.ok_or_else(unsupported)?(present.id(), moment, bytes_max);
        // A connection to the object store belongs to the runtime that opens it.
        let snapshot = present.group.pages.runtime().spawn(snapshot).await;
        let snapshot = snapshot.map_err(|_| Error::new(Code::Unavailable, "the node is stopping"))??;
        let id = xxhash_rust::xxh3::xxh3_128_with_seed(present.id().as_bytes(), snapshot.version.0);
        let entry = (present.entry).view(DatabaseId::from_bytes(id.to_be_bytes()), snapshot);
        let view = self.database(Arc::clone(&present.group), &Arc::new(entry));
        view.set_past(Arc::clone(&present.entry));
        Ok(view)
    }
}

/// Closes idle views until a new one fits.
fn make_space(open: &mut HashMap<Key, Opening>) -> Result<(), Error> {
    while open.len() >= VIEWS_MAX || overlay_bytes(open) > BYTES_MAX / 2 {
        let views = open.iter().filter_map(|(key, it)| Some((*key, view_of(it)?)));
        let idle = views.filter(|(_, view)| is_idle(view, Duration::ZERO));
        let Some((key, view)) = idle.min_by_key(|(_, view)| view.used_at()) else {
            break;
        };
        view.close_connections();
        open.remove(&key);
    }
    if open.len() >= VIEWS_MAX {
        let message =
            format!("this node has {VIEWS_MAX} views of the past in use; close the connections to one");
        return Err(Error::new(Code::Quota, message));
    }
    Ok(())
}

//! A [`Sandbox`] is a temporary branch of one version. Its commits stay in this process, and end with it.
//!
//! LIMIT: it keeps every commit: in memory, or in its temporary file if the commit is large.

use super::{Backend, Batch, ReadError, Refusal, SpilledPages, View};
use orion_core::page::{Extent, Image, PageNo};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A backend for one connection at a time.
pub struct Sandbox {
    options: SandboxOptions,
    state: Mutex<State>,
}

/// What a sandbox takes over from the database that it stands for.
pub struct SandboxOptions {
    /// See [`Backend::format_level`].
    pub format_level: u32,
    /// The size beyond which the database may not grow.
    pub bytes_max: u64,
    /// See [`Backend::goes_on`].
    pub goes_on: Box<dyn Fn() + Send + Sync>,
}

struct State {
    newest: Arc<Layered>,
    locked_at: Option<Instant>,
    longest_lock: Duration,
}

/// The first version, and the commits since then.
struct Layered {
    base: Option<Arc<dyn View>>,
    commits: Vec<Arc<Commit>>,
    extent: Extent,
}

struct Commit {
    pages: HashMap<PageNo, Image>,
    spilled: Option<Arc<dyn SpilledPages>>,
}

impl Sandbox {
    /// Starts from `base`, or from an empty database.
    pub fn new(base: Option<Arc<dyn View>>, options: SandboxOptions) -> Arc<Sandbox> {
        let newest = Arc::new(Layered {
            extent: base.as_ref().map_or(Extent::EMPTY, |base| base.extent()),
            commits: Vec::new(),
            base,
        });
        let state = Mutex::new(State {
            newest,
            locked_at: None,
            longest_lock: Duration::ZERO,
        });
        Arc::new(Sandbox { options, state })
    }

    /// The longest time for which a transaction has held the write lock.
    pub fn longest_lock(&self) -> Duration {
        self.state.lock().longest_lock
    }
}

impl View for Layered {
    fn extent(&self) -> Extent {
        self.extent
    }

    fn page(&self, no: PageNo) -> Result<Image, ReadError> {
        for commit in self.commits.iter().rev() {
            if let Some(image) = commit.pages.get(&no) {
                return Ok(image.clone());
            }
            if let Some(spilled) = commit.spilled.as_ref().filter(|spilled| spilled.has(no)) {
                return spilled.read(no);
            }
        }
        match self
            .base
            .as_ref()
            .filter(|base| no.get() <= base.extent().page_count)
        {
            Some(base) => base.page(no),
            None => Ok(vec![0; self.extent.page_size.map_or(0, |size| size.len())].into()),
        }
    }
}

impl Backend for Sandbox {
    fn begin(&self) -> Result<Arc<dyn View>, ReadError> {
        Ok(Arc::clone(&self.state.lock().newest) as _)
    }

    fn reserve(&self, _view: &Arc<dyn View>) -> Result<(), Refusal> {
        self.state.lock().locked_at = Some(Instant::now());
        Ok(())
    }

    fn commit(&self, batch: Batch) -> Result<Arc<dyn View>, Refusal> {
        let newest = &mut self.state.lock().newest;
        let extent = Extent {
            page_count: batch.page_count,
            page_size: Some(batch.page_size),
        };
        if extent.bytes() > self.options.bytes_max.max(newest.extent.bytes()) {
            return Err(Refusal::Full);
        }
        let mut commits = newest.commits.clone();
        commits.push(Arc::new(Commit {
            pages: batch.pages.into_iter().collect(),
            spilled: batch.spilled,
        }));
        let base = newest.base.clone();
        *newest = Arc::new(Layered {
            base,
            commits,
            extent,
        });
        Ok(Arc::clone(newest) as _)
    }

    fn release(&self) {
        let state = &mut *self.state.lock();
        let held = state.locked_at.take().map(|at| at.elapsed());
        state.longest_lock = state.longest_lock.max(held.unwrap_or_default());
    }

    fn goes_on(&self) {
        (self.options.goes_on)();
    }

    fn format_level(&self) -> u32 {
        self.options.format_level
    }
}

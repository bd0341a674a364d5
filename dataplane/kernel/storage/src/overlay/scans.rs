//! [`Scans`] requests the spans in front of a scan before the scan reaches them, so that its speed depends on
//! the bandwidth to the object store, and not on round trips.
//!
//! A span waits here until the scan misses one of its pages. That miss also requests the next span, so the
//! window moves with the scan. The window doubles while requests are fast, and halves when they are slow.
//!
//! LIMIT: the node holds at most [`SPANS_MAX`] spans, each for at most [`KEPT_FOR`].

use super::{Pages, Snapshot};
use crate::base::{self, Checkpoint, StoredPage};
use orion_core::page::PageNo;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;
use tokio_util::task::AbortOnDropHandle;

/// The largest window. It fills a link of 4 Gbit/s to a store that is 30 ms away.
const WINDOW_MAX: u32 = 16;

const SPANS_MAX: usize = 4 * WINDOW_MAX as usize;

const KEPT_FOR: Duration = Duration::from_secs(30);

/// A request that takes longer shows that the link is full.
const SLOW: Duration = Duration::from_millis(500);

pub(super) type Found = Result<Vec<(PageNo, StoredPage)>, base::Error>;

/// The spans that were requested ahead, by checkpoint and first page.
#[derive(Default)]
pub(super) struct Scans(Arc<Mutex<HashMap<(Checkpoint, PageNo), Ahead>>>);

/// The direction of a scan, and how many spans are requested in front of it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Window {
    is_backward: bool,
    spans: u32,
}

impl Window {
    pub(super) fn first(is_backward: bool) -> Window {
        Window {
            is_backward,
            spans: 2,
        }
    }
}

/// One requested span.
pub(super) struct Ahead {
    found: oneshot::Receiver<(Found, Duration)>,
    window: Window,
    _task: AbortOnDropHandle<()>,
}

impl Ahead {
    /// Waits for the pages, and returns them with the scan's next window.
    pub(super) async fn arrive(self) -> Result<(Vec<(PageNo, StoredPage)>, Window), base::Error> {
        let (found, took) = self.found.await.unwrap_or((Ok(Vec::new()), SLOW));
        let spans = match took < SLOW {
            true => self.window.spans * 2,
            false => self.window.spans / 2,
        };
        let spans = spans.clamp(1, WINDOW_MAX);
        Ok((found?, Window { spans, ..self.window }))
    }
}

impl Scans {
    /// Takes the span that starts with `first`, if it was requested.
    pub(super) fn take(&self, at: &Checkpoint, first: PageNo) -> Option<Ahead> {
        self.0.lock().remove(&(*at, first))
    }
}

impl Pages {
    /// Requests the spans of the window in front of `span` that are neither cached nor requested.
    pub(super) fn scan_ahead(
        &self,
        (snapshot, at): (&Snapshot, Checkpoint),
        span: &RangeInclusive<PageNo>,
        window: Window,
    ) {
        let length = span.end().get() - span.start().get() + 1;
        let first_of = |distance: u32| match window.is_backward {
            true => span.start().get().checked_sub(distance * length),
            false => span.start().get().checked_add(distance * length),
        };
        let is_lacking = |no: u32| {
            let key = PageNo::new(no).and_then(|no| snapshot.stored_key(no));
            key.is_some_and(|key| !self.cache.has_anywhere(&at, key))
        };
        for first in (1..=window.spans).map_while(|distance| PageNo::new(first_of(distance)?)) {
            let is_requested = self.scans.0.lock().contains_key(&(at, first));
            let last = first.get().saturating_add(length - 1);
            let samples = [first.get(), first.get().midpoint(last), last];
            let Some(last) =
                PageNo::new(last).filter(|_| !is_requested && samples.into_iter().any(is_lacking))
            else {
                continue;
            };
            let mut all = self.scans.0.lock();
            if all.len() >= SPANS_MAX {
                return;
            }
            let (bases, scans) = (Arc::clone(&self.bases), Arc::downgrade(&self.scans.0));
            let (sender, found) = oneshot::channel();
            let task = self.runtime.spawn(async move {
                let began = Instant::now();
                let pages = bases.pages(&at, first..=last).await;
                drop(sender.send((pages, began.elapsed())));
                tokio::time::sleep(KEPT_FOR).await;
                drop(scans.upgrade().and_then(|all| all.lock().remove(&(at, first))));
            });
            let _task = AbortOnDropHandle::new(task);
            all.insert((at, first), Ahead { found, window, _task });
        }
    }
}

//! Samples the metrics of all nodes while an administrator looks at the charts.
//!
//! The charts sum over the nodes, so that they agree whichever node a load balancer picks.
//!
//! INVARIANT: nothing is sampled before the first look, or later than [`WINDOW`] after the last one. Tested
//! by `metrics_are_sampled_only_while_the_console_is_in_use`.

use crate::extract::Admin;
use crate::format;
use crate::sample::Sample;
use crate::user::User;
use futures::future::join_all;
use orion_api::NodeId;
use parking_lot::Mutex;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How far back the charts reach.
pub(crate) const WINDOW: Duration = Duration::from_secs(300);
const PERIOD_MS: u64 = 2000;

/// Holds a state exactly while the sampling task runs.
#[derive(Default)]
pub(crate) struct Sampler(Mutex<Option<State>>);

struct State {
    /// The last viewer, whose token reads the metrics.
    viewer: User,
    viewed_at: Instant,
    intervals: VecDeque<Interval>,
}

/// What the nodes did between two samples.
#[derive(Clone)]
pub(crate) struct Interval {
    pub end: Instant,
    pub length: Duration,
    pub increase: Sample,
    /// The number of nodes that answered both times.
    pub nodes: u64,
}

impl Sampler {
    /// Returns the intervals so far, oldest first, and starts or prolongs the sampling.
    pub(crate) fn watch(self: &Arc<Self>, Admin(viewer): &Admin) -> Vec<Interval> {
        let mut state = self.0.lock();
        if state.is_none() {
            tokio::spawn(Arc::clone(self).run());
        }
        let intervals = state.take().map(|state| state.intervals).unwrap_or_default();
        let state = state.insert(State {
            viewer: viewer.clone(),
            viewed_at: Instant::now(),
            intervals,
        });
        state.intervals.iter().cloned().collect()
    }

    /// Also ends when the server stops, or refuses the viewer's token.
    async fn run(self: Arc<Self>) {
        let mut previous = None;
        while let Some(viewer) = self.viewer()
            && let Some(reading) = Reading::take(&viewer).await
        {
            if let (Some(previous), Some(state)) = (&previous, self.0.lock().as_mut()) {
                state.intervals.push_back(reading.since(previous));
                state.intervals.retain(|interval| interval.end.elapsed() < WINDOW);
            }
            previous = Some(reading);
            // All nodes sample at the same times of the clock. No interval is shorter than half a period.
            let half = PERIOD_MS / 2;
            tokio::time::sleep(Duration::from_millis(
                half + PERIOD_MS - (format::now_ms() + half) % PERIOD_MS,
            ))
            .await;
        }
        *self.0.lock() = None;
    }

    fn viewer(&self) -> Option<User> {
        let state = self.0.lock();
        let recent = state.as_ref().filter(|state| state.viewed_at.elapsed() < WINDOW);
        recent.map(|state| state.viewer.clone())
    }
}

/// The totals of the nodes at one time.
struct Reading {
    at: Instant,
    own: Sample,
    peers: BTreeMap<NodeId, Sample>,
}

impl Reading {
    async fn take(viewer: &User) -> Option<Reading> {
        let at = Instant::now();
        let own = Sample::parse(&viewer.client.text("/metrics").await.ok()?);
        let peers = viewer
            .peers()
            .into_iter()
            .map(|(id, peer)| async move { Some((id, Sample::parse(&peer.text("/metrics").await.ok()?))) });
        let peers = join_all(peers).await.into_iter().flatten().collect();
        Some(Reading { at, own, peers })
    }

    fn since(&self, previous: &Reading) -> Interval {
        let mut interval = Interval {
            end: self.at,
            length: self.at - previous.at,
            increase: Sample::default(),
            nodes: 0,
        };
        let peers = self
            .peers
            .iter()
            .filter_map(|(id, after)| Some((previous.peers.get(id)?, after)));
        for (before, after) in peers.chain([(&previous.own, &self.own)]) {
            interval.increase.add_increase(before, after);
            interval.nodes += 1;
        }
        interval
    }
}

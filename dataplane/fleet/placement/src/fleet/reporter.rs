//! What the leader of a group does for its fleet: it reports the group's load, and starts the planned moves
//! of its databases.

use super::rebalancer::{self, NO_RETURN_MS, REST_MS};
use super::{Fleet, growth, misfit, placed};
use crate::driver::wait_for_record;
use crate::{ClientTransport, Placement, manifest_objects};
use futures::{StreamExt, stream};
use orion_api::DatabaseId;
use orion_api::admin::{
    DatabaseLoad, Durability, FLEET_FORMAT, FleetGroup, OperationId, PlannedMove, Rebalance, StartMove,
};
use orion_core::clock::now_ms;
use orion_core::error_chain;
use orion_engine::node::Hosted;
use orion_group::group::Database;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};

/// Load is averaged over this many reports.
pub(super) const WINDOW: u32 = 30;

/// A new leader's figures count after this many reports.
const WARM_UP: u32 = 6;

/// The approximate CPU time of a short request, which is not measured.
const REQUEST_COST: Duration = Duration::from_micros(50);

/// LIMIT: the moves that the rebalancer runs at a time for one group.
const MOVES_AT_ONCE: usize = 4;

/// Exponential averages of what the databases have used on this leader.
struct Meter {
    window: Duration,
    began: Instant,
    sampled: Instant,
    /// Cores and requests a second.
    sums: HashMap<DatabaseId, [f64; 2]>,
}

impl Meter {
    /// How much of an average comes from the last `time`.
    fn weight(&self, time: Duration) -> f64 {
        1.0 - (-time.div_duration_f64(self.window)).exp()
    }

    fn sample(&mut self, placement: &Placement, hosted: &Hosted) {
        let time = std::mem::replace(&mut self.sampled, Instant::now()).elapsed();
        let weight = self.weight(time);
        self.sums.retain(|id, sums| {
            *sums = sums.map(|sum| sum * (1.0 - weight));
            sums[0] > 1e-9 && hosted.group.catalog.get(*id).is_some_and(|it| it.is_owned())
        });
        for (id, requests, cpu) in placement.node.databases.take_usage(&hosted.group) {
            let [load, rate] = self.sums.entry(id).or_default();
            let per_second = weight / time.as_secs_f64();
            *load += (cpu + REQUEST_COST.mul_f64(requests as f64)).as_secs_f64() * per_second;
            *rate += requests as f64 * per_second;
        }
    }

    /// The averages over the time in which this leader could see the database. So a database that has just
    /// arrived counts in full.
    fn of(&self, database: &Database, now_ms: u64) -> [f64; 2] {
        let Some(sums) = self.sums.get(&database.id) else {
            return [0.0; 2];
        };
        let placed = database
            .policy()
            .placed()
            .filter(|it| it.epoch == database.epoch.0);
        let since_ms = placed.map_or(database.created_at_ms, |placed| placed.at_ms);
        let age = Duration::from_millis(now_ms.saturating_sub(since_ms)).min(self.began.elapsed());
        sums.map(|sum| sum / self.weight(age.max(self.window / WINDOW)))
    }
}

impl Placement {
    /// The part of a report that every member knows, with the load and the size of the last one.
    pub(crate) fn summary(&self, fleet: &Fleet, hosted: &Hosted) -> FleetGroup {
        let (group, settings) = (&hosted.group, hosted.placement());
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let live = fleet.live.lock().clone();
        let known = fleet.known.lock();
        let last = known.groups.iter().find(|it| it.name == group.name);
        let closed = match (settings.drain, settings.accepts_moves) {
            _ if group.catalog.has_ended() => Some("it has ended"),
            (true, _) => Some("it is being drained"),
            (false, false) => Some("it is not schedulable"),
            (false, true) => None,
        };
        FleetGroup {
            name: group.name.clone(),
            incarnation: group.incarnation.0,
            url: fleet.url.clone(),
            reported_at_ms: now_ms(),
            region: (settings.home_region).or_else(|| self.node.options().topology.region.clone()),
            rebalance: live.rebalance,
            format_level: group.catalog.format_level(),
            requires_tokens: self.auth.needs_tokens(),
            token_keys: self.auth.public_keys().unwrap_or_default(),
            uses_tls: self.clients == ClientTransport::Tls,
            durability: group.offered_durability(),
            closed: closed.map(str::to_owned),
            unsettled: None,
            databases: (group.catalog.served() + group.catalog.moves.arrivals()) as u64,
            databases_max: hosted.databases_max.load(Ordering::Relaxed) as u64,
            size_bytes: last.map_or(0, |last| last.size_bytes),
            capacity_bytes: live.capacity_bytes,
            pinned: 0,
            dropped: 0,
            requests_per_second: 0.0,
            load: last.map_or(0.0, |last| last.load),
            cores: cores as f64 / self.node.hosted().len() as f64,
            earlier: Vec::new(),
            earlier_bytes: Vec::new(),
            weekly_peaks: Vec::new(),
            moving: 0,
            moved_at_ms: 0,
            movable: Vec::new(),
        }
    }

    fn full_report(&self, fleet: &Fleet, hosted: &Hosted, meter: &Meter) -> FleetGroup {
        let (mut report, catalog) = (self.summary(fleet, hosted), &hosted.group.catalog);
        let now_ms = report.reported_at_ms;
        let records = catalog.moves.all();
        report.moving = records.iter().filter(|it| it.stage.is_running()).count() as u64;
        report.moved_at_ms = moved_at_ms(hosted);
        report.unsettled = self.unsettled(fleet, hosted, meter);
        let rebalanced = |database: &Database, within_ms: u64| {
            let placed = database.policy().placed()?;
            (placed.cause()?.is_rebalancing() && now_ms.saturating_sub(placed.at_ms) < within_ms)
                .then_some(placed)
        };
        let (manifests, mut movable) = (manifest_objects(catalog), Vec::new());
        report.load = 0.0;
        report.size_bytes = 0;
        let offers = Vec::from_iter(fleet.known.lock().groups.iter().map(|it| it.durability));
        // INVARIANT: the rebalancer ends no standby in another root. Tested by
        // `the_rebalancer_leaves_a_database_with_a_standby_in_another_root`.
        let own_standbys = catalog.with_own_standbys();
        let ends_standby = catalog.has_remote_standby()
            && offers
                .iter()
                .any(|offered| offered.greatest < Durability::Standby);
        for database in catalog.all() {
            report.dropped += u64::from(database.unpurged_since_ms().is_some());
            if !database.is_owned() {
                continue;
            }
            let ([load, requests], size) = (
                meter.of(&database, now_ms),
                database.published.load().extent.bytes(),
            );
            report.load += load;
            report.requests_per_second += requests;
            report.size_bytes += size;
            let needed = hosted.group.needed_durability(&database);
            let is_bound = self.is_pinned(hosted, &database)
                || !offers.iter().all(|offered| needed.is_met_by(*offered))
                || ends_standby
                || own_standbys.contains(&database.id)
                || manifests.contains_key(&database.id);
            report.pinned += u64::from(is_bound);
            let stays = is_bound
                || rebalanced(&database, REST_MS).is_some()
                || database.is_corrupt.load(Ordering::Relaxed);
            movable.extend((!stays).then_some((database, load, size)));
        }
        let known = fleet.known.lock();
        for (database, load, size_bytes) in rebalancer::offer(movable, |(_, load, size)| (*load, *size)) {
            let mut names = known.groups.iter().map(|group| &group.name);
            let from = rebalanced(&database, NO_RETURN_MS).map(|placed| placed.from);
            report.movable.push(DatabaseLoad {
                id: database.id,
                name: database.name.clone(),
                came_from: names
                    .find(|name| Some(placed::hash(name.as_str())) == from)
                    .cloned(),
                load,
                size_bytes,
            });
        }
        report
    }

    fn unsettled(&self, fleet: &Fleet, hosted: &Hosted, meter: &Meter) -> Option<String> {
        let (group, metrics) = (&hosted.group, hosted.group.metrics());
        let members = Vec::from_iter(
            metrics
                .membership_config
                .membership()
                .nodes()
                .map(|(_, it)| it.format_level),
        );
        let why = if !self.node.problems(hosted).is_empty() {
            "reports a problem"
        } else if group.reachable().len() < members.len() {
            "has a member that is down"
        } else if members.iter().any(|level| *level != group.catalog.format_level()) {
            "is being upgraded"
        } else if !crate::takeover::running(hosted).is_empty() {
            "is taking over from another group"
        } else if meter.began.elapsed() < WARM_UP * fleet.settings.interval {
            "has a new leader, which is still measuring the load"
        } else {
            return None;
        };
        Some(why.to_owned())
    }
}

/// When one of the group's moves last made progress.
fn moved_at_ms(hosted: &Hosted) -> u64 {
    let records = hosted.group.catalog.moves.all();
    records
        .iter()
        .map(|record| record.updated_at_ms)
        .max()
        .unwrap_or(0)
}

/// Keeps the group's report current. Runs for one term.
pub(crate) async fn report(placement: Arc<Placement>, hosted: Arc<Hosted>) {
    let Some(fleet) = placement.fleet() else { return };
    let (group, interval) = (&hosted.group, fleet.settings.interval);
    (group.wait_applied_for_client(|| group.catalog.format_level() >= FLEET_FORMAT)).await;
    // What this node used as a follower, or in an earlier term, belongs to no known period.
    placement.node.databases.take_usage(group);
    let mut meter = Meter {
        window: WINDOW * interval,
        began: Instant::now(),
        sampled: Instant::now(),
        sums: HashMap::new(),
    };
    // The last leader's report has the group's growth.
    let mut last = loop {
        match fleet.groups(Duration::ZERO).await {
            Ok(reports) => break reports.into_iter().find(|report| report.name == group.name),
            Err(_) => sleep(interval).await,
        }
    };
    let (mut changes, mut has_failed) = (group.catalog.placement_changes(), false);
    let mut misfits = None;
    while !group.catalog.has_ended() {
        let settings = hosted.placement();
        // A group that was taken over must not come back into the fleet.
        if group.has_lease() && group.superseded().is_none() && group.catalog.replaced_by().is_none() {
            let mut report = placement.full_report(fleet, &hosted, &meter);
            growth::record(&mut report, last.take());
            last = Some(report.clone());
            let put = fleet.reports.put(&report).await;
            if let Some(error) = put.as_ref().err().filter(|_| !has_failed) {
                tracing::warn!(group = %group.name, error = error_chain::text(error), "cannot report to the fleet; retrying");
            }
            has_failed = put.is_err();
            let now = misfit(&report, &fleet.known.lock().groups);
            if let Some(why) = now.as_ref().filter(|_| now != misfits) {
                tracing::warn!(group = %group.name, "the fleet gives this group no databases, because {why}");
            }
            misfits = now;
            let known = &mut fleet.known.lock().groups;
            match known.binary_search_by(|it| it.name.cmp(&report.name)) {
                Ok(index) => known[index] = report,
                Err(index) => known.insert(index, report),
            }
        }
        let change = async { while hosted.placement() == settings && changes.changed().await.is_ok() {} };
        let _ = timeout(interval, change).await;
        meter.sample(&placement, &hosted);
        // The metrics show when the fleet will be full.
        let _ = fleet.groups(WINDOW * interval).await;
    }
    while fleet.forget(&group.name).await.is_err() {
        sleep(interval).await;
    }
    std::future::pending().await
}

/// Starts the planned moves of the group's databases. Runs for one term.
pub(crate) async fn rebalance(placement: Arc<Placement>, hosted: Arc<Hosted>) {
    let Some(fleet) = placement.fleet() else { return };
    let name = &hosted.group.name;
    loop {
        sleep(fleet.settings.interval).await;
        if fleet.live.lock().rebalance != Rebalance::Auto {
            continue;
        }
        fleet.share_reports(name).await;
        let Ok(mut described) = fleet.describe(fleet.settings.interval).await else {
            continue;
        };
        described.plan.retain(|planned| planned.source_group == *name);
        if described.plan.is_empty() || described.waiting.is_some() {
            continue;
        }
        // The digest may be from before this group's last moves.
        let moved_at_ms = moved_at_ms(&hosted);
        let is_current = |report: &FleetGroup| report.name == *name && report.reported_at_ms > moved_at_ms;
        if described.groups.iter().any(is_current) {
            let one = |planned| carry_out(&placement, &hosted, planned);
            stream::iter(described.plan)
                .for_each_concurrent(MOVES_AT_ONCE, one)
                .await;
        }
    }
}

async fn carry_out(placement: &Placement, hosted: &Hosted, planned: PlannedMove) {
    let request = StartMove {
        database_id: Some(planned.database_id),
        cause: Some(planned.cause),
        ..StartMove::to(planned.target_group.clone())
    };
    let (database, target, reason) = (&planned.database, &planned.target_group, &planned.reason);
    match placement.start(database, OperationId::new_v4(), &request).await {
        Ok(operation) => {
            tracing::info!(%database, %target, reason, "the rebalancer moves a database");
            wait_for_record(&hosted.group, operation.id, |record| !record.stage.is_running()).await;
        }
        Err(error) => tracing::warn!(%database, %target, %error, "a planned move cannot start"),
    }
}

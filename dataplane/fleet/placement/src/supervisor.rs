//! Keeps one task running for each move, drain, takeover and other duty of the groups that this node leads.

use super::driver::Driver;
use super::{Placement, copy, drain, failover, fleet, heartbeat, pair, takeover, target, tenants};
use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt};
use orion_api::DatabaseId;
use orion_api::admin::OperationId;
use orion_core::tasks::Duties;
use orion_engine::node::Hosted;
use orion_group::group::moves::{MoveRecord, Side, Stage};
use std::sync::Arc;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// What a task works on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Job {
    Move(OperationId),
    Announce(OperationId),
    Report,
    Rebalance,
    Drain,
    Heartbeat,
    Handovers,
    Failover,
    Takeover(OperationId),
    Tenants,
    Follow,
    Lease,
    Replacements,
    Copy(DatabaseId),
}

impl Placement {
    /// Carries out moves and drains until `stop`.
    pub fn run(self: Arc<Placement>, stop: CancellationToken) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let (mut groups, mut supervisors) = (self.node.each_hosted(), JoinSet::new());
            while let Some(Some(hosted)) = stop.run_until_cancelled(groups.next()).await {
                supervisors.spawn(Arc::clone(&self).supervise(hosted));
                // The other groups must start to watch this one for moves that come to them.
                self.reconcile();
            }
        })
    }

    async fn supervise(self: Arc<Placement>, hosted: Arc<Hosted>) {
        hosted.trusted.wait().await;
        hosted.group.while_leading(|| self.lead(&hosted)).await;
    }

    /// Runs for one term. Its tasks end when it is dropped.
    async fn lead(self: &Arc<Placement>, hosted: &Arc<Hosted>) {
        let (mut tasks, mut restart) = (Duties::default(), self.restart.subscribe());
        loop {
            let changed = self.node.groups.placement_changed();
            let settings = hosted.placement();
            for record in due(hosted, settings.concurrent_moves as usize) {
                let driver = || Driver::new(Arc::clone(self), Arc::clone(hosted), &record);
                tasks.ensure(Job::Move(record.id), || driver().run().boxed());
                let is_to_others = record.endpoint.is_some() && !record.copies;
                if self.fleet().is_some() && is_to_others && record.stage == Stage::Planned {
                    let job = Job::Announce(record.id);
                    tasks.ensure(job, || {
                        fleet::announce(Arc::clone(self), Arc::clone(hosted), record).boxed()
                    });
                }
            }
            for (source, record) in self.unanswered(hosted) {
                let job = Job::Move(record.id);
                tasks.ensure(job, || target::accept(Arc::clone(self), source, record).boxed());
            }
            self.ensure_duties(&mut tasks, hosted);
            tokio::select! {
                () = changed => {}
                _ = restart.changed() => {}
                _ = tasks.next_ended() => {}
            }
        }
    }

    /// Starts the tasks that the group's settings call for. Each ends by itself when they no longer do.
    fn ensure_duties(self: &Arc<Placement>, tasks: &mut Duties<Job>, hosted: &Arc<Hosted>) {
        type Duty = fn(Arc<Placement>, Arc<Hosted>) -> BoxFuture<'static, ()>;
        let catalog = &hosted.group.catalog;
        let duties: [(Job, bool, Duty); 10] = [
            (Job::Follow, catalog.following().is_some(), |it, of| {
                pair::follow(it, of).boxed()
            }),
            (
                Job::Lease,
                catalog.has_remote_standby() && catalog.replaced_by().is_none(),
                |it, of| pair::keep_lease(it, of).boxed(),
            ),
            (Job::Replacements, pair::has_replacements(hosted), |it, of| {
                pair::settle_replacements(it, of).boxed()
            }),
            (Job::Report, self.fleet().is_some(), |it, of| {
                fleet::report(it, of).boxed()
            }),
            (Job::Rebalance, self.fleet().is_some(), |it, of| {
                fleet::rebalance(it, of).boxed()
            }),
            (Job::Drain, hosted.placement().drain, |it, of| {
                drain::run(it, of).boxed()
            }),
            (Job::Heartbeat, true, |it, of| heartbeat::run(it, of).boxed()),
            (Job::Handovers, self.needs_heartbeats(hosted), |it, of| {
                heartbeat::serve_handovers(it, of).boxed()
            }),
            (Job::Failover, self.has_standbys(hosted), |it, of| {
                failover::run(it, of).boxed()
            }),
            (Job::Tenants, tenants::is_on(hosted), |it, of| {
                tenants::run(it, of).boxed()
            }),
        ];
        for (job, _, duty) in duties.into_iter().filter(|(_, is_due, _)| *is_due) {
            tasks.ensure(job, || duty(Arc::clone(self), Arc::clone(hosted)));
        }
        for id in hosted.group.catalog.copied() {
            let run = || copy::run(Arc::clone(self), Arc::clone(hosted), id).boxed();
            tasks.ensure(Job::Copy(id), run);
        }
        for record in takeover::running(hosted)
            .into_iter()
            .filter(|it| it.remote.is_none())
        {
            let job = Job::Takeover(record.takeover.id);
            tasks.ensure(job, || {
                takeover::run(Arc::clone(self), Arc::clone(hosted), record).boxed()
            });
        }
    }

    /// Moves to `target` that this node's other groups have begun, and that `target` has not recorded.
    fn unanswered(&self, target: &Hosted) -> Vec<(Arc<Hosted>, Arc<MoveRecord>)> {
        let mut found = Vec::new();
        for source in self.node.hosted() {
            let mut records = source.group.catalog.moves.running();
            records.retain(|record| {
                (record.side, record.stage) == (Side::Source, Stage::Planned)
                    && record.peer == target.group.name
                    && !record.copies
                    && target.group.catalog.moves.get(record.id).is_none()
            });
            found.extend(records.into_iter().map(|record| (Arc::clone(&source), record)));
        }
        found
    }
}

/// The running moves that get a task: all but the departures that wait behind `concurrency` others.
fn due(hosted: &Hosted, concurrency: usize) -> Vec<Arc<MoveRecord>> {
    let mut records = hosted.group.catalog.moves.running();
    let mut departures = 0;
    records.retain(|record| {
        departures += usize::from(record.side == Side::Source);
        record.side == Side::Target || departures <= concurrency || record.stage != Stage::Planned
    });
    records
}

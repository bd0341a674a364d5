//! A [`Driver`] does one group's part of one rollout, on that group's leader.
//!
//! In each round it reads the [`Board`], visits databases for about a second, and stores its progress.
//!
//! CRASH: a migration is safe to repeat, so the next leader goes on from the stored chunks. A database is
//! claimed in a chunk before it is changed, so its earlier version is never lost. A chunk is written once, so
//! a deposed leader cannot overwrite the report.

use super::Rollouts;
use super::board::{Board, Verdict};
use super::ledger::{Ledger, Task};
use super::records::{Chunk, Claim, INDEX, Index, Progress, Record, Row, Title};
use super::visit::{Postponed, Shared, Visit};
use orion_api::admin::{OperationId, RolloutOutcome, RolloutState, StartRollout};
use orion_api::{Code, DatabaseId, GroupName};
use orion_core::backoff::Pauses;
use orion_core::clock::now_ms;
use orion_engine::database::Databases;
use orion_group::group::Group;
use orion_group::group::moves::Side;
use orion_migrate::Files;
use orion_web::admin::Error;
use std::collections::{HashMap, HashSet, VecDeque};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

const CONCURRENCY: u16 = 8;

/// The length of a round for each group, because a round reads the progress of all groups.
const ROUND_PER_GROUP: Duration = Duration::from_millis(100);
const ROUND_MIN: Duration = Duration::from_secs(1);

/// The rounds of a rollout that is paused or stopped are so many times longer.
const HELD_TIMES: u32 = 5;

/// LIMIT: the databases that one chunk claims.
const CLAIMS_MAX: usize = 1024;

/// A result is stored after this time at the latest.
const UNSTORED_MAX: Duration = Duration::from_secs(10);

/// LIMIT: the checks that are repeated because they have found new databases. Otherwise a steady stream of
/// new ones would keep a rollout from ending.
const CHECKS_FOR_NEW_MAX: u32 = 3;

pub(super) struct Driver {
    rollouts: Arc<Rollouts>,
    group: Arc<Group>,
    record: Record,
    title: Title,
    shared: Arc<Shared>,
    ledger: Ledger,
    progress: Progress,
    pass: Option<Pass>,
    visits: JoinSet<Result<Row, Postponed>>,
    /// The databases of those visits.
    visited: HashMap<tokio::task::Id, DatabaseId>,
    next_start: Instant,
    report: Report,
    /// Counts this rollout as stopped while it lives.
    stopped: Option<super::metrics::Stopped>,
}

/// The work on one step.
struct Pass {
    step: u32,
    /// The groups that took part, and the moves to this group that were running, when it began.
    groups: Vec<GroupName>,
    arrivals: Vec<OperationId>,
    tasks: VecDeque<Task>,
    /// How many of the first tasks are claimed.
    claimed: usize,
    /// Whether the step needs another scan after these tasks.
    is_incomplete: bool,
    /// Whether the rollout needs another check after this step.
    is_dirty: bool,
}

/// This group's chunks.
struct Report {
    chunks: u64,
    unstored: Vec<Row>,
    stored_at: Instant,
    claims: HashMap<DatabaseId, Claim>,
    /// The claimed databases that a visit without a result may have changed.
    doubts: HashSet<DatabaseId>,
    /// The number of claims in the last chunk.
    stored_claims: usize,
}

impl Driver {
    /// Returns when the rollout has ended, or when a new driver must read the report again.
    pub async fn run(rollouts: Arc<Rollouts>, group: Arc<Group>, record: Record) {
        let (name, mut pauses) = (record.name.clone(), Pauses::up_to(Duration::from_secs(5)));
        let mut driver = match Driver::load(rollouts, group, record).await {
            Ok(driver) => driver,
            Err(error) => {
                return tracing::warn!(rollout = %name, error = error.message, "cannot read a rollout; retrying");
            }
        };
        loop {
            match driver.round().await {
                Ok(ControlFlow::Continue(())) => pauses.reset(),
                Ok(ControlFlow::Break(())) => return,
                Err(error) if error.code == Code::Fenced => return,
                Err(error) => {
                    tracing::warn!(rollout = %name, error = error.message, "a rollout cannot go on; retrying");
                    pauses.wait().await;
                }
            }
        }
    }

    async fn load(rollouts: Arc<Rollouts>, group: Arc<Group>, record: Record) -> Result<Driver, Error> {
        let request: StartRollout = rollouts.need(&record.request()).await?;
        let migrations = Files::from_request(&request).and_then(|files| files.migrations());
        let shared = Arc::new(Shared {
            sessions: Arc::clone(&rollouts.sessions),
            migrations: migrations.map_err(super::invalid)?,
            is_rehearsal: request.plan.rehearse,
            schemas: request.plan.sample.map(|_| Default::default()),
        });
        let progress: Progress = rollouts
            .read(&record.progress(&group.name))
            .await?
            .unwrap_or_default();
        let mut ledger = Ledger::new(&progress, request.plan.waves.len() + 1);
        let (mut chunks, mut claims) = (0, Vec::new());
        while let Some(chunk) = rollouts.read::<Chunk>(&record.chunk(&group.name, chunks)).await? {
            chunk.rows.into_iter().for_each(|row| ledger.load(row));
            (chunks, claims) = (chunks + 1, chunk.claims);
        }
        Ok(Driver {
            title: rollouts.need(&record.title()).await?,
            report: Report {
                chunks,
                unstored: Vec::new(),
                stored_at: Instant::now(),
                doubts: claims.iter().map(|claim| claim.id).collect(),
                stored_claims: claims.len(),
                claims: claims.into_iter().map(|claim| (claim.id, claim)).collect(),
            },
            progress: Progress {
                is_busy: false,
                obstacle: None,
                ..progress
            },
            pass: None,
            visits: JoinSet::new(),
            visited: HashMap::new(),
            next_start: Instant::now(),
            stopped: None,
            rollouts,
            group,
            record,
            shared,
            ledger,
        })
    }

    async fn round(&mut self) -> Result<ControlFlow<()>, Error> {
        let mut changes = self.rollouts.changes.subscribe();
        let Some(record) = self.read_record().await? else {
            return Ok(ControlFlow::Break(()));
        };
        if record.attempt != self.ledger.attempt {
            (self.ledger.attempt, self.pass) = (record.attempt, None);
            (self.progress.steps, self.progress.clean_among) = (0, None);
        }
        self.ledger.first_end_ms = record.first_end_ms;
        self.record = record.clone();
        let mut board = self
            .rollouts
            .board(record, self.title.clone(), Duration::MAX)
            .await?;
        self.ledger.summarize(&mut self.progress);
        let stored = board
            .progress
            .insert(self.group.name.clone(), self.progress.clone());
        let length = ROUND_MIN.max(ROUND_PER_GROUP * board.groups.len() as u32);
        let (verdict, began) = (board.verdict(), Instant::now());
        let is_stopped = matches!(verdict, Verdict::Hold(hold) if hold.state() == RolloutState::Stopped);
        self.stopped = is_stopped.then(|| {
            self.stopped
                .take()
                .unwrap_or_else(|| self.rollouts.metrics.stopped())
        });
        let steps_before = self.progress.steps;
        let next_round = match verdict {
            Verdict::End if self.end(&mut board).await? => return Ok(ControlFlow::Break(())),
            Verdict::Go(step) if step >= steps_before => self.work(&board, step, began + length).await?,
            Verdict::Go(_) | Verdict::End => self.settle(began + length).await?,
            Verdict::Hold(_) => self.settle(began + length * HELD_TIMES).await?,
        };
        let is_news = self.progress.revision != self.record.revision;
        (self.progress.revision, self.progress.is_busy) = (self.record.revision, !self.visits.is_empty());
        self.ledger.summarize(&mut self.progress);
        if stored.as_ref() != Some(&self.progress) {
            let name = self.record.progress(&self.group.name);
            self.rollouts
                .journal
                .put(&name, &self.progress)
                .await
                .map_err(super::unavailable)?;
        }
        if !is_news {
            tokio::select! {
                () = sleep_until(next_round) => {}
                _ = changes.changed() => {}
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    /// The record, unless the rollout has ended. It names this group before the group writes anything.
    async fn read_record(&self) -> Result<Option<Record>, Error> {
        let (id, name) = (self.record.id, &self.group.name);
        let mut register = |index: &mut Index| {
            if let Some(record) = index
                .with_id(id)
                .filter(|it| it.ended_at_ms.is_none() && !it.groups.contains(name))
            {
                record.groups.push(name.clone());
            }
        };
        let mut index = self
            .rollouts
            .journal
            .change(INDEX, &mut register)
            .await
            .map_err(super::unavailable)?;
        Ok(index
            .with_id(id)
            .filter(|record| record.ended_at_ms.is_none())
            .cloned())
    }

    /// Records the end, unless a group has just joined the fleet or a request has changed the rollout.
    async fn end(&mut self, board: &mut Board) -> Result<bool, Error> {
        board.groups = self.rollouts.groups(Duration::ZERO).await?;
        if board.verdict() != Verdict::End {
            return Ok(false);
        }
        let (id, revision, ended_at_ms) = (self.record.id, self.record.revision, Some(now_ms()));
        board.record.ended_at_ms = ended_at_ms;
        let journal = &self.rollouts.journal;
        journal
            .put(&self.record.result(), &board.describe())
            .await
            .map_err(super::unavailable)?;
        let mut end = |index: &mut Index| {
            if let Some(record) = index.with_id(id).filter(|record| record.revision == revision) {
                record.ended_at_ms = record.ended_at_ms.or(ended_at_ms);
            }
        };
        journal
            .change(INDEX, &mut end)
            .await
            .map_err(super::unavailable)?;
        Ok(true)
    }

    /// Starts no database, and stores the results of those in progress. Returns the time of the next round.
    async fn settle(&mut self, next_round: Instant) -> Result<Instant, Error> {
        if let Some(pass) = &mut self.pass {
            (pass.tasks, pass.claimed, pass.is_incomplete) = (VecDeque::new(), 0, true);
        }
        if self.record.is_cancelled && self.shared.is_rehearsal {
            self.visits.abort_all();
        }
        let (was_busy, until) = (!self.visits.is_empty(), Instant::now() + ROUND_MIN);
        while !self.visits.is_empty() && Instant::now() < until {
            self.collect(until).await;
        }
        let Report { claims, doubts, .. } = &mut self.report;
        claims.retain(|id, _| doubts.contains(id) || self.visited.values().any(|visited| visited == id));
        self.store().await?;
        Ok(if was_busy { Instant::now() } else { next_round })
    }

    /// Works on a step until it is finished or `until`. Returns the time of the next round.
    async fn work(&mut self, board: &Board, step: u32, until: Instant) -> Result<Instant, Error> {
        let mut pass = match self.pass.take().filter(|pass| pass.step == step) {
            Some(pass) => pass,
            None => Pass {
                step,
                groups: board.groups.clone(),
                arrivals: self.arrivals(),
                tasks: VecDeque::new(),
                claimed: 0,
                is_incomplete: true,
                is_dirty: false,
            },
        };
        let worked = self.advance(&mut pass, board, until).await;
        if worked.is_err() || !pass.tasks.is_empty() || !self.visits.is_empty() {
            self.pass = Some(pass);
            return worked.map(|()| Instant::now());
        }
        if pass.is_incomplete {
            self.pass = Some(pass);
            return Ok(until);
        }
        self.progress.steps = step + 1;
        self.progress.clean_among = (!pass.is_dirty).then_some(pass.groups);
        Ok(Instant::now())
    }

    async fn advance(&mut self, pass: &mut Pass, board: &Board, until: Instant) -> Result<(), Error> {
        if pass.is_incomplete && pass.tasks.is_empty() && self.visits.is_empty() {
            self.scan(pass, board).await?;
        }
        let concurrency = usize::from(self.title.plan.concurrency.unwrap_or(CONCURRENCY));
        let sharers = board.working_groups().count().max(1) as u32;
        let interval = self
            .record
            .rate
            .map_or(Duration::ZERO, |rate| Duration::from_secs(1) * sharers / rate);
        let mut failed: u64 = board.waves().iter().map(|counts| counts.failed).sum();
        let failed_before = failed;
        while Instant::now() < until && failed <= board.failures_max() {
            let has_room = self.visits.len() < concurrency && !pass.tasks.is_empty();
            if has_room && self.next_start <= Instant::now() {
                if pass.claimed == 0 {
                    self.claim(pass, concurrency).await?;
                }
                pass.claimed -= 1;
                pass.tasks
                    .pop_front()
                    .into_iter()
                    .for_each(|task| self.start(task));
                // A timer is late by about a millisecond, which must not lower a high rate.
                self.next_start = self
                    .next_start
                    .max(Instant::now() - ROUND_PER_GROUP.min(interval))
                    + interval;
            } else if pass.tasks.is_empty() && self.visits.is_empty() {
                break;
            } else {
                match self
                    .collect(if has_room {
                        until.min(self.next_start)
                    } else {
                        until
                    })
                    .await
                {
                    Collected::Result(RolloutOutcome::Failed) => failed += 1,
                    Collected::Postponed => pass.is_incomplete = true,
                    Collected::Result(_) | Collected::Nothing => {}
                }
            }
        }
        let is_over = pass.tasks.is_empty() && self.visits.is_empty();
        if is_over || failed > failed_before || self.report.stored_at.elapsed() >= UNSTORED_MAX {
            self.store().await?;
        }
        Ok(())
    }

    async fn scan(&mut self, pass: &mut Pass, board: &Board) -> Result<(), Error> {
        Databases::catch_up_with(&self.group).await?;
        // These are read before the catalog, because they end only after their databases have arrived.
        let awaits_move = self.arrivals().iter().any(|id| pass.arrivals.contains(id));
        let awaits_takeover = self.group.catalog.has_running_takeover();
        let (plan, step) = (&self.title.plan, pass.step as usize);
        let is_check = step > plan.waves.len();
        let sample = plan
            .sample
            .map(|count| (count as usize).div_ceil(board.groups.len().max(1)));
        let scan = self.ledger.scan(&self.group, plan, step, sample);
        let may_repeat = pass.step <= plan.waves.len() as u32 + CHECKS_FOR_NEW_MAX;
        pass.is_dirty |= scan.has_lost_one || (may_repeat && !scan.tasks.is_empty());
        pass.is_incomplete = is_check && (awaits_move || awaits_takeover);
        (pass.tasks, pass.claimed) = (scan.tasks.into(), 0);
        self.progress.obstacle = pass.is_incomplete.then(|| {
            format!(
                "waiting for the databases that are arriving in group \"{}\"",
                self.group.name
            )
        });
        Ok(())
    }

    fn arrivals(&self) -> Vec<OperationId> {
        let moves = self.group.catalog.moves.running().into_iter();
        moves
            .filter(|record| record.side == Side::Target)
            .map(|record| record.id)
            .collect()
    }

    /// Stores the versions of the next databases: about as many as start in two seconds.
    async fn claim(&mut self, pass: &mut Pass, concurrency: usize) -> Result<(), Error> {
        let rate = self.report.unstored.len() as f64 / self.report.stored_at.elapsed().as_secs_f64();
        let count = ((2.0 * rate) as usize).clamp(4 * concurrency, CLAIMS_MAX);
        for Task { entry, .. } in pass
            .tasks
            .iter()
            .take(count)
            .filter(|_| !self.shared.is_rehearsal)
        {
            let claim = Claim {
                id: entry.id,
                version: entry.published.load().version,
                at_ms: now_ms(),
            };
            if !self.report.doubts.contains(&entry.id) {
                self.report.claims.insert(entry.id, claim);
                self.report.stored_claims = usize::MAX;
            }
        }
        self.store().await?;
        pass.claimed = count;
        Ok(())
    }

    fn start(&mut self, task: Task) {
        let id = task.entry.id;
        let visit = Visit {
            shared: Arc::clone(&self.shared),
            database: (self.rollouts.node.databases).open(Arc::clone(&self.group), &task.entry),
            attempt: self.ledger.attempt,
            before: self.ledger.row(id).cloned(),
            doubt: self
                .report
                .claims
                .get(&id)
                .copied()
                .filter(|_| self.report.doubts.contains(&id)),
            task,
        };
        self.visited
            .insert(self.visits.spawn(Box::pin(visit.run())).id(), id);
    }

    /// Waits for the end of one visit, or until `until`.
    async fn collect(&mut self, until: Instant) -> Collected {
        let ended = tokio::select! {
            biased;
            Some(ended) = self.visits.join_next_with_id() => ended,
            () = sleep_until(until) => return Collected::Nothing,
        };
        let (task, result) =
            ended.map_or_else(|error| (error.id(), None), |(task, result)| (task, Some(result)));
        let id = self.visited.remove(&task);
        match result {
            Some(Ok(row)) => {
                let outcome = row.entry.outcome;
                self.rollouts.metrics.count(&self.title.plan, outcome);
                self.report.claims.remove(&row.entry.id);
                self.report.doubts.remove(&row.entry.id);
                self.report.unstored.push(row.clone());
                self.ledger.add(row);
                Collected::Result(outcome)
            }
            postponed => {
                self.report.doubts.extend(id);
                self.progress.obstacle = postponed.and_then(Result::err).map(|it| it.reason);
                Collected::Postponed
            }
        }
    }

    /// Writes the next chunk, if it would say anything.
    async fn store(&mut self) -> Result<(), Error> {
        let report = &mut self.report;
        if report.unstored.is_empty() && report.stored_claims == report.claims.len() {
            return Ok(());
        }
        let chunk = Chunk {
            rows: report.unstored.clone(),
            claims: report.claims.values().copied().collect(),
        };
        let name = self.record.chunk(&self.group.name, report.chunks);
        if !self
            .rollouts
            .journal
            .put_once(&name, &chunk)
            .await
            .map_err(super::unavailable)?
        {
            return Err(Error::new(
                Code::Fenced,
                "the report has a chunk that this leader has not read",
            ));
        }
        report.unstored.clear();
        (report.chunks, report.stored_claims) = (report.chunks + 1, chunk.claims.len());
        report.stored_at = Instant::now();
        Ok(())
    }
}

enum Collected {
    Result(RolloutOutcome),
    Postponed,
    Nothing,
}

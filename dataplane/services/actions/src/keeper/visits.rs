//! A [`Keeper`] looks at its database after commits and at due times, and sleeps otherwise.
//!
//! Between two visits it holds only the catalog's entry, so the database can close. Once the database is quiet, the
//! keeper stores what it knows in the alarm. The next leader then need not open the database either.

use super::{INHERITED, change_alarm};
use crate::definitions::{self, Kind, Row, Sender, schedules, ttl, webhooks};
use crate::metrics::Share;
use crate::{Server, now_ms, run, sagas};
use futures::FutureExt;
use futures::future::BoxFuture;
use orion_core::backoff::Pauses;
use orion_core::entry::Alarm;
use orion_engine::database::{Access, Database};
use orion_group::group::{self, Group};
use orion_session::{Called, Error};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::sleep;

/// The shortest time between two visits.
const PAUSE: Duration = Duration::from_millis(50);

/// The alarm is stored after this time without a commit.
const QUIET: Duration = Duration::from_secs(10);

/// The longest sleep, after which a change of the wall clock is noticed.
const SLEEP_MAX: Duration = Duration::from_secs(600);

/// The time between two visits of a database whose expired rows stay because the clocks disagree.
const CLOCK_RETRY: Duration = Duration::from_secs(10);

/// LIMIT: the firings of one visit, and the schedules that it reads.
const FIRINGS_MAX: i64 = 16;

/// LIMIT: the tables are searched for expired rows during at most this part of the time, and once a second.
const SWEEP_FACTOR: u32 = 100;

pub(super) struct Keeper {
    server: Arc<Server>,
    group: Arc<Group>,
    entry: Arc<group::Database>,
    /// The senders of webhooks and the drivers of sagas.
    tasks: JoinSet<()>,
    running: HashMap<String, AbortHandle>,
    sweep: Sweep,
    /// What the database adds to the gauges of stopped and failing actions.
    troubles: Vec<Share>,
}

/// The last search for expired rows.
#[derive(Default)]
struct Sweep {
    version: Option<u64>,
    /// When the next row expires.
    due_ms: Option<i64>,
    not_before_ms: i64,
}

/// Nothing is due before `due_ms` while the database is at `version`.
#[derive(Clone, Copy)]
struct Known {
    version: u64,
    due_ms: Option<i64>,
    /// Whether times to live were left out, because the clocks disagree. `due_ms` then lacks them.
    awaits_clock: bool,
}

/// What acts in a database.
struct Look {
    schedules: Vec<Row>,
    ttls: Vec<Row>,
    webhooks: Vec<Row>,
    feed_end: Option<String>,
    sagas: Vec<String>,
    has_copies: bool,
    troubles: [i64; 3],
}

impl Keeper {
    pub fn new(server: Arc<Server>, group: Arc<Group>, entry: Arc<group::Database>) -> Keeper {
        Keeper {
            server,
            group,
            entry,
            tasks: JoinSet::new(),
            running: HashMap::new(),
            sweep: Sweep::default(),
            troubles: Vec::new(),
        }
    }

    /// Returns when the database has left the group or has no alarm.
    pub async fn run(mut self) {
        let (entry, new_backoff) = (Arc::clone(&self.entry), || Pauses::up_to(Duration::from_secs(5)));
        // After a takeover that may have lost writes, the webhooks must stop although nothing has changed.
        let alarm = (entry.policy().alarm()).filter(|_| entry.policy().lossy_epoch() != entry.epoch);
        let stored = alarm.and_then(|it| {
            let due_ms = it.due_ms.map(u64::cast_signed);
            Some(Known {
                version: it.version?,
                due_ms,
                awaits_clock: false,
            })
        });
        let (mut known, mut backoff) = (stored, new_backoff());
        loop {
            let changed = entry.changed.notified();
            let Some(alarm) = entry.policy().alarm().filter(|_| entry.holds_name()) else {
                return;
            };
            let version = entry.published.load().version.0;
            let now = self.now_ms();
            let Some(Known {
                due_ms, awaits_clock, ..
            }) = known.filter(|it| it.version == version && it.due_ms.is_none_or(|due| due > now))
            else {
                match Box::pin(self.visit(alarm)).await {
                    Ok(seen) => (known, backoff) = (Some(seen), new_backoff()),
                    Err(error) => {
                        tracing::debug!(database = %entry.name, %error, "cannot run a database's actions; retrying");
                        known = None;
                        backoff.wait().await;
                    }
                }
                sleep(PAUSE).await;
                continue;
            };
            let wanted = Alarm {
                // The next leader must look at a database with troubles, to report them too.
                version: self.troubles.is_empty().then_some(version),
                due_ms: due_ms.map(i64::cast_unsigned),
                ..alarm
            };
            let left = due_ms.map_or(SLEEP_MAX, |due| {
                Duration::from_millis(due.abs_diff(now)).min(SLEEP_MAX)
            });
            tokio::select! {
                () = changed => {}
                () = sleep(left) => {}
                Some(_) = self.tasks.join_next() => known = None,
                () = sleep(CLOCK_RETRY), if awaits_clock => known = None,
                () = sleep(QUIET), if wanted != alarm && !awaits_clock && self.running.is_empty() => {
                    // The alarm only saves a visit, and the next round tries again.
                    drop(change_alarm(&self.server, &self.group, &entry, |_| Some(wanted)).await);
                }
            }
        }
    }

    /// INVARIANT: a wall clock that is ahead of the store's fires no schedule early. A schedule would run all
    /// times up to the wrong one, and then none. Tested by
    /// `a_clock_that_is_ahead_ends_nothing_and_delays_no_erasure`.
    fn now_ms(&self) -> i64 {
        self.group.pages.bases.clock().likeliest_ms().cast_signed()
    }

    async fn visit(&mut self, alarm: Alarm) -> Result<Known, Error> {
        let server = Arc::clone(&self.server);
        let _turn = server.visits.acquire().await;
        let database = server.databases.open(Arc::clone(&self.group), &self.entry);
        let Called {
            output: look, seen, ..
        } = run(&database, look(alarm.starts_copies)).await?;
        let version = seen.version.0;
        let troubles = server
            .metrics
            .troubles
            .iter()
            .zip(look.troubles)
            .filter(|(_, count)| *count > 0);
        self.troubles = troubles.map(|(gauge, count)| Share::of(gauge, count)).collect();
        self.start_tasks(&database, &look);
        if look.has_copies {
            run(&database, definitions::start_copies(&database)).await?;
        } else if alarm == INHERITED
            && self.troubles.is_empty()
            && [&look.schedules, &look.ttls, &look.webhooks]
                .iter()
                .all(|it| it.is_empty())
        {
            change_alarm(&server, &self.group, &self.entry, |alarm| {
                alarm.filter(|it| *it != INHERITED)
            })
            .await?;
        }
        let due_of = |row: &Row| row.due_ms.unwrap_or_default();
        for row in look
            .schedules
            .iter()
            .take_while(|row| due_of(row) <= self.now_ms())
        {
            schedules::fire(&server, &database, row).await?;
        }
        let next = look.schedules.first().map(due_of).into_iter();
        let awaits_clock = !look.ttls.is_empty() && self.group.pages.bases.clock().agreed_ms().is_none();
        let ttls = if awaits_clock { &[] } else { &look.ttls[..] };
        let due_ms = next.chain(self.sweep(&database, ttls, version).await?).min();
        Ok(Known {
            version,
            due_ms,
            awaits_clock,
        })
    }

    /// Starts a task for each webhook that has a backlog and for each saga, and ends those that are no longer wanted.
    fn start_tasks(&mut self, database: &Arc<Database>, look: &Look) {
        while self.tasks.try_join_next().is_some() {}
        let mut before = std::mem::take(&mut self.running);
        let mut keep = |key: String, is_needed: bool, task: &dyn Fn() -> BoxFuture<'static, ()>| {
            let running = before.remove(&key).filter(|it| !it.is_finished());
            let running = running.or_else(|| is_needed.then(|| self.tasks.spawn(task())));
            self.running.extend(running.map(|it| (key, it)));
        };
        let handles = || (Arc::clone(&self.server), Arc::clone(database));
        for row in &look.webhooks {
            let has_backlog = row.position.is_none()
                || row.position != look.feed_end
                || row.restored != Some(definitions::History::of(database));
            keep(
                format!("webhook {} {}", row.salt, row.definition),
                has_backlog,
                &|| {
                    let (server, database) = handles();
                    Sender::new(server, database, row.clone()).run().boxed()
                },
            );
        }
        for id in &look.sagas {
            keep(format!("saga {id}"), true, &|| {
                let (server, database) = handles();
                sagas::drive(server, database, id.clone()).boxed()
            });
        }
        before.values().for_each(AbortHandle::abort);
    }

    /// Deletes expired rows if that is due, and returns when it is due next.
    async fn sweep(&mut self, database: &Database, ttls: &[Row], version: u64) -> Result<Option<i64>, Error> {
        let next = |it: &Sweep| match it.version == Some(version) {
            true => it.due_ms.map(|due_ms| due_ms.max(it.not_before_ms)),
            false => Some(it.not_before_ms),
        };
        if ttls.is_empty() {
            return Ok(None);
        }
        if next(&self.sweep).is_some_and(|due_ms| due_ms <= now_ms()) {
            let (began, mut due) = (Instant::now(), Vec::new());
            for row in ttls {
                due.extend(ttl::sweep(&self.server, database, row).await?);
            }
            let (due_ms, took) = (due.into_iter().min(), began.elapsed());
            let pause = match due_ms.is_some_and(|due_ms| due_ms <= now_ms()) {
                true => took,
                false => (took * SWEEP_FACTOR).clamp(Duration::from_secs(1), Duration::from_secs(60)),
            };
            self.sweep = Sweep {
                version: Some(version),
                not_before_ms: now_ms() + pause.as_millis() as i64,
                due_ms,
            };
        }
        Ok(next(&self.sweep))
    }
}

fn look(starts_copies: bool) -> orion_session::Job<Look> {
    definitions::job("actions: look", Access::Read, move |transaction| {
        let webhooks = Row::active(transaction, Kind::Webhook, i64::MAX)?;
        Ok(Look {
            schedules: Row::active(transaction, Kind::Schedule, FIRINGS_MAX)?,
            ttls: Row::active(transaction, Kind::Ttl, i64::MAX)?,
            feed_end: match webhooks.is_empty() {
                true => None,
                false => webhooks::position(transaction, None)?,
            },
            sagas: sagas::unfinished(transaction)?,
            has_copies: starts_copies && definitions::has_copies(transaction)?,
            troubles: Row::troubles(transaction)?,
            webhooks,
        })
    })
}

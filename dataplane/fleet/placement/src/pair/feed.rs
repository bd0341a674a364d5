//! The source's side of a session: it compares its databases with what the standby has confirmed, and replies
//! with the differences.

use super::{confirm_leader, id_of};
use crate::copy::{json, open_records};
use crate::{Error, Placement, failed, shortened};
use bytes::Bytes;
use futures::future::join_all;
use orion_api::admin::{Durability, Successor};
use orion_api::{Code, DatabaseId, Epoch, Version};
use orion_core::clock::{Boottime, now_ms};
use orion_core::follow::{Held, Reply, Request, Task, Update, Wanted};
use orion_core::injected_bug::{self, InjectedBug};
use orion_core::transfer::{Batch, from_text, to_reply};
use orion_engine::node::Hosted;
use orion_group::group::pair::{Phase, Witnessed};
use orion_group::group::{self, Confirmation, Database, Group};
use orion_storage::overlay::{Cursor, Pull};
use orion_storage::owner::GroupHistory;
use parking_lot::Mutex;
use std::collections::{HashMap, HashSet};
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};

/// How long a request waits for a change.
const LONG_POLL: Duration = Duration::from_secs(1);

/// The same while the standby pulls a database, because only its next request can report the end of that.
const SHORT_POLL: Duration = Duration::from_millis(50);

/// LIMIT: the updates in one reply. The next request confirms them all, and has at most 64 KiB.
const UPDATES_MAX: usize = 256;

/// LIMIT: a reply ends at this size, and a database with more changes is pulled.
const REPLY_BYTES: u64 = 16 << 20;

/// The changes of one database are read in this many steps at most.
const READS_MAX: u64 = 8;

/// The databases whose changes are read at the same time, and how long that may delay all others.
const AT_ONCE: usize = 8;
const READ_TIMEOUT: Duration = Duration::from_secs(1);

/// What the leader of one source remembers of its standby. Losing it only costs a new session.
#[derive(Default)]
pub(crate) struct Feed {
    /// Also held while the terms of the lease change.
    pub(super) session: tokio::sync::Mutex<Option<Session>>,
    /// The term of the session, and the databases whose copies are confirmed as leaving.
    leaving: Mutex<(u64, HashSet<(DatabaseId, Epoch)>)>,
    /// When the last attempt at a handover began.
    pub(super) yielded_at: Mutex<Option<Instant>>,
    /// Why the last renewal at the witness has failed.
    pub(super) witness_error: Mutex<Option<String>>,
    /// The problem in the standby's last request.
    standby_problem: Mutex<String>,
}

#[derive(Default)]
pub(super) struct Session {
    term: u64,
    id: u64,
    round: u64,
    /// What the standby has, and a time at which that was the newest version.
    known: HashMap<DatabaseId, (Held, u64)>,
    /// The databases that have not been compared since the session began. `None` while the standby lists.
    unswept: Option<Vec<DatabaseId>>,
    /// The databases to compare, and those that the standby pulls. It has all writes of each that were
    /// acknowledged before the time in the value.
    due: HashMap<DatabaseId, u64>,
    pulling: HashMap<DatabaseId, u64>,
    /// When the changed databases were last taken from the catalog.
    taken_ms: u64,
    /// The terms that the last reply was built under, and since when.
    replied: Option<(u64, Boottime)>,
    /// Whether the last reply has left nothing out.
    was_complete: bool,
    /// What the standby confirms with its next request, by which it has logged the last reply.
    unconfirmed: Option<Confirmation>,
}

impl Feed {
    /// What an administrator of the source should know about its standby or its witness.
    pub(super) fn problem(&self, group: &Group) -> Option<String> {
        let of_standby = Some(self.standby_problem.lock().clone());
        let of_witness = group.catalog.witnessed().and(self.witness_error.lock().clone());
        (of_standby.filter(|it| !it.is_empty() && group.hears_standby()))
            .or(of_witness.map(|why| shortened(format!("the witness cannot be used: {why}"))))
    }

    /// Waits until the standby would not take over this database by itself. At the durability `standby`, it
    /// then has the fenced version too.
    ///
    /// INVARIANT: a witnessed source releases a database only after this. Otherwise the move's target and
    /// the standby could both serve it. Tested by `a_database_that_is_leaving_is_taken_over_only_by_force`.
    pub(crate) async fn await_leaving(&self, hosted: &Hosted, database: &Database) {
        let (group, catalog) = (&hosted.group, &hosted.group.catalog);
        let is_confirmed = || {
            let (term, leaving) = &*self.leaving.lock();
            Some(*term) == group.serving_term() && leaving.contains(&(database.id, database.epoch))
        };
        let is_covered =
            || catalog.has_remote_standby() && group.durability_of(database) == Durability::Standby;
        while (catalog.witnessed().is_some() || is_covered()) && !is_confirmed() {
            sleep(Duration::from_millis(5)).await;
        }
    }
}

/// The last version that a copy shares with its source, if the copy has later ones. The source has `kept` of
/// the copy's epoch, or all of it.
fn lost_after(held: &Held, kept: Option<Version>) -> Option<u64> {
    kept.map(|it| it.0).filter(|kept| *kept < held.version)
}

/// One request of the standby.
struct Round<'a> {
    placement: &'a Placement,
    hosted: &'a Hosted,
    feed: &'a Feed,
    session: &'a mut Session,
}

impl Placement {
    /// Answers one request of the standby of `hosted`, which this node leads.
    pub(crate) async fn feed(&self, hosted: &Hosted, request: &str) -> Result<Bytes, Error> {
        let malformed = || Error::new(Code::InvalidRequest, "the standby's request is malformed");
        let request: Request = from_text(request).ok_or_else(malformed)?;
        let (group, feed) = (&hosted.group, self.pairs.feed(&hosted.group.name));
        let mut kept = feed.session.lock().await;
        let term = group
            .serving_term()
            .ok_or_else(|| failed(hosted, group::Error::NotLeader))?;
        // A request that is cancelled or fails leaves no session behind.
        let mut session = match kept.take() {
            _ if request.round == 0 => {
                *feed.leaving.lock() = (term, HashSet::new());
                Session {
                    term,
                    id: request.session,
                    ..Session::default()
                }
            }
            Some(it) if (it.term, it.id, it.round) == (term, request.session, request.round) => it,
            other => {
                *kept = other;
                return Err(Error::new(Code::StreamExpired, "the standby's session has ended"));
            }
        };
        let mut round = Round {
            placement: self,
            hosted,
            feed: &feed,
            session: &mut session,
        };
        let reply = round.answer(request).await.map_err(|why| failed(hosted, why))?;
        session.round += 1;
        *kept = Some(session);
        Ok(to_reply(&reply))
    }
}

impl Round<'_> {
    async fn answer(&mut self, request: Request) -> Result<Reply, group::Error> {
        let (group, catalog) = (&self.hosted.group, &self.hosted.group.catalog);
        let mut changes = catalog.placement_changes();
        if let Some((index, sent)) = self.session.replied.filter(|_| request.promises) {
            group.renew_witnessed(index, sent);
        }
        request.held.into_iter().for_each(|held| self.note(held));
        group.note_standby(self.session.unconfirmed.take());
        *self.feed.standby_problem.lock() = shortened(request.problem);
        if let Ok(successor) = serde_json::from_slice(&request.offers) {
            self.hand_over(&successor).await?;
        }
        let session = &mut *self.session;
        let terms = catalog.witnessed();
        let is_idle = session.due.is_empty() && session.unswept.as_ref().is_some_and(Vec::is_empty);
        if is_idle && terms.map(|it| it.0) == session.replied.map(|it| it.0) {
            let longest = if session.pulling.is_empty() {
                LONG_POLL
            } else {
                SHORT_POLL
            };
            tokio::select! {
                () = catalog.touched() => {}
                _ = changes.changed() => {}
                () = sleep(terms.map_or(longest, |(_, it)| longest.min(it.lease() / 4))) => {}
            }
        }
        // The terms cannot change meanwhile, because this request holds the session.
        // What the entries up to this index have changed is touched by now.
        let applied = group.applied_index().0;
        let (at_ms, sent, described) = (now_ms(), group.now(), self.placement.source_group(self.hosted));
        let is_replaced = catalog.replaced_by().is_some();
        confirm_leader(group).await?;
        session.replied = terms.map(|(index, _)| (index, sent));
        let updates = match request.is_listing {
            true => Vec::new(),
            false => self.updates(at_ms).await,
        };
        let session = &mut *self.session;
        let is_swept = session.unswept.as_ref().is_some_and(Vec::is_empty);
        let behind = session
            .due
            .values()
            .chain(session.pulling.values())
            .min()
            .copied();
        session.was_complete = is_swept && behind.is_none();
        session.unconfirmed = (is_swept && !request.is_listing).then(|| Confirmation {
            below: applied + 1,
            except: session
                .due
                .keys()
                .chain(session.pulling.keys())
                .copied()
                .collect(),
        });
        Ok(Reply {
            updates,
            complete_until_ms: if is_swept {
                behind.map_or(at_ms, |it| it.min(at_ms - 1))
            } else {
                0
            },
            at_ms,
            group: json(&described),
            lacks_store: terms.is_some_and(|(_, terms)| self.lacks_store(terms)),
            is_replaced,
        })
    }

    /// Records what the standby has logged of one database.
    fn note(&mut self, held: Held) {
        let (Some(id), session) = (id_of(&held.database), &mut *self.session) else {
            return;
        };
        let (epoch, is_usable) = (Epoch(held.epoch), !held.is_copying && !held.is_damaged);
        if let Some(database) = self.hosted.group.catalog.get(id) {
            let version = Version(held.version);
            let is_of_history = database.epoch == epoch && version <= database.published.load().version;
            database.set_at_standby((is_usable && is_of_history).then_some(version));
        }
        if held.is_leaving && !held.is_copying {
            self.feed.leaving.lock().1.insert((id, epoch));
        }
        if held.is_copying {
            session.pulling.entry(id).or_insert(0);
        } else if let Some(since_ms) = session.pulling.remove(&id) {
            session.due.insert(id, since_ms);
        } else if held.is_damaged {
            session.due.entry(id).or_insert(session.taken_ms);
        }
        let at_ms = session.known.get(&id).map_or(0, |(_, at_ms)| *at_ms);
        session.known.insert(id, (held, at_ms));
    }

    /// Whether the group's archive has failed for as long as a dead group would be silent.
    fn lacks_store(&self, terms: Witnessed) -> bool {
        let limit = Duration::from_millis(terms.promote_after_ms);
        self.hosted.archived.loss_window() >= limit
            && self.hosted.group.since_renewal().is_none_or(|age| age >= limit)
    }

    /// Takes the next step of a handover, to a standby that has confirmed the last reply.
    ///
    /// INVARIANT: no write is acknowledged after the group yields, and the standby has confirmed a complete
    /// reply from after that. Tested by `a_source_that_loses_only_its_bucket_hands_over_every_write`.
    async fn hand_over(&mut self, successor: &Successor) -> Result<(), group::Error> {
        let group = &self.hosted.group;
        let Some((index, terms)) = group
            .catalog
            .witnessed()
            .filter(|_| group.catalog.replaced_by().is_none())
        else {
            return Ok(());
        };
        let limit = super::lease::YIELD_MAX + Duration::from_millis(terms.promote_after_ms);
        let may_try = self.feed.yielded_at.lock().is_none_or(|at| at.elapsed() > limit);
        let is_confirmed = self.session.was_complete && self.session.replied.is_some_and(|it| it.0 == index);
        match terms.phase {
            Phase::Serving if may_try && self.session.pulling.is_empty() && self.lacks_store(terms) => {
                *self.feed.yielded_at.lock() = Some(Instant::now());
                let yielding = Witnessed {
                    phase: Phase::Yielding,
                    ..terms
                };
                group.set_setting(None, "", Some(&yielding)).await
            }
            Phase::Yielding if is_confirmed => {
                tracing::warn!(group = %group.name, successor = %successor.group, "the object store is unavailable; handing all databases over to the standby");
                self.session.replied = None;
                super::lease::note_replaced(group, successor).await
            }
            _ => Ok(()),
        }
    }

    /// Compares the databases that are due, the longest-waiting first, and then those of the first sweep.
    async fn updates(&mut self, at_ms: u64) -> Vec<Update> {
        let (catalog, session) = (&self.hosted.group.catalog, &mut *self.session);
        for id in catalog.take_touched() {
            session.due.entry(id).or_insert(session.taken_ms);
        }
        session.taken_ms = at_ms;
        session.unswept.get_or_insert_with(|| {
            let own = catalog
                .all()
                .into_iter()
                .filter(|it| it.holds_name())
                .map(|it| it.id);
            Vec::from_iter(HashSet::<_>::from_iter(own.chain(session.known.keys().copied())))
        });
        let mut due = Vec::from_iter(session.due.iter().map(|(id, since_ms)| (*since_ms, *id)));
        due.sort_unstable_by(|a, b| b.cmp(a));
        let (mut updates, mut bytes, began) = (Vec::new(), 0, Instant::now());
        let mut examined = HashSet::new();
        while updates.len() + AT_ONCE <= UPDATES_MAX
            && bytes < REPLY_BYTES
            && began.elapsed() < READ_TIMEOUT / 4
        {
            let session = &mut *self.session;
            let next = || due.pop().or_else(|| Some((0, session.unswept.as_mut()?.pop()?)));
            let mut some = Vec::from_iter(std::iter::from_fn(next).take(AT_ONCE));
            if some.is_empty() {
                break;
            }
            some.retain(|(_, id)| examined.insert(*id));
            for (_, id) in &some {
                session.due.remove(id);
            }
            // The end of a pull makes its database due again.
            some.retain(|(_, id)| !session.pulling.contains_key(id));
            let found = join_all(some.iter().map(|(_, id)| self.compare(*id, at_ms))).await;
            for ((since_ms, id), update) in some.into_iter().zip(found) {
                let Some(update) = update else { continue };
                bytes += self.note_sent(id, &update, (since_ms, at_ms));
                updates.push(update);
            }
        }
        updates
    }

    /// Returns the size of the update.
    fn note_sent(&mut self, id: DatabaseId, update: &Update, (since_ms, at_ms): (u64, u64)) -> u64 {
        let session = &mut *self.session;
        if let Some((held, _)) = session.known.get(&id).filter(|_| !update.is_leaving) {
            self.feed.leaving.lock().1.remove(&(id, Epoch(held.epoch)));
        }
        match &update.task {
            Some(Task::Apply(batch)) => {
                session.known.entry(id).and_modify(|known| known.1 = at_ms);
                return batch.bytes();
            }
            Some(Task::Pull(_)) => {
                session.pulling.insert(id, since_ms);
                (self.hosted.group.catalog.get(id)).inspect(|it| it.set_at_standby(None));
            }
            Some(Task::Remove(_)) | None => drop(session.known.remove(&id)),
        }
        0
    }

    /// The removal of the copy of a database that this group does not serve. `None` while the copy must stay.
    async fn removal(&self, id: DatabaseId, held: &Held) -> Option<Update> {
        let (group, catalog) = (&self.hosted.group, &self.hosted.group.catalog);
        let is_arriving = catalog.moves.arrival_of(id).is_some();
        let (is_dropped, kept) = match catalog.get(id) {
            Some(database) if database.is_dropped() => (true, None),
            Some(moved) if !moved.holds_name() && injected_bug::is_active(InjectedBug::EarlyRelease) => {
                (false, None)
            }
            _ if held.is_ahead || is_arriving || catalog.kept_copy(id).is_some() => return None,
            // It has arrived just now, and is compared again.
            Some(database) if database.holds_name() => return None,
            // A move keeps the last version. A takeover may have lost some.
            Some(moved) if held.is_leaving || moved.epoch != Epoch(held.epoch) => (false, None),
            Some(moved) => (false, Some(moved.published.load().version)),
            None if group.incarnation == GroupHistory::First.incarnation() => (true, None),
            // A database that a recovery has lost still has its owner. After a failure, a later session asks
            // again.
            None => match timeout(READ_TIMEOUT, self.hosted.chains.current(id))
                .await
                .ok()?
                .ok()?
            {
                Some(owner) if !owner.is_dropped() => (false, Some(Version(0))),
                _ => (true, None),
            },
        };
        Some(Update {
            database: Bytes::copy_from_slice(id.as_bytes()),
            is_leaving: false,
            task: Some(Task::Remove(is_dropped)),
            shared_version: lost_after(held, kept),
        })
    }

    /// What the standby must do to have the database as it is now.
    async fn compare(&self, id: DatabaseId, at_ms: u64) -> Option<Update> {
        let (database, known) = (self.hosted.group.catalog.get(id), self.session.known.get(&id));
        // The state is read last, because a drop changes it before it empties the version.
        let newest = database.as_ref().map(|it| it.published.load_full());
        let (Some(database), Some(newest)) = (database.as_ref().filter(|it| it.holds_name()), newest) else {
            return self.removal(id, &known?.0).await;
        };
        if known.is_some_and(|(held, _)| held.is_ahead) {
            return None;
        }
        let shared = known.and_then(|(held, _)| lost_after(held, database.kept_of(Epoch(held.epoch))));
        let update = |is_leaving, task| Update {
            database: Bytes::copy_from_slice(id.as_bytes()),
            is_leaving,
            task: Some(task),
            shared_version: shared,
        };
        let is_leaving = database.is_leaving();
        let wanted = Wanted {
            name: database.name.to_string(),
            epoch: database.epoch.0,
        };
        let continues = |(held, _): &&(Held, u64)| {
            let version = Version(held.version);
            held.epoch == database.epoch.0
                && !held.is_damaged
                && version <= newest.version
                // The pages of a restore in place have old versions.
                && !(Version(1)..database.policy().restored()).contains(&version)
        };
        let Some((held, held_ms)) = known.filter(continues) else {
            return Some(update(is_leaving, Task::Pull(wanted)));
        };
        if (held.version, held.settings, held.usage, held.is_leaving)
            == (
                newest.version.0,
                database.settings_hash(),
                database.usage_hash(),
                is_leaving,
            )
        {
            return None;
        }
        let read = async {
            let group = &self.hosted.group;
            let mut cursor = Cursor::at(database.epoch, Version(held.version), held.page_count, *held_ms);
            let pull = Pull {
                at_ms,
                bytes_max: REPLY_BYTES / READS_MAX,
                records_kept_ms: self.placement.node.options().database.keys_kept_for.as_millis() as u64,
            };
            let mut all = Batch {
                offer: group.catalog.offer_at(&newest, None, database, None)?,
                ..Batch::default()
            };
            // The standby counts the records itself.
            all.offer.expiries.clear();
            // Its copy has the secret already.
            all.offer.secret.clear();
            for _ in 0..READS_MAX {
                let mut batch = cursor.advance(&group.pages, &newest, pull).await.ok()?;
                all.pages.append(&mut batch.pages);
                all.records.append(&mut batch.records);
                if batch.ends_pass {
                    open_records(group, id, &mut all.records).await.ok()?;
                    return Some(all);
                }
            }
            None
        };
        // The pull meets the same failure, and reports it.
        let batch = timeout(READ_TIMEOUT, read).await.ok().flatten();
        Some(update(
            is_leaving,
            batch.map_or(Task::Pull(wanted), |it| Task::Apply(Box::new(it))),
        ))
    }
}

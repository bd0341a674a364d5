//! The task of a standby's leader. It polls the source and logs its changes, until it takes over or the source
//! is removed.

use super::copies::Copies;
use super::takeover::Watch;
use super::{Reporter, confirm_leader, divergence, id_of, log, rejoin, step};
use crate::copy::{Remote, json};
use crate::driver::StepError;
use crate::{Placement, shortened};
use bytes::Bytes;
use orion_api::admin::TransferRequest;
use orion_api::{Code, DatabaseId, Version};
use orion_core::entry::{
    self, CommitBody, CopyUpdate, FollowAction, FollowProgress, FollowStep, PageChange, PageContent,
};
use orion_core::follow::{Reply, Request, Task};
use orion_core::page::{self, PageNo};
use orion_core::transfer::{Batch, from_reply, to_text};
use orion_engine::node::Hosted;
use orion_group::group::PartsHash;
use orion_group::group::pair::{Following, Holding, SourceGroup};
use orion_storage::store::Error as StoreError;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};

/// LIMIT: the copies that one request reports. The source accepts 64 KiB.
const HELD_MAX: usize = 512;

/// The size at which a log entry ends.
const ENTRY_BYTES: usize = 1 << 20;

/// The first and the longest time that the source has for a reply. It doubles after each timeout.
const REPLY_TIMEOUT: [Duration; 2] = [Duration::from_secs(5), Duration::from_secs(80)];

/// The pause before a new session.
const RETRY_AFTER: Duration = Duration::from_millis(250);

/// How long the answer of the standby's own store to a probe is awaited, and counts.
const PROBE: Duration = Duration::from_secs(2);

/// Runs until the group follows no source in another root.
pub(crate) async fn run(placement: Arc<Placement>, hosted: Arc<Hosted>) {
    let catalog = &hosted.group.catalog;
    // An earlier leader's last promise was confirmed before this term began.
    let watch = Watch::new(&placement, &hosted);
    placement.pairs.errors.lock().remove(&hosted.group.name);
    while let Some(following) = catalog.following() {
        let copies = Copies::new(&placement, &hosted);
        let pulls = copies.guard();
        let situation = || {
            let now = catalog.following().map(|it| {
                (
                    it.pair,
                    it.source.clone(),
                    it.other_urls.clone(),
                    it.is_ending,
                    it.discards,
                )
            });
            (
                now,
                catalog
                    .remote_takeover()
                    .map(|it| (it.takeover.id, it.takeover.status)),
            )
        };
        let (mut changes, before) = (catalog.placement_changes(), situation());
        let changed = async { while situation() == before && changes.changed().await.is_ok() {} };
        let work = async {
            match catalog.remote_takeover() {
                Some(record) if catalog.is_taking_over() => return watch.take_over(&following, record).await,
                _ if following.is_ending => copies.remove_all().await?,
                Some(_) => watch.tell_source(&following, &copies).await?,
                None if following.discards => return rejoin::discard(&placement, &hosted).await,
                None => {
                    let mut poller = Poller {
                        placement: &placement,
                        hosted: &hosted,
                        copies: &copies,
                        watch: &watch,
                        probed: None,
                    };
                    divergence::report(&placement, &hosted);
                    tokio::join!(
                        poller.run(&following),
                        copies.tidy(),
                        copies.adopt_departures(),
                        watch.run()
                    );
                    return Ok(());
                }
            }
            let _one = placement.reserving.lock().await;
            if situation() == before {
                hosted.group.set_setting::<Following>(None, "", None).await?;
            }
            Ok(())
        };
        let outcome = tokio::select! { outcome = work => outcome, () = changed => Ok(()) };
        drop(pulls);
        if let Err(error) = outcome {
            placement.pairs.report(
                &hosted.group.name,
                Reporter::Poll,
                Some(shortened(StoreError::lasting_text(&error))),
            );
            sleep(4 * RETRY_AFTER).await;
        }
    }
}

struct Poller<'a> {
    placement: &'a Placement,
    hosted: &'a Hosted,
    copies: &'a Arc<Copies>,
    watch: &'a Watch<'a>,
    /// When the group's own store last answered.
    probed: Option<Instant>,
}

impl Poller<'_> {
    /// Runs one session after another.
    async fn run(&mut self, following: &Following) {
        let mut limit = REPLY_TIMEOUT[0];
        loop {
            let Err(error) = self.session(following, &mut limit).await;
            // That is what a new leader of the source answers.
            if !matches!(&error, StepError::Source(error) if error.code() == Some(Code::StreamExpired)) {
                let error = shortened(StoreError::lasting_text(&error));
                self.placement
                    .pairs
                    .report(&self.hosted.group.name, Reporter::Poll, Some(error));
                self.placement.pairs.note_failure(&self.hosted.group.name);
                sleep(RETRY_AFTER).await;
            }
        }
    }

    async fn session(
        &mut self,
        following: &Following,
        limit: &mut Duration,
    ) -> Result<std::convert::Infallible, StepError> {
        let (group, pairs) = (&self.hosted.group, &self.placement.pairs);
        let remote = Remote::to(self.hosted, &pairs.source(&group.name, following), following.pair)?;
        let mut request = Request {
            session: rand::random(),
            ..Request::default()
        };
        // The first request is empty, so that an unreachable source costs no list.
        let (mut unreported, mut is_listing) = (Vec::new(), true);
        loop {
            if request.round == 1 {
                unreported = Vec::from_iter(group.catalog.settings::<Holding>().iter().map(|it| it.database));
                unreported.extend(self.copies.running());
            }
            let reported = unreported.split_off(unreported.len().saturating_sub(HELD_MAX));
            request.held = reported.into_iter().map(|id| self.copies.held(id)).collect();
            is_listing &= request.round == 0 || !unreported.is_empty();
            request.is_listing = is_listing;
            let (asked, message) = (
                Instant::now(),
                TransferRequest::Follow {
                    request: to_text(&request),
                },
            );
            let Ok(reply) = timeout(*limit, remote.send(&message)).await else {
                *limit = REPLY_TIMEOUT[1].min(*limit * 2);
                return Err(StepError::State("the source does not answer"));
            };
            let damaged = StepError::State("a reply of the source does not match its checksum");
            let reply: Reply = from_reply(&reply?).ok_or(damaged)?;
            *limit = (asked.elapsed() * 4).clamp(REPLY_TIMEOUT[0], REPLY_TIMEOUT[1]);
            let (lacks_store, is_handed_over) = (
                reply.lacks_store,
                reply.is_replaced && reply.complete_until_ms == reply.at_ms,
            );
            let now = self.note_source(&reply).await?;
            let applied = self.apply(reply).await?;
            // The source expects what it has sent to be confirmed at once, so those come first.
            unreported.extend(self.copies.take_ended());
            unreported.extend(applied);
            pairs.report(&group.name, Reporter::Poll, None);
            let problem = [Reporter::Copy, Reporter::Failover, Reporter::Divergence]
                .map(|it| pairs.error(&group.name, it));
            request.problem = problem.into_iter().flatten().next().unwrap_or_default();
            if is_handed_over {
                self.watch.accept_handover(&now).await?;
            }
            self.await_capacity().await;
            let offers = lacks_store && self.can_take_over(&now).await;
            request.offers = if offers { json(&now.own) } else { Bytes::new() };
            confirm_leader(group).await?;
            request.promises = self.watch.promise();
            request.round += 1;
        }
    }

    /// Logs what has changed about the source's group.
    ///
    /// INVARIANT: the terms of the lease are in the log before a promise refers to them.
    async fn note_source(&self, reply: &Reply) -> Result<Arc<Following>, StepError> {
        let group = &self.hosted.group;
        let described: SourceGroup = serde_json::from_slice(&reply.group)
            .map_err(|_| StepError::State("a reply of the source is malformed"))?;
        if described.is_encrypted && !group.catalog.is_encrypted() {
            return Err(StepError::State(
                "the source encrypts its data and this group does not; turn encryption on here",
            ));
        }
        let following = || {
            group
                .catalog
                .following()
                .ok_or(StepError::State("the source was removed"))
        };
        let before = following()?;
        let covered_from_ms = before.next_covered_from(&described, reply.at_ms);
        if before.group != described || before.covered_from_ms != covered_from_ms {
            let _one = self.placement.reserving.lock().await;
            let next = Following {
                group: described,
                covered_from_ms,
                ..(*following()?).clone()
            };
            group.set_setting(None, "", Some(&next)).await?;
        }
        following()
    }

    /// Logs a reply, or starts the work that it asks for. Returns the databases to report.
    async fn apply(&self, reply: Reply) -> Result<Vec<DatabaseId>, StepError> {
        let group = &self.hosted.group;
        let (mut steps, mut bytes, mut applied, mut gone) = (Vec::new(), 0, Vec::new(), Vec::new());
        let has_divergence = reply.updates.iter().any(|it| it.shared_version.is_some());
        for update in reply.updates {
            let malformed = StepError::State("a reply of the source is malformed");
            let (id, task) = id_of(&update.database).zip(update.task).ok_or(malformed)?;
            if let Some(shared) = update.shared_version
                && divergence::holds_copy(self.hosted, id, Version(shared)).await?
            {
                applied.push(id);
                continue;
            }
            match task {
                Task::Pull(wanted) => self.copies.start(id, &wanted, update.is_leaving)?,
                Task::Remove(is_dropped) => {
                    steps.push(step(id, FollowAction::Remove(())));
                    gone.push((id, is_dropped));
                }
                Task::Apply(batch) => {
                    for (size, step) in self.steps_of(id, *batch, update.is_leaving).await? {
                        if bytes > 0 && bytes + size > ENTRY_BYTES {
                            log(group, std::mem::take(&mut steps), None).await?;
                            bytes = 0;
                        }
                        steps.push(step);
                        bytes += size;
                    }
                    applied.push(id);
                }
            }
        }
        let progress = FollowProgress {
            complete_until_ms: reply.complete_until_ms,
            heard_ms: reply.at_ms,
            incarnation: group.incarnation.0,
        };
        log(group, steps, Some(progress)).await?;
        self.copies.note_gone(gone);
        if has_divergence {
            divergence::report(self.placement, self.hosted);
        }
        Ok(applied)
    }

    /// The steps that apply a batch to a copy, with their sizes. They are sealed with this root's key.
    async fn steps_of(
        &self,
        id: DatabaseId,
        batch: Batch,
        is_leaving: bool,
    ) -> Result<Vec<(usize, FollowStep)>, StepError> {
        let (group, offer) = (&self.hosted.group, batch.offer);
        let copy = group
            .catalog
            .followed(id)
            .ok_or(StepError::State("a copy was removed"))?;
        group.prepare_key(&copy).await?;
        let key = group.sealing_key(id);
        let page_bytes = offer.page_size as usize;
        let change = |page: orion_core::transfer::Page| {
            let no = PageNo::new(page.number).filter(|_| page.image.len() == page_bytes)?;
            let mut change = PageChange {
                number: page.number,
                checksum: page::checksum(id, no, &page.image).0,
                content: Some(PageContent::Image(page.image)),
            };
            key.iter()
                .for_each(|key| key.seal_change(&mut change, Version(offer.version)));
            Some(change)
        };
        let pages = batch.pages.into_iter().map(change).collect::<Option<Vec<_>>>();
        let pages = pages.ok_or(StepError::State("a reply of the source has a malformed page"))?;
        let (mut records, transaction) = (batch.records, rand::random());
        if let Some(key) = &key {
            records
                .iter_mut()
                .filter(|it| !it.value.is_empty())
                .for_each(|it| key.seal_record(it));
        }
        let mut chunks = pages.chunks(ENTRY_BYTES / page_bytes.max(1));
        let last = chunks.next_back().unwrap_or_default().to_vec();
        let part = |(part, pages): (usize, &[PageChange])| entry::Pages {
            transaction,
            part: part as u32,
            pages: pages.to_vec(),
            ..entry::Pages::default()
        };
        let parts = Vec::from_iter(chunks.enumerate().map(part));
        let size = last.len() * page_bytes + records.iter().map(|it| it.value.len()).sum::<usize>();
        let changes = CommitBody {
            base_version: copy.published.load().version.0,
            page_count: offer.page_count,
            page_size: offer.page_size,
            pages: last,
            records,
            transaction,
            parts: parts.len() as u32,
            parts_hash: Bytes::copy_from_slice(&PartsHash::of(&parts).finish()),
            ..CommitBody::default()
        };
        let update = CopyUpdate {
            offer,
            changes: Some(changes),
            is_leaving,
        };
        let parts = parts
            .into_iter()
            .map(|part| (ENTRY_BYTES, step(id, FollowAction::Part(part))));
        Ok(parts
            .chain([(size, step(id, FollowAction::Update(Box::new(update))))])
            .collect())
    }

    /// Waits while the overlays are at the node's limit, as writes do.
    async fn await_capacity(&self) {
        let (node, group) = (&self.placement.node, &self.hosted.group);
        let most = node.options().overlay_node_bytes;
        while node.groups.overlay_bytes_before(most) >= most {
            let error = "the standby's object store cannot keep up with the source".to_owned();
            self.placement
                .pairs
                .report(&group.name, Reporter::Poll, Some(error));
            group.catalog.request_materialization();
            sleep(RETRY_AFTER).await;
        }
    }

    /// A source must not hand over to a group whose store is failing too.
    async fn can_take_over(&mut self, following: &Following) -> bool {
        if self.probed.is_none_or(|at| at.elapsed() > PROBE) {
            let probe = timeout(PROBE, self.hosted.store_knows_group()).await;
            self.probed = matches!(probe, Ok(Ok(true))).then(Instant::now);
        }
        self.probed.is_some() && self.placement.remote_obstacles(self.hosted, following).is_empty()
    }
}

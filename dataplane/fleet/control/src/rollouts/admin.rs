//! The admin API's operations for rollouts.

use super::board::{Hold, Verdict};
use super::records::{Chunk, INDEX, Index, Record, Signal, Title};
use super::{Rollouts, invalid, unavailable};
use crate::admin::error;
use async_trait::async_trait;
use futures::future::try_join_all;
use orion_api::admin::{
    ChangeRollout, GetRolloutReport, ROLLOUT_FORMAT, Rollout, RolloutAction, RolloutList, RolloutPlan,
    RolloutReport, StartRollout,
};
use orion_api::{Code, RolloutName};
use orion_core::clock::now_ms;
use orion_migrate::Files;
use orion_web::admin::{Error, RolloutAdmin};
use std::time::Duration;
use uuid::Uuid;

/// LIMIT: the rollouts that have not ended. Each has a driver on every leader.
const OPEN_MAX: usize = 16;

/// LIMIT: the rollouts in the index. A new one replaces the oldest ended rehearsal, or else the oldest ended
/// rollout.
const KEPT_MAX: usize = 64;

/// A page of a report ends with the chunk that gives it this many entries.
const PAGE: usize = 2000;

#[async_trait]
impl RolloutAdmin for Rollouts {
    /// CRASH: the files are stored before the index names them, and stay in the store if it never does.
    async fn start_rollout(&self, name: RolloutName, request: StartRollout) -> Result<Rollout, Error> {
        self.check_may_change()?;
        let plan = &request.plan;
        plan.check().map_err(invalid)?;
        let migrations = Files::from_request(&request)
            .and_then(|files| files.migrations())
            .map_err(invalid)?;
        let groups = self.groups(Duration::ZERO).await?;
        if let Some(group) = plan.select.group.as_ref().filter(|group| !groups.contains(group)) {
            return Err(Error::new(
                Code::NotFound,
                format!("there is no group \"{group}\" with databases"),
            ));
        }
        let lasting = RolloutPlan {
            max_failures: 0,
            rate: None,
            ..plan.clone()
        };
        let digested = serde_json::to_vec(&(migrations.checksum(), lasting)).map_err(invalid)?;
        let new = Record {
            name: name.clone(),
            id: Uuid::new_v4(),
            digest: blake3::hash(&digested).to_string(),
            created_at_ms: now_ms(),
            ended_at_ms: None,
            first_end_ms: None,
            groups,
            revision: 1,
            attempt: 0,
            is_rehearsal: plan.rehearse,
            is_paused: false,
            is_cancelled: false,
            approved_waves: 0,
            last_key: None,
            max_failures: plan.max_failures,
            rate: plan.rate,
        };
        let title = Title {
            plan: plan.clone(),
            last_file: migrations.newest().map(ToString::to_string).unwrap_or_default(),
        };
        let mut index: Index = self.read(INDEX).await?.unwrap_or_default();
        if index.named(&name).is_none() && index.has_room() {
            self.journal
                .put(&new.request(), &request)
                .await
                .map_err(unavailable)?;
            self.journal
                .put(&new.title(), &title)
                .await
                .map_err(unavailable)?;
            index = self
                .journal
                .change(INDEX, &mut |index: &mut Index| index.add(&new))
                .await
                .map_err(unavailable)?;
        }
        let record = match index.named(&name) {
            Some(record) if record.digest == new.digest => record.clone(),
            Some(_) => {
                let message = format!(
                    "the rollout \"{name}\" exists with other files or another plan; choose another name"
                );
                return Err(Error::new(Code::ObjectConflict, message));
            }
            None => {
                let message =
                    format!("{OPEN_MAX} rollouts have not ended; cancel or finish one of them first");
                return Err(Error::new(Code::Quota, message));
            }
        };
        self.signal().await?;
        self.describe(record).await
    }

    async fn list_rollouts(&self) -> Result<RolloutList, Error> {
        let index: Index = self.read(INDEX).await?.unwrap_or_default();
        let rollouts = index
            .rollouts
            .into_iter()
            .rev()
            .map(|record| self.describe(record));
        Ok(RolloutList {
            rollouts: try_join_all(rollouts).await?,
        })
    }

    async fn get_rollout(&self, name: RolloutName) -> Result<Rollout, Error> {
        self.describe(self.find(&name).await?).await
    }

    async fn change_rollout(&self, name: RolloutName, change: ChangeRollout) -> Result<Rollout, Error> {
        self.check_may_change()?;
        let before = self.find(&name).await?;
        match &change.idempotency_key {
            Some(key) if key.len() > 128 => return Err(invalid("an idempotency key has at most 128 bytes")),
            key @ Some(_) if *key == before.last_key => return self.describe(before).await,
            _ => {}
        }
        let title = self.need(&before.title()).await?;
        let board = self.board(before.clone(), title, Duration::MAX).await?;
        let verdict = board.verdict();
        let is_over = before.is_cancelled || before.ended_at_ms.is_some();
        let retries = change.action == Some(RolloutAction::Resume)
            && !before.is_cancelled
            && match before.ended_at_ms {
                Some(_) => !before.is_rehearsal && self.describe(before.clone()).await?.total.failed > 0,
                None => verdict == Verdict::Hold(Hold::Failures),
            };
        if is_over && !retries {
            return match (change.action, before.is_cancelled) {
                (Some(RolloutAction::Cancel), true) | (Some(RolloutAction::Resume), false) => {
                    self.describe(before).await
                }
                _ => Err(Error::new(
                    Code::ObjectConflict,
                    format!("the rollout \"{name}\" has ended"),
                )),
            };
        }
        let approved = match (change.action, verdict) {
            (Some(RolloutAction::Resume), Verdict::Hold(Hold::AfterWave(index) | Hold::EmptyWave(index))) => {
                index as u32 + 1
            }
            _ => 0,
        };
        let mut apply = |index: &mut Index| {
            let Some(record) = index.with_id(before.id) else {
                return;
            };
            if retries {
                record.first_end_ms = record.first_end_ms.or(record.ended_at_ms);
                (record.attempt, record.ended_at_ms) = (record.attempt.max(before.attempt + 1), None);
            } else if record.ended_at_ms.is_some() {
                return;
            }
            match change.action {
                Some(RolloutAction::Cancel) => record.is_cancelled = true,
                Some(action) => record.is_paused = action == RolloutAction::Pause,
                None => {}
            }
            record.approved_waves = record.approved_waves.max(approved);
            record.last_key = change.idempotency_key.clone().or(record.last_key.take());
            record.max_failures = change.max_failures.unwrap_or(record.max_failures);
            record.rate = change.rate.or(record.rate).filter(|rate| *rate > 0);
            record.revision += 1;
        };
        let mut index = self
            .journal
            .change(INDEX, &mut apply)
            .await
            .map_err(unavailable)?;
        self.signal().await?;
        self.describe(index.with_id(before.id).ok_or_else(|| missing(&name))?.clone())
            .await
    }

    async fn rollout_report(
        &self,
        name: RolloutName,
        query: GetRolloutReport,
    ) -> Result<RolloutReport, Error> {
        let record = self.find(&name).await?;
        let parse = |after: &str| {
            after
                .split_once('.')
                .and_then(|(group, chunk)| group.parse().ok().zip(chunk.parse().ok()))
        };
        let start = query.after.as_deref().map_or(Some((0, 0)), parse);
        let (mut group, mut number): (usize, u64) =
            start.ok_or_else(|| invalid("after is not the next of a page"))?;
        let mut report = RolloutReport::default();
        while let Some(group_name) = record.groups.get(group) {
            if report.entries.len() >= PAGE {
                report.next = Some(format!("{group}.{number}"));
                break;
            }
            match self.read::<Chunk>(&record.chunk(group_name, number)).await? {
                Some(chunk) => {
                    report.entries.extend(chunk.rows.into_iter().map(|row| row.entry));
                    number += 1;
                }
                None => (group, number) = (group + 1, 0),
            }
        }
        Ok(report)
    }
}

impl Rollouts {
    /// Only the home group's leader can change the [`Signal`].
    fn check_may_change(&self) -> Result<(), Error> {
        let home = &self.node.home;
        let failed = |why| error(&home.group.name, why);
        home.group.check_leads().map_err(|why| failed(why.into()))?;
        home.check_format("a rollout", ROLLOUT_FORMAT).map_err(failed)
    }

    async fn signal(&self) -> Result<(), Error> {
        let home = &self.node.home;
        let change = home.changing_objects.begin().await;
        let set = home
            .group
            .set_setting(Some(change), "", Some(&Signal(Uuid::new_v4())))
            .await;
        self.changes.send_replace(());
        set.map_err(|why| error(&home.group.name, why.into()))
    }

    async fn find(&self, name: &RolloutName) -> Result<Record, Error> {
        let index: Index = self.read(INDEX).await?.unwrap_or_default();
        index.named(name).cloned().ok_or_else(|| missing(name))
    }

    async fn describe(&self, record: Record) -> Result<Rollout, Error> {
        if record.ended_at_ms.is_some() {
            return self.need(&record.result()).await;
        }
        let title = self.need(&record.title()).await?;
        Ok(self.board(record, title, Duration::MAX).await?.describe())
    }
}

impl Index {
    fn named(&self, name: &RolloutName) -> Option<&Record> {
        self.rollouts.iter().find(|record| record.name == *name)
    }

    fn has_room(&self) -> bool {
        self.rollouts
            .iter()
            .filter(|record| record.ended_at_ms.is_none())
            .count()
            < OPEN_MAX
    }

    fn add(&mut self, new: &Record) {
        if self.named(&new.name).is_none() && self.has_room() {
            self.rollouts.push(new.clone());
        } else if self.with_id(new.id).is_none() && !self.expired.contains(&new.id) {
            self.expired.push(new.id);
        }
        let ended = self.rollouts.iter().filter(|record| record.ended_at_ms.is_some());
        let oldest = ended
            .min_by_key(|record| !record.is_rehearsal)
            .map(|record| record.id);
        if let Some(id) = oldest.filter(|_| self.rollouts.len() > KEPT_MAX) {
            self.expire(id);
        }
    }
}

fn missing(name: &RolloutName) -> Error {
    Error::new(
        Code::NotFound,
        format!("there is no rollout \"{name}\"; `orion rollout list` lists them"),
    )
}

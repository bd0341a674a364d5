//! Chooses the version at which each database comes back, and says what that costs.
//!
//! A database first gets the newest version that any of its intact checkpoints and the later commits lead to. If
//! that has a transaction whose part in another database cannot be reached, the database is *held back* to before
//! the transaction. It then lacks its later transactions too, so the check repeats until nothing changes.

use super::stored;
use super::strays::{Holder, Holders};
use super::survey::{Survey, Timeline};
use crate::archive::recover::{for_each, until_confirmed};
use crate::archive::{Error, Recovery};
use crate::group::{Database, Replay};
use orion_api::{DatabaseId, DatabaseName, Version};
use orion_core::entry::{TIE_FORMAT, Tie, TransactionPart};
use orion_storage::base::{Bases, Checkpoint};
use orion_storage::owner::{Loss, LossKind, Target};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Returns the target of each database that comes back, and the losses. `state` is that of the survey. The `blank`
/// databases have lost the entry that brought them to the group.
pub(super) async fn choose(
    recovery: &Recovery,
    state: &Replay,
    survey: &Survey,
    holders: &Holders,
    blank: &[DatabaseId],
) -> Result<(BTreeMap<DatabaseId, Target>, Vec<Loss>), Error> {
    let mut databases = state.databases();
    databases.retain(|database| database.is_owned());
    let find = |database: Arc<Database>| Candidate::find(recovery, state, survey, database);
    let found = for_each("looking for their newest pages", databases, find).await?;
    let mut choice = Choice {
        recovery,
        holders,
        ties: survey.ties.clone(),
        candidates: BTreeMap::new(),
    };
    for mut candidate in found {
        choice.ties.append(&mut candidate.new_ties);
        choice.candidates.insert(candidate.database.id, candidate);
    }
    while choice.hold_back_halves().await? {}
    let mut losses = choice.splits();
    let mut targets = BTreeMap::new();
    for (id, candidate) in &choice.candidates {
        let is_gone = blank.contains(id) && candidate.target.version == Version(0);
        let mut kinds = candidate.losses(survey);
        if is_gone {
            kinds = vec![LossKind::Database];
        } else {
            kinds.extend(blank.contains(id).then_some(LossKind::Settings));
            targets.insert(*id, candidate.target);
        }
        let name = &candidate.database.name;
        if choice.stays(&candidate.database) {
            losses.extend(kinds.into_iter().map(|kind| loss(name, kind)));
        } else if candidate.dropped_at > Some(candidate.target.version) {
            losses.insert(loss(name, LossKind::DroppedWrites));
        }
    }
    Ok((targets, losses.into_iter().collect()))
}

fn loss(name: &DatabaseName, kind: LossKind) -> Loss {
    let name = name.clone();
    Loss { kind, name }
}

/// The targets of all databases, while they are being lowered.
struct Choice<'a> {
    recovery: &'a Recovery,
    holders: &'a Holders,
    ties: Vec<Tie>,
    candidates: BTreeMap<DatabaseId, Candidate>,
}

impl<'a> Choice<'a> {
    /// The name and the owner of a database that is not dropped.
    fn holder(&self, id: DatabaseId) -> Option<&'a Holder> {
        self.holders.get(&id).filter(|holder| !holder.owner.is_dropped())
    }

    /// Whether a database was neither dropped nor moved away.
    fn stays(&self, database: &Database) -> bool {
        (self.holder(database.id)).is_some_and(|holder| holder.owner.epoch <= database.epoch)
    }

    /// The database whose target decides about a part. A database that has left, or that has changed its epoch
    /// since, has all its parts.
    fn deciding(&self, part: &TransactionPart) -> Option<&Candidate> {
        let candidate = self.candidates.get(&part.database)?;
        (candidate.database.epoch == part.epoch && self.stays(&candidate.database)).then_some(candidate)
    }

    /// The part of a tie that is kept and the one that is not, if the targets split it between two databases that
    /// are not dropped.
    fn halves(&self, tie: &Tie) -> Option<[(TransactionPart, &'a Holder); 2]> {
        let is_kept = |part: &TransactionPart| {
            (self.deciding(part)).is_none_or(|candidate| candidate.target.version >= part.version)
        };
        let own = (tie.own, self.holder(tie.own.database)?);
        let other = (tie.other, self.holder(tie.other.database)?);
        match (is_kept(&tie.own), is_kept(&tie.other)) {
            (true, false) => Some([own, other]),
            (false, true) => Some([other, own]),
            _ => None,
        }
    }

    /// Holds back each database that has one half of a transaction. Returns whether any target has changed.
    async fn hold_back_halves(&mut self) -> Result<bool, Error> {
        let mut has_changed = false;
        for position in 0..self.ties.len() {
            if let Some([(kept, _), (_, lacking)]) = self.halves(&self.ties[position])
                && self.deciding(&kept).is_some()
                && let Some(candidate) = self.candidates.get_mut(&kept.database)
                && candidate.hold_back(self.recovery, kept.version).await?
            {
                candidate.held_for = Some(lacking.name.clone());
                self.ties.append(&mut candidate.new_ties);
                has_changed = true;
            }
        }
        Ok(has_changed)
    }

    /// The transactions that stay split, because the database with the kept part is in another group, or has no
    /// earlier state any more.
    fn splits(&self) -> BTreeSet<Loss> {
        let halves = self.ties.iter().filter_map(|tie| self.halves(tie));
        halves
            .map(|[(_, keeping), (_, lacking)]| loss(&lacking.name, LossKind::Split(keeping.name.clone())))
            .collect()
    }
}

/// The ways in which one database can come back, and the one that is chosen.
struct Candidate {
    /// With the pages that it had at the defect or at its arrival.
    database: Arc<Database>,
    timeline: Timeline,
    /// The checkpoints that are not known to be damaged, oldest first. `None` stands for the one that it has.
    starts: Vec<Option<Checkpoint>>,
    target: Target,
    /// The ties of the chosen checkpoint, until they are taken.
    new_ties: Vec<Tie>,
    /// The database that it is held back for.
    held_for: Option<DatabaseName>,
    /// The version at which it was dropped, unless it lives or is purged.
    dropped_at: Option<Version>,
}

impl Candidate {
    /// Aims a database at its newest version. If none of its checkpoints is intact, it stays as it is, and the
    /// recovery finds its pages lost.
    async fn find(
        recovery: &Recovery,
        state: &Replay,
        survey: &Survey,
        database: Arc<Database>,
    ) -> Result<Candidate, Error> {
        let snapshot = database.published.load_full();
        let mut timeline = survey.timeline(database.id, database.epoch);
        // The pages of a database that is purged or has moved on are not the group's any more.
        let owner = recovery.chains.current(database.id).await?;
        let tombstone = owner
            .clone()
            .filter(|owner| owner.is_dropped() && owner.epoch == database.epoch.next());
        let has_pages =
            owner.is_some_and(|owner| owner.epoch.0 <= database.epoch.0 + u64::from(owner.is_dropped()));
        let mut later = Vec::new();
        if has_pages {
            later = in_bases(&recovery.pages.bases, state, &database, &timeline).await?;
            later.append(&mut timeline.images);
        }
        let own = snapshot.checkpoint.as_deref();
        later.retain(|at| own.is_none_or(|own| at != own && at.version >= own.version));
        later.sort_by_key(|at| at.version);
        timeline.newest = later
            .iter()
            .map(|at| at.version)
            .fold(timeline.newest, Version::max);
        let mut candidate = Candidate {
            target: Target {
                database: database.id,
                epoch: database.epoch,
                start: None,
                has_history: true,
                version: timeline.reach(snapshot.version),
            },
            starts: [None].into_iter().chain(later.into_iter().map(Some)).collect(),
            database,
            timeline,
            new_ties: Vec::new(),
            held_for: None,
            dropped_at: tombstone.map(|tombstone| tombstone.start_version),
        };
        if has_pages {
            candidate.aim(recovery, Version(u64::MAX)).await?;
        }
        Ok(candidate)
    }

    /// Lowers the target to before the transaction that has created `version`, if possible also to before the commit
    /// that prepared it. Returns false if no such state is left.
    async fn hold_back(&mut self, recovery: &Recovery, version: Version) -> Result<bool, Error> {
        let before = |steps| Version(version.0.saturating_sub(steps));
        Ok(self.aim(recovery, before(2)).await? || self.aim(recovery, before(1)).await?)
    }

    /// Sets the target to the newest version up to `limit` that can be reached. Returns false if there is none.
    async fn aim(&mut self, recovery: &Recovery, limit: Version) -> Result<bool, Error> {
        let snapshot = self.database.published.load_full();
        let version_of = |start: &Option<Checkpoint>| {
            start.map_or(snapshot.version, |at| at.version.max(snapshot.version))
        };
        // A later start never reaches less than an earlier one.
        while let Some(position) = self.starts.iter().rposition(|start| version_of(start) <= limit) {
            let start = self.starts[position];
            let read = || async {
                let mut ties = Vec::new();
                if let Some(at) = start.or(snapshot.checkpoint.as_deref().copied()) {
                    recovery.read_what_is_needed(&snapshot, at).await?;
                }
                if let Some(at) = start {
                    ties = stored::read(&recovery.pages.bases, at).await?.1;
                }
                Ok::<_, Error>(ties)
            };
            match until_confirmed(read, |read| read.as_ref().is_err_and(Error::is_loss)).await {
                Ok(ties) => {
                    self.new_ties = ties;
                    self.target.start = start;
                    self.target.version = self.timeline.reach(version_of(&start)).min(limit);
                    self.target.has_history =
                        self.target.version <= self.timeline.logged_until(snapshot.version);
                    return Ok(true);
                }
                Err(error) if error.is_loss() => self.starts.remove(position),
                Err(error) => return Err(error),
            };
        }
        Ok(false)
    }

    fn losses(&self, survey: &Survey) -> Vec<LossKind> {
        let version = self.target.version;
        let mut losses = Vec::from_iter(match &self.held_for {
            Some(other) => Some(LossKind::HeldBack(other.clone())),
            None if version < self.timeline.newest => Some(LossKind::Writes),
            None if !survey.shows_end_of(&self.timeline) => Some(LossKind::PossibleWrites),
            None => None,
        });
        if !self.target.has_history && survey.format_level < TIE_FORMAT {
            losses.push(LossKind::PossibleSplit);
        }
        losses
    }
}

/// The checkpoints in the bases that the database has had since the defect. A base of another epoch, or of a large
/// commit that has failed, may have versions that are not in its history.
async fn in_bases(
    bases: &Bases,
    state: &Replay,
    database: &Database,
    timeline: &Timeline,
) -> Result<Vec<Checkpoint>, Error> {
    let marker = state.catalog().import_marker(database.id);
    let abandoned = marker.and_then(|marker| marker.rebuilds.filter(|_| marker.is_abandoned));
    let mut numbers = BTreeSet::from_iter(timeline.bases.iter().copied());
    numbers.insert(database.base_epoch());
    for number in bases.numbers(database.id).await? {
        if Bases::created_in(number) == Some(database.epoch)
            && bases.is_confirmed(database.id, number).await?
        {
            numbers.insert(number);
        }
    }
    numbers.retain(|number| !Bases::is_pack(*number) && Some(*number) != abandoned);
    let mut checkpoints = Vec::new();
    for number in numbers {
        let list = || async { Ok::<_, Error>(bases.checkpoints(database.id, number).await?) };
        match until_confirmed(list, |listed| listed.as_ref().is_err_and(Error::is_loss)).await {
            Ok(listed) => checkpoints.extend(listed),
            Err(error) if error.is_loss() => {}
            Err(error) => return Err(error),
        }
    }
    Ok(checkpoints)
}

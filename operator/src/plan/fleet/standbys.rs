//! Chooses the standby groups of each of a Fleet's groups.

use super::Planner;
use super::capacity::STANDBY_SHARE;
use super::member::Member;
use orion_api::admin::STANDBY_SOURCES_MAX;
use orion_crds::condition::Status;
use orion_crds::fleet::{condition, reason};
use orion_crds::group::{self, DeletionPolicy, StandbyGroup};
use orion_plan::Finding;
use std::collections::BTreeMap;

/// LIMIT: the entries of `failover.standbyGroups`.
const NAMED_MAX: usize = 4;

/// How well a group suits as a standby. Less is better, and an earlier field outweighs all later ones.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    lacks_room: bool,
    /// Each source costs a standby memory.
    is_overloaded: bool,
    is_tight: bool,
    shares_zone: bool,
    /// A standby is replaced only for one of the reasons above.
    is_new: bool,
    sources: usize,
    databases: u64,
}

impl<'a> Planner<'a> {
    /// Returns the condition FailoverReady.
    pub(super) fn choose_standbys(&mut self) -> Option<Finding> {
        let mut sources = BTreeMap::<&str, usize>::new();
        for standby in self.own().flat_map(Member::standbys) {
            *sources.entry(standby).or_default() += 1;
        }
        // INVARIANT: a silent group keeps its standbys, because one of them is about to take it over. Tested
        // by `a_silent_group_keeps_its_standby`.
        let serves =
            |member: &&Member<'_>| member.report.is_some() && member.holds(group::condition::QUORUM_HEALTHY);
        for source in self.own().filter(serves).filter(|member| !is_released(member)) {
            let chosen = self.standbys_of(source, &sources);
            if source.standbys().eq(chosen.iter().map(|standby| standby.name)) {
                continue;
            }
            for standby in chosen
                .iter()
                .filter(|new| !source.standbys().any(|old| old == new.name))
            {
                *sources.entry(standby.name).or_default() += 1;
            }
            let describe = |standby: &&Member<'_>| {
                let room = standby.limit().saturating_sub(standby.databases());
                format!("{} (room for {room})", standby.name)
            };
            let why = match Vec::from_iter(chosen.iter().map(describe)).join(" and ") {
                names if names.is_empty() => "no group is its standby".to_owned(),
                names => format!("its {} databases get standbys in {names}", source.databases()),
            };
            let named = chosen.iter().map(|standby| StandbyGroup {
                name: standby.name.to_owned(),
                namespace: None,
            });
            self.change("ChangeStandbys", source, why, |group| {
                group.spec.failover.standby_groups = named.collect()
            });
        }
        self.protection()
    }

    /// The best standbys, after the present ones.
    ///
    /// INVARIANT: a standby that still exists stays until all the best ones are fresh. Tested by
    /// `a_new_standby_is_fresh_before_the_old_one_ends`.
    fn standbys_of(&self, source: &Member<'_>, sources: &BTreeMap<&str, usize>) -> Vec<&'a Member<'a>> {
        let count = self.spec.standbys as usize;
        let alive = |name| {
            self.members
                .iter()
                .find(|member| member.name == name && member.is_alive())
        };
        let mut named = Vec::from_iter(source.standbys().filter_map(alive));
        let is_among = |all: &[&Member<'_>], one: &Member<'_>| all.iter().any(|other| other.name == one.name);
        let rank = |standby: &Member<'_>| {
            let is_new = !is_among(&named, standby);
            let sources = sources.get(standby.name).copied().unwrap_or(0);
            let together = source.databases() + standby.databases();
            Rank {
                lacks_room: together > standby.limit() || (is_new && sources >= STANDBY_SOURCES_MAX),
                is_overloaded: is_new && sources >= 2 * count + 2,
                is_tight: together as f64 > standby.limit() as f64 * STANDBY_SHARE,
                // An unknown zone is no reason for a change.
                shares_zone: share_a_zone(source, standby).unwrap_or(is_new),
                is_new,
                sources,
                databases: standby.databases(),
            }
        };
        let is_eligible =
            |member: &&Member<'_>| member.name != source.name && member.is_open() && member.report.is_some();
        let mut best = Vec::from_iter(self.own().filter(is_eligible));
        best.sort_by_cached_key(|standby| rank(standby));
        best.truncate(count);
        let is_fresh =
            |standby: &Member<'_>| source.seen.fresh_standbys.iter().any(|name| name == standby.name);
        if best.len() == count && best.iter().all(|standby| is_fresh(standby)) {
            named.retain(|standby| is_among(&best, standby));
        }
        let new = Vec::from_iter(best.iter().copied().filter(|standby| !is_among(&named, standby)));
        if named.len() + new.len() > NAMED_MAX {
            named.retain(|standby| is_fresh(standby) || is_among(&best, standby));
        }
        named.extend(new);
        named.truncate(NAMED_MAX);
        named
    }

    fn protection(&self) -> Option<Finding> {
        let count = Some(self.spec.standbys as usize).filter(|count| *count > 0)?;
        let finding =
            |status, reason, message| Some(Finding::new(condition::FAILOVER_READY, status, reason, message));
        let lacking = self
            .own()
            .filter(|member| member.seen.fresh_standbys.len() < count && !is_released(member));
        let failure = |member: &'a Member<'a>| {
            let own = member.condition(group::condition::FAILOVER_READY)?;
            (own.status == Status::False && member.has_lasted(&own.type_))
                .then(|| format!("{}: {}", member.name, own.message))
        };
        if let Some(message) = lacking.clone().find_map(failure) {
            return finding(Status::False, reason::STANDBY_MISSING, message);
        }
        match lacking.clone().next() {
            Some(member) => {
                let fresh = member.seen.fresh_standbys.len();
                let message = format!("{} has {fresh} of {count} fresh standbys", member.name);
                finding(Status::Unknown, reason::STANDBY_SEEDING, message)
            }
            None if self.own().next().is_none() => finding(
                Status::Unknown,
                reason::STANDBY_SEEDING,
                "the Fleet has no group yet".into(),
            ),
            None => finding(
                Status::True,
                reason::AS_WISHED,
                "every group has its standbys".into(),
            ),
        }
    }
}

/// Whether a group is empty and about to be deleted, so that it needs no standby.
fn is_released(member: &Member<'_>) -> bool {
    let is_empty = member
        .report
        .is_some_and(|report| report.is_emptied() && report.dropped == 0);
    member.is_retiring() && is_empty && member.object.spec.deletion_policy == DeletionPolicy::Delete
}

/// None if the zones of one of them are not known.
fn share_a_zone(one: &Member<'_>, other: &Member<'_>) -> Option<bool> {
    fn zones<'a>(member: &Member<'a>) -> Option<Vec<&'a String>> {
        let members = &member.object.status.as_ref()?.members;
        let zones: Option<Vec<_>> = members.iter().map(|member| member.zone.as_ref()).collect();
        zones.filter(|zones| !zones.is_empty())
    }
    let others = zones(other)?;
    Some(zones(one)?.iter().any(|zone| others.contains(zone)))
}

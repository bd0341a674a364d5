//! Plans which members' disks are expanded and which are deleted.

use super::action::Action;
use super::group::Planner;
use super::observed::{ClaimSeen, Observed};
use super::takeover;
use super::view::{Entry, Fate};
use orion_api::admin::DiskSpace;
use orion_crds::Quantity;
use orion_crds::group::{MemberSet, OnScaleDown};

/// Whether the disk of a member that goes is to go too, and does not say so yet.
pub(super) fn must_be_marked(observed: &Observed, entry: &Entry<'_>) -> bool {
    let says_delete = |set: &MemberSet| set.storage.on_scale_down == OnScaleDown::Delete;
    let may_go = |claim: &ClaimSeen| !claim.is_to_go && !takeover::keeps(observed, claim);
    entry.seen.claim.as_ref().is_some_and(may_go) && entry.set.is_some_and(says_delete)
}

/// The size for a volume that is filling up. It follows from the size of the file system, so it stays the same
/// until an expansion has taken effect.
fn expanded(disk: DiskSpace, max_size: &Quantity) -> Option<Quantity> {
    const GIB: u64 = 1 << 30;
    let most = max_size.units()?;
    // A larger file system is one that several volumes share.
    let needs_more = disk.available_bytes < disk.size_bytes / 5 && disk.size_bytes < most;
    let gibibytes = (disk.size_bytes + disk.size_bytes / 2).div_ceil(GIB);
    needs_more.then(|| match gibibytes * GIB < most {
        true => Quantity(format!("{gibibytes}Gi")),
        false => max_size.clone(),
    })
}

impl Planner<'_> {
    /// INVARIANT: a disk is deleted only if this group marked it when it removed the member. A later spec, or
    /// a new group with the same name, never deletes a retained disk. Tested by
    /// `a_retained_disk_stays_despite_later_spec_changes`.
    pub(super) fn delete_disks(&mut self) {
        let membership = self.observed.membership.known();
        for (member, seen) in &self.observed.members {
            let is_in_raft = membership.is_none_or(|membership| membership.node_of(member).is_some());
            let set = self
                .observed
                .group
                .spec
                .member_sets
                .iter()
                .find(|set| set.name == member.set);
            // A user who has changed the set to Retain in the meantime keeps the disk.
            let is_kept = set.is_some_and(|set| set.storage.on_scale_down == OnScaleDown::Retain);
            let is_unused = !seen.has_statefulset && seen.pod.is_none() && !is_in_raft;
            let claim = seen.claim.as_ref();
            let is_to_go = claim.is_some_and(|claim| claim.is_to_go && !claim.is_terminating);
            if is_to_go && is_unused && !is_kept {
                self.actions.push(Action::DeleteClaim {
                    member: member.clone(),
                });
            }
        }
    }

    pub(super) fn grow_disks(&mut self, entries: &[Entry<'_>]) {
        for entry in entries.iter().filter(|entry| entry.fate == Fate::Stays) {
            let (Some(set), Some(claim)) = (entry.set, &entry.seen.claim) else {
                continue;
            };
            let units = |text: &str| Quantity::from(text).units();
            let wanted = set.storage.size.units();
            let is_smaller = |text: &Option<String>| text.as_deref().and_then(units) < wanted;
            let filling = entry.seen.disk.zip(set.storage.max_size.as_ref());
            let expanded = filling.and_then(|(disk, max_size)| expanded(disk, max_size));
            let size = expanded.filter(|size| size.units() > wanted);
            let size = size.unwrap_or_else(|| set.storage.size.clone());
            if claim.size.as_deref().and_then(units) < size.units() {
                self.actions.push(Action::GrowClaim {
                    member: entry.name.clone(),
                    size: size.0,
                });
            } else if entry.seen.has_statefulset
                && !entry.seen.is_terminating
                && entry.node.is_some()
                && entry.seen.claim_template_size.is_some()
                && is_smaller(&entry.seen.claim_template_size)
            {
                // A claim template is immutable, so the StatefulSet is recreated while its pod runs. This
                // requires the member to be in Raft, which is its only record in the meantime.
                self.actions.push(Action::OrphanMember {
                    member: entry.name.clone(),
                });
            }
        }
    }
}

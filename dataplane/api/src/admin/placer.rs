//! The placer chooses the group of a new database. It is a pure function of the groups' reports, which the
//! servers and the operator share.

use super::FleetGroup;

impl FleetGroup {
    /// Why the group takes no database now.
    pub fn refusal(&self) -> Option<String> {
        let is_full = self.databases >= self.databases_max;
        let full = || format!("it has reached its `limits.databases` of {}", self.databases_max);
        self.closed.clone().or_else(|| is_full.then(full))
    }

    /// How much of its room and of its cores the group uses. Both count, so that load decides between groups
    /// of equal size and size between idle ones. Load counts in tenths, or its noise would outweigh the size.
    fn pressure(&self) -> f64 {
        self.databases as f64 / self.databases_max.max(1) as f64
            + (10.0 * self.load / self.cores).floor() / 10.0
    }
}

/// Returns the better of two groups that take a database in `region`, or why there is none. The number
/// `random` selects the two. Many creates at once would all pick the same group if they took the best one.
pub fn place<'a>(
    groups: &'a [FleetGroup],
    region: Option<&str>,
    random: u64,
) -> Result<&'a FleetGroup, String> {
    let is_there = |group: &&FleetGroup| region.is_none() || group.region.as_deref() == region;
    let there = Vec::from_iter(groups.iter().filter(is_there));
    let mut open = Vec::from_iter(there.iter().copied().filter(|group| group.refusal().is_none()));
    let draw = |bits: u32| (!open.is_empty()).then(|| open.swap_remove(bits as usize % open.len()));
    let two = [random as u32, (random >> 32) as u32]
        .into_iter()
        .filter_map(draw);
    let best = two.min_by(|a, b| a.pressure().total_cmp(&b.pressure()));
    best.ok_or_else(|| match region.filter(|_| there.is_empty()) {
        Some(region) => format!("the fleet has no group in the region \"{region}\""),
        None => {
            let why = |it: &&FleetGroup| Some(format!("group \"{}\": {}", it.name, it.refusal()?));
            let reasons = Vec::from_iter(there.iter().filter_map(why)).join("; ");
            format!("no group of the fleet takes a database; add a group ({reasons})")
        }
    })
}

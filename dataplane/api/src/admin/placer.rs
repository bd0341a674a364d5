//! The placer chooses the group of a new database. It is a pure function of the groups' reports, which the
//! servers and the operator share.

use super::FleetGroup;

/// Stands in for the capacity of a group that has no `fleet.capacity_bytes`.
const USUAL_BYTES: u64 = 1 << 40;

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
        let by_count = self.databases as f64 / self.databases_max.max(1) as f64;
        let by_bytes = self.size_bytes as f64 / self.capacity_bytes.unwrap_or(USUAL_BYTES).max(1) as f64;
        by_count.max(by_bytes) + (10.0 * self.load / self.cores).floor() / 10.0
    }
}

/// Returns the best of a few groups that take a database in `region`, or why there is none. The number
/// `random` selects them. Many creates at once would all pick the same group if they took the best of all.
///
/// It compares a quarter of the groups, and at least two. With fewer, a new group would get so few creates
/// that the old groups of a large fleet keep growing.
pub fn place<'a>(
    groups: &'a [FleetGroup],
    region: Option<&str>,
    random: u64,
) -> Result<&'a FleetGroup, String> {
    let is_there = |group: &&FleetGroup| region.is_none() || group.region.as_deref() == region;
    let there = Vec::from_iter(groups.iter().filter(is_there));
    let mut open = Vec::from_iter(there.iter().copied().filter(|group| group.refusal().is_none()));
    let mut bits = random;
    let mut drawn = Vec::new();
    for _ in 0..(open.len() / 4).max(2).min(open.len()) {
        drawn.push(open.swap_remove((bits >> 32) as usize % open.len()));
        // A step of a linear congruential generator, whose high bits are the random ones.
        bits = bits.wrapping_mul(0x9e37_79b9_7f4a_7c15).wrapping_add(1);
    }
    let best = drawn
        .into_iter()
        .min_by(|a, b| a.pressure().total_cmp(&b.pressure()));
    best.ok_or_else(|| match region.filter(|_| there.is_empty()) {
        Some(region) => format!("the fleet has no group in the region \"{region}\""),
        None => {
            let why = |it: &&FleetGroup| Some(format!("group \"{}\": {}", it.name, it.refusal()?));
            let reasons = Vec::from_iter(there.iter().filter_map(why)).join("; ");
            format!("no group of the fleet takes a database; add a group ({reasons})")
        }
    })
}

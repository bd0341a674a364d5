//! Counts the writes of a database by the region that their clients name, for the mode `follow_the_tenant`.

use parking_lot::Mutex;
use std::sync::OnceLock;

/// LIMIT: the regions that are counted separately in one sample. Clients choose the names.
const REGIONS_MAX: usize = 16;

/// The writes that this node has acknowledged since the last sample. Counting starts with the first write
/// that names a region, so that other databases pay nothing.
#[derive(Debug, Default)]
pub struct WriteRegions(OnceLock<Box<Mutex<Counts>>>);

#[derive(Debug, Default)]
struct Counts {
    all: u64,
    by_region: Vec<(String, u64)>,
}

impl WriteRegions {
    /// Counts one write.
    pub fn count(&self, region: Option<&str>) {
        let counts = match (self.0.get(), region) {
            (Some(counts), _) => counts,
            (None, Some(_)) => self.0.get_or_init(Box::default),
            (None, None) => return,
        };
        let Counts { all, by_region } = &mut *counts.lock();
        *all += 1;
        let Some(region) = region else { return };
        if let Some((_, writes)) = by_region.iter_mut().find(|(name, _)| name == region) {
            *writes += 1;
        } else if by_region.len() < REGIONS_MAX {
            by_region.push((region.to_owned(), 1));
        }
    }

    /// Ends a sample. Returns `None` if it has no writes, and otherwise the region that sent more than half
    /// of them, if there is one.
    pub fn take_majority(&self) -> Option<Option<String>> {
        let Counts { all, by_region } = std::mem::take(&mut *self.0.get()?.lock());
        let majority = by_region.into_iter().find(|(_, writes)| 2 * writes > all);
        (all > 0).then(|| majority.map(|(region, _)| region))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_majority_counts_the_writes_without_a_region_too() {
        let regions = WriteRegions::default();
        regions.count(None);
        assert_eq!(regions.take_majority(), None);
        for region in [Some("eu"), Some("eu"), Some("us"), None] {
            regions.count(region);
        }
        assert_eq!(regions.take_majority(), Some(None));
        for region in [Some("eu"), Some("eu"), None] {
            regions.count(region);
        }
        assert_eq!(regions.take_majority(), Some(Some("eu".to_owned())));
        assert_eq!(regions.take_majority(), None);
    }
}

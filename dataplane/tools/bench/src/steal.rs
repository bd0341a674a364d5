//! Measures steal time, which the host of a virtual machine gave to other guests (`steal` in /proc/stat, see
//! proc_stat(5)). Above a few percent, rates and especially latencies reflect the host more than the server.

/// Ticks of all cores since the machine started.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ticks {
    all: u64,
    stolen: u64,
}

impl Ticks {
    /// Returns `None` if the system does not report steal time.
    pub(super) fn now() -> Option<Ticks> {
        Ticks::parse(&std::fs::read_to_string("/proc/stat").ok()?)
    }

    fn parse(stat: &str) -> Option<Ticks> {
        let fields = stat.lines().next()?.strip_prefix("cpu ")?.split_whitespace();
        // The fields after `steal` are already included in the first two.
        let ticks: Vec<u64> = fields.take(8).map_while(|field| field.parse().ok()).collect();
        Some(Ticks {
            stolen: *ticks.get(7)?,
            all: ticks.iter().sum(),
        })
    }

    /// Percent of the cores' time that was stolen since `before`.
    pub(super) fn stolen_since(self, before: Ticks) -> f64 {
        let all = self.all.saturating_sub(before.all).max(1);
        100.0 * self.stolen.saturating_sub(before.stolen) as f64 / all as f64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stolen_time_is_a_share_of_all_that_passed() {
        let before = Ticks::parse("cpu  100 0 50 800 10 0 5 35 7 0\ncpu0 1 1").expect("a line");
        let after = Ticks::parse("cpu  200 0 90 840 10 0 5 55 90 0\n").expect("a line");
        assert!((after.stolen_since(before) - 10.0).abs() < 1e-9);
        assert!(Ticks::parse("cpu  1 2 3 4").is_none());
    }
}

//! The counters behind the charts, and the arithmetic that turns them into rates and percentiles.

/// Either the totals of one node since it started, or their increase during an interval.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Sample {
    pub reads: f64,
    pub writes: f64,
    pub errors: f64,
    /// The cumulative histogram of commit times: upper bounds in seconds, with their counts.
    commits: Vec<(f64, f64)>,
}

impl Sample {
    /// Reads the text of `/metrics`.
    pub(crate) fn parse(metrics: &str) -> Sample {
        let mut sample = Sample::default();
        let lines = metrics.lines().filter_map(|line| line.rsplit_once(' '));
        for (series, value) in lines {
            let Ok(value) = value.parse::<f64>() else { continue };
            let (name, labels) = series.split_once('{').unwrap_or((series, ""));
            match name {
                "orion_database_reads_total" => sample.reads += value,
                "orion_database_writes_total" => sample.writes += value,
                "orion_http_errors_total" | "orion_statement_errors_total" => sample.errors += value,
                "orion_commit_seconds_bucket" => sample
                    .commits
                    .extend(upper_bound(labels).map(|bound| (bound, value))),
                _ => {}
            }
        }
        sample
    }

    /// Adds what one node has counted between two samples. A counter that a restart has reset adds nothing.
    pub(crate) fn add_increase(&mut self, before: &Sample, after: &Sample) {
        let increase = |before: f64, after: f64| (after - before).max(0.0);
        self.reads += increase(before.reads, after.reads);
        self.writes += increase(before.writes, after.writes);
        self.errors += increase(before.errors, after.errors);
        self.commits.resize(after.commits.len(), (0.0, 0.0));
        for ((sum, before), after) in self.commits.iter_mut().zip(&before.commits).zip(&after.commits) {
            *sum = (after.0, sum.1 + increase(before.1, after.1));
        }
    }

    /// A quantile of the commit time, interpolated within its bucket. It is absent without commits.
    pub(crate) fn commit_ms(&self, quantile: f64) -> Option<f64> {
        let rank = quantile * self.commits.last().filter(|(_, total)| *total > 0.0)?.1;
        let (mut lower, mut below) = (0.0, 0.0);
        for &(upper, count) in self.commits.iter().filter(|(upper, _)| upper.is_finite()) {
            if count >= rank {
                return Some(1e3 * (lower + (upper - lower) * (rank - below) / (count - below)));
            }
            (lower, below) = (upper, count);
        }
        Some(1e3 * lower)
    }
}

fn upper_bound(labels: &str) -> Option<f64> {
    labels.split_once("le=\"")?.1.split_once('"')?.0.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(reads: u32, [fast, slow, all]: [u32; 3]) -> Sample {
        Sample::parse(&format!(
            "# TYPE orion_database_reads counter\n\
             orion_database_reads_total {reads}\n\
             orion_commit_seconds_bucket{{le=\"1.0\"}} {fast}\n\
             orion_commit_seconds_bucket{{le=\"2.0\"}} {slow}\n\
             orion_commit_seconds_bucket{{le=\"+Inf\"}} {all}\n"
        ))
    }

    #[test]
    fn increases_are_summed_over_nodes_except_one_that_restarted() {
        let mut sum = Sample::default();
        sum.add_increase(&sample(10, [5, 5, 5]), &sample(13, [7, 7, 7]));
        sum.add_increase(&sample(0, [0, 0, 0]), &sample(4, [0, 4, 6]));
        sum.add_increase(&sample(90, [9, 9, 9]), &sample(1, [1, 1, 1]));
        assert_eq!(sum.reads, 7.0);
        assert_eq!(sum.commit_ms(0.5), Some(1500.0));
        assert_eq!(sum.commit_ms(0.99), Some(2000.0));
        assert_eq!(sample(1, [0, 0, 0]).commit_ms(0.5), None);
    }
}

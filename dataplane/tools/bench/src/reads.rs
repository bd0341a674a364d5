//! [`Reads`] holds the options of the workloads that select, and maps Orion's read policies to rqlite's
//! consistency levels.

use super::rqlite;
use super::target::{Head, Product, Target};
use super::workload::SELECT_ROWS;

/// The expression that generates the rows overflows for larger ids.
const ROWS_MAX: u64 = u32::MAX as u64;
/// The bound of [`ReadPolicy::BoundedStaleness`].
const STALENESS_MS: &str = "5000";

/// The options of `select` and `mixed`.
#[derive(Clone, Copy, Debug, clap::Args)]
pub(crate) struct Reads {
    /// Number of rows to select from. Rows that an earlier run loaded are reused.
    #[arg(long, default_value_t = SELECT_ROWS, value_parser = clap::value_parser!(u64).range(1..=ROWS_MAX))]
    pub(crate) rows: u64,
    /// Assume that the rows are loaded, and check that only after the run. To measure a server that has just
    /// started, add `--warm-up 0 --disk-seconds 0`.
    #[arg(long)]
    pub(crate) no_load: bool,
    /// Read policy of the selects. By default, Orion uses the database's policy (strong unless it was
    /// changed), and rqlite reads at level linearizable.
    #[arg(long, value_enum)]
    read_policy: Option<ReadPolicy>,
}

/// Orion's read policies, except `session`: the load generator keeps no session tokens.
#[derive(Clone, Copy, Debug, clap::ValueEnum)]
#[value(rename_all = "snake_case")]
enum ReadPolicy {
    /// Sees every acknowledged write. For rqlite: level linearizable.
    Strong,
    /// Like strong, confirmed by a quorum. For rqlite: level linearizable.
    RevocationSafe,
    /// At most 5 seconds old. For rqlite: level none with strict freshness.
    BoundedStaleness,
    /// Sees what the node has applied. For rqlite: level none.
    Local,
}

impl Default for Reads {
    fn default() -> Reads {
        Reads {
            rows: SELECT_ROWS,
            no_load: false,
            read_policy: None,
        }
    }
}

impl Reads {
    /// The head of a select that is sent to `target`.
    pub(crate) fn head(&self, target: &Target) -> Head {
        match (target.product, self.read_policy) {
            (Product::Orion, None) => target.pipeline(None),
            (Product::Orion, Some(policy)) => policy.orion_head(target),
            (Product::Rqlite, policy) => policy.unwrap_or(ReadPolicy::Strong).rqlite_head(target),
        }
    }
}

impl ReadPolicy {
    fn orion_head(self, target: &Target) -> Head {
        let head = |name| target.pipeline(None).with_header("x-orion-read-policy", name);
        match self {
            ReadPolicy::Strong => head("strong"),
            ReadPolicy::RevocationSafe => head("revocation_safe"),
            ReadPolicy::BoundedStaleness => {
                head("bounded_staleness").with_header("x-orion-max-staleness-ms", STALENESS_MS)
            }
            ReadPolicy::Local => head("local"),
        }
    }

    fn rqlite_head(self, target: &Target) -> Head {
        let local = rqlite::LOCAL_QUERY;
        match self {
            ReadPolicy::Strong | ReadPolicy::RevocationSafe => target.post(rqlite::QUERY),
            ReadPolicy::BoundedStaleness => {
                target.post(&format!("{local}&freshness={STALENESS_MS}ms&freshness_strict"))
            }
            ReadPolicy::Local => target.post(local),
        }
    }
}

//! `orion bench suite` measures the workloads of `docs/operate/benchmarks.md`.
//!
//! Each part starts its own servers with empty data directories, and stops them afterwards. Each [`Line`]
//! shows a result and its target. A measurement that fails reports the reason, and the suite continues.
//! Results are printed to standard error as they arrive, and the whole table is printed at the end.

mod child;
mod cold;
mod hostile;
mod line;
mod memory;
mod moves;
mod neighbours;
mod nodes;
mod replicated;
mod speed;
mod start;

use std::io::Write;
use std::path::PathBuf;
use std::time::Duration;

use super::load::Load;
use super::reads::Reads;
use super::report::Report;
use super::target::Target;
use super::workload::Workload;
use child::Child;
use line::Line;

/// Options of the suite.
#[derive(Clone, Debug, clap::Args)]
pub struct SuiteOptions {
    /// Directory on the disk to measure. Server data goes into `orion-bench-*` below it, and is removed
    /// unless the suite is interrupted.
    #[arg(long, default_value = ".")]
    dir: PathBuf,
    /// Seconds of each measurement.
    #[arg(long, short, default_value_t = 10.0)]
    duration: f64,
    /// Seconds of warm-up before each measurement.
    #[arg(long, default_value_t = 2.0)]
    warm_up: f64,
    /// Server binary to run. Defaults to this executable.
    #[arg(long)]
    binary: Option<PathBuf>,
    /// S3 server program for cold reads and moves, such as the example `s3-server`. It must print its
    /// endpoint, bucket, key and secret.
    #[arg(long)]
    s3_server: Option<PathBuf>,
    /// Parts to measure: speed, databases, cold, start, memory, nodes, idle-nodes, new-member, moves,
    /// neighbours; all if not given.
    #[arg(long, value_delimiter = ',')]
    only: Vec<Part>,
}

/// A part of the suite, with servers of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Part {
    Speed,
    Databases,
    Cold,
    Start,
    Memory,
    Nodes,
    IdleNodes,
    NewMember,
    Moves,
    Neighbours,
}

/// Measures a part.
type Measure = fn(&Suite) -> anyhow::Result<Vec<Line>>;

/// What all parts need.
struct Suite {
    options: SuiteOptions,
    duration: Duration,
    warm_up: Duration,
}

/// Runs the suite and prints a markdown table.
pub fn run(options: &SuiteOptions, out: &mut impl Write) -> anyhow::Result<()> {
    let suite = Suite {
        options: options.clone(),
        duration: Duration::try_from_secs_f64(options.duration)?,
        warm_up: Duration::try_from_secs_f64(options.warm_up)?,
    };
    let disk = super::disk::measure(&options.dir, Duration::from_secs(2))?;
    writeln!(
        out,
        "Disk: 4 KiB append + fdatasync p50 {:.3} ms, p99 {:.3} ms. {} s each, after {} s of warm-up.\n",
        disk.p50_ms, disk.p99_ms, options.duration, options.warm_up
    )?;
    let parts: [(Part, Measure); 10] = [
        (Part::Speed, speed::one_database),
        (Part::Databases, speed::many_databases),
        (Part::Cold, cold::measure),
        (Part::Start, start::measure),
        (Part::Memory, memory::measure),
        (Part::Nodes, replicated::measure),
        (Part::IdleNodes, replicated::idle),
        (Part::NewMember, replicated::new_member),
        (Part::Moves, moves::measure),
        (Part::Neighbours, neighbours::measure),
    ];
    let mut table = Vec::new();
    for (part, measure) in parts {
        if !options.only.is_empty() && !options.only.contains(&part) {
            continue;
        }
        let lines = measure(&suite).unwrap_or_else(|error| vec![Line::failed(&format!("{part:?}"), &error)]);
        for line in &lines {
            eprintln!("{line}");
        }
        table.extend(lines);
    }
    line::write_table(&table, out)?;
    out.flush()?;
    Ok(())
}

impl Suite {
    /// A server with fresh data.
    fn server(&self) -> anyhow::Result<Child> {
        self.server_with("", &[])
    }

    /// Starts a server with a configuration and environment variables.
    fn server_with(&self, config: &str, environment: &[(&'static str, String)]) -> anyhow::Result<Child> {
        Child::start(
            &self.options.dir,
            self.options.binary.as_deref(),
            config,
            environment,
        )
    }

    fn load(&self, target: &Target, workload: Workload, connections: usize) -> Load {
        Load {
            target: target.clone(),
            other_nodes: Vec::new(),
            idle_nodes: Vec::new(),
            reads: Reads::default(),
            workload,
            connections,
            threads: 1,
            warm_up: self.warm_up,
            duration: self.duration,
            rate: None,
        }
    }

    /// An open loop of inserts at half the rate of the faster closed loop. It uses as many connections as
    /// that loop, because fewer would be a bottleneck themselves.
    fn half_of(&self, [few, many]: [&Report; 2], target: &Target) -> Load {
        let faster = std::cmp::max_by(few, many, |a, b| a.ops_per_second.total_cmp(&b.ops_per_second));
        Load {
            rate: Some((faster.ops_per_second / 2.0).max(1.0)),
            ..self.load(target, Workload::Insert, faster.connections)
        }
    }
}

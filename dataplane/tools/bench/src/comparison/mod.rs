//! A [`Comparison`] runs one workload against two servers in turn. The speed of a shared machine drifts, so
//! each ratio comes from two consecutive runs, and the result is the median of those ratios.

#[cfg(test)]
mod tests;

use std::io::{self, Write};

use anyhow::{Context, bail};
use serde::Serialize;

use super::disk::Disk;
use super::load::Load;
use super::options::{Common, Output};
use super::report::Report;
use super::session;
use super::target::Product;

/// Two loads that differ only in their servers.
#[derive(Clone, Debug)]
pub struct Comparison {
    /// The load for `--url`.
    pub(crate) orion: Load,
    /// The load for `--target-url`.
    pub(crate) target: Load,
    pub(crate) pairs: u32,
}

/// The result of a comparison.
#[derive(Serialize)]
struct Summary {
    workload: &'static str,
    connections: usize,
    target: &'static str,
    pairs: Vec<Pair>,
    /// `None` unless every pair has a ratio.
    median_ratio: Option<f64>,
    /// `None` unless every pair has a ratio of CPU time.
    #[serde(skip_serializing_if = "Option::is_none")]
    median_cpu_ratio: Option<f64>,
    /// Whether all runs were free of errors and had the right row count.
    ok: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    disk: Option<Disk>,
}

/// Two consecutive runs.
#[derive(Serialize)]
struct Pair {
    orion: Report,
    target: Report,
    /// Orion's rate divided by the target's. `None` if either completed no operation.
    ratio: Option<f64>,
    /// The target's CPU time for an operation divided by Orion's, if both are on this machine.
    #[serde(skip_serializing_if = "Option::is_none")]
    cpu_ratio: Option<f64>,
}

impl Comparison {
    /// Prepares each server once, runs the pairs and writes the result. Text appears after each pair.
    pub(crate) fn run(&self, common: &Common, out: &mut impl Write) -> anyhow::Result<()> {
        let disk = common.measure_disk()?;
        for load in [&self.orion, &self.target] {
            let prepared = super::runtime()?.block_on(session::prepare(load));
            prepared.with_context(|| format!("cannot prepare {}", server_of(load)))?;
        }
        if common.output == Output::Table {
            self.write_heading(out)?;
        }
        let mut pairs = Vec::new();
        for number in 1..=self.pairs {
            let pair = Pair::new(measure(&self.orion)?, measure(&self.target)?);
            if common.output == Output::Table {
                pair.write(number, self.target_label(), out)?;
            }
            pairs.push(pair);
        }
        let summary = self.summarize(pairs, disk);
        match common.output {
            Output::Table => summary.write(out)?,
            Output::Json => writeln!(out, "{}", serde_json::to_string_pretty(&summary)?)?,
        }
        if !summary.ok {
            bail!("the comparison is not valid, because a run had errors or a wrong row count");
        }
        if summary.median_ratio.is_none() {
            bail!("a run completed no operation\nhelp: use a longer --duration");
        }
        Ok(())
    }

    fn summarize(&self, pairs: Vec<Pair>, disk: Option<Disk>) -> Summary {
        let ratios: Option<Vec<f64>> = pairs.iter().map(|pair| pair.ratio).collect();
        let cpu_ratios: Option<Vec<f64>> = pairs.iter().map(|pair| pair.cpu_ratio).collect();
        Summary {
            workload: self.orion.workload.name(),
            connections: self.orion.connections,
            target: self.target.target.product.name(),
            median_ratio: ratios.and_then(median),
            median_cpu_ratio: cpu_ratios.and_then(median),
            ok: pairs
                .iter()
                .all(|pair| pair.orion.is_sound() && pair.target.is_sound()),
            pairs,
            disk,
        }
    }

    /// A name for the second server that differs from the name of the first.
    fn target_label(&self) -> &'static str {
        match self.target.target.product {
            Product::Orion => "target",
            other => other.name(),
        }
    }

    fn write_heading(&self, out: &mut impl Write) -> io::Result<()> {
        writeln!(
            out,
            "{}, {} connections, {} s per run: {} against {}",
            self.orion.workload.name(),
            self.orion.connections,
            self.orion.duration.as_secs_f64(),
            server_of(&self.orion),
            server_of(&self.target)
        )
    }
}

impl Summary {
    /// Writes the lines that follow the pairs.
    fn write(&self, out: &mut impl Write) -> io::Result<()> {
        if let Some(disk) = self.disk {
            disk.write(out)?;
        }
        if let Some(ratio) = self.median_cpu_ratio {
            writeln!(out, "  median ratio of CPU time {ratio:.2}")?;
        }
        writeln!(out, "  median ratio {}", ratio_text(self.median_ratio))
    }
}

impl Pair {
    fn new(orion: Report, target: Report) -> Pair {
        let ratio = orion.ops_per_second / target.ops_per_second;
        let cpu_times = orion.server_cpu_us.zip(target.server_cpu_us);
        Pair {
            cpu_ratio: cpu_times.map(|(ours, theirs)| theirs / ours),
            orion,
            target,
            ratio: ratio.is_normal().then_some(ratio),
        }
    }

    fn write(&self, number: u32, label: &str, out: &mut impl Write) -> io::Result<()> {
        writeln!(
            out,
            "  pair {number:<3}orion {:>9.1} ops/s  {label} {:>9.1} ops/s  ratio {}",
            self.orion.ops_per_second,
            self.target.ops_per_second,
            ratio_text(self.ratio)
        )?;
        if let Some((ours, theirs)) = self.orion.server_cpu_us.zip(self.target.server_cpu_us) {
            let ratio = ratio_text(self.cpu_ratio);
            writeln!(
                out,
                "    CPU   orion {ours:>9.1} µs/op  {label} {theirs:>9.1} µs/op  ratio {ratio}"
            )?;
        }
        for (name, report) in [("orion", &self.orion), (label, &self.target)] {
            if !report.errors.is_empty() {
                writeln!(out, "    {name}: errors {}", report.error_summary())?;
            }
            if let Some(rows) = report.rows.filter(|rows| !rows.ok) {
                writeln!(
                    out,
                    "    {name}: WRONG row count: {} found, {} acknowledged, {} unknown",
                    rows.found, rows.acknowledged, rows.unknown
                )?;
            }
            if let Some(stolen) = report.stolen_percent.filter(|stolen| *stolen >= 1.0) {
                writeln!(out, "    {name}: CPU steal {stolen:.1} %")?;
            }
        }
        out.flush()
    }
}

fn measure(load: &Load) -> anyhow::Result<Report> {
    let report = super::measure_prepared(load, None, || Ok(()));
    report.with_context(|| format!("cannot measure {}", server_of(load)))
}

fn server_of(load: &Load) -> String {
    let addresses: Vec<&str> = load.nodes().map(|node| node.address.as_str()).collect();
    format!("{} at {}", load.target.product.name(), addresses.join(","))
}

fn ratio_text(ratio: Option<f64>) -> String {
    ratio.map_or_else(|| "none".to_owned(), |ratio| format!("{ratio:.2}"))
}

fn median(mut values: Vec<f64>) -> Option<f64> {
    values.sort_by(f64::total_cmp);
    let lower = values.len().checked_sub(1)? / 2;
    Some((values[lower] + values[values.len() / 2]) / 2.0)
}

//! `orion bench` measures any server that speaks Hrana over HTTP, from a local or remote process. Only
//! acknowledged requests count as operations, and errors are listed by code. After a workload that inserts,
//! it counts the rows and checks that every acknowledged row exists. With `--target`, it runs the same
//! workload against rqlite or a second Orion in turn, and reports the ratio.
//!
//! The client often shares a machine with the server, so it is designed to be cheap. Requests are byte
//! templates, replies go through a minimal parser, and one thread drives many connections. Each run also
//! measures the disk, because write figures are meaningless without that baseline.

mod comparison;
mod connection;
mod create;
mod disk;
mod load;
mod options;
mod outcome;
mod pace;
mod payload;
mod processes;
mod reads;
mod reply;
mod report;
mod rqlite;
mod session;
mod steal;
mod suite;
mod tally;
mod target;
mod workload;

#[cfg(test)]
mod tests;

pub use options::Options;

use std::io::Write;

use anyhow::bail;

use load::Load;
use report::{Report, RowCheck};

/// Runs `orion bench`.
pub fn run(options: &Options, out: &mut impl Write) -> anyhow::Result<()> {
    let (report, common) = match options.plan()? {
        options::Plan::Suite(options) => return suite::run(options, out),
        options::Plan::Create(count, common) => {
            let disk = common.measure_disk()?;
            let report = create::measure(&common.target()?, count)?;
            (Report { disk, ..report }, common)
        }
        options::Plan::One(load, common) => (measure(&load, common.measure_disk()?)?, common),
        options::Plan::Compare(comparison, common) => return comparison.run(common, out),
    };
    match common.output {
        options::Output::Table => report.write(out)?,
        options::Output::Json => writeln!(out, "{}", serde_json::to_string_pretty(&report)?)?,
    }
    if report.rows.is_some_and(|rows| !rows.ok) {
        bail!("the row count does not match the acknowledged writes");
    }
    Ok(())
}

/// Builds a single-threaded runtime.
fn runtime() -> std::io::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()
}

/// Prepares the workload, runs it and checks the row count. `disk` was measured just before.
fn measure(load: &Load, disk: Option<disk::Disk>) -> anyhow::Result<Report> {
    measure_beside(load, disk, || Ok(()))
}

/// Like [`measure`], with background work that `begin` starts and that stops when its result is dropped. Rows
/// are counted while that work is not running.
fn measure_beside<Other>(
    load: &Load,
    disk: Option<disk::Disk>,
    begin: impl FnOnce() -> anyhow::Result<Other>,
) -> anyhow::Result<Report> {
    runtime()?.block_on(session::prepare(load))?;
    measure_prepared(load, disk, begin)
}

/// Like [`measure_beside`], for a workload that is already prepared.
fn measure_prepared<Other>(
    load: &Load,
    disk: Option<disk::Disk>,
    begin: impl FnOnce() -> anyhow::Result<Other>,
) -> anyhow::Result<Report> {
    let runtime = runtime()?;
    let count = || runtime.block_on(session::count_rows(&load.target, &load.workload));
    let before = if load.workload.inserts() {
        Some(count()?)
    } else {
        None
    };
    let other = begin()?;
    let began = steal::Ticks::now();
    let (tally, cpu_time) = load.run_with_cpu_time()?;
    let mut report = Report::new(load.workload.name(), load.connections, load.duration, &tally);
    let cpu_time = cpu_time.filter(|time| !time.is_zero() && tally.operations > 0);
    report.server_cpu_us = cpu_time.map(|time| time.as_secs_f64() * 1e6 / tally.operations as f64);
    report.stolen_percent = began.and_then(|began| Some(steal::Ticks::now()?.stolen_since(began)));
    drop(other);
    if load.reads.no_load {
        // A check before the run would open the database and warm its caches.
        runtime.block_on(session::check_loaded(load))?;
    }
    if let Some(before) = before {
        report.rows = Some(RowCheck::new(&tally, before, count()?));
    }
    report.rate = load.rate;
    report.disk = disk;
    Ok(report)
}

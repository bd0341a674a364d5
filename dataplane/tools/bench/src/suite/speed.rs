//! Measures the throughput and latency of one node, with one database and with many.

use std::time::{Duration, Instant};

use super::hostile::{Hostile, Tenant};
use super::line::{open_loop_work, summary};
use super::{Child, Line, Suite, memory};
use crate::load::Load;
use crate::report::Report;
use crate::workload::Workload;
use crate::{create, disk};

const LOG_BYTES: &str = "orion_log_written_bytes_total";
const ARCHIVE_OBJECTS: &str = "orion_archive_objects_total";
const OPEN_LOOP_P99_MS: f64 = 5.0;

/// Everything of a single database.
pub(super) fn one_database(suite: &Suite) -> anyhow::Result<Vec<Line>> {
    let mut lines = vec![create(suite)?];
    let server = suite.server()?;
    let run = |workload, connections| measure(suite, &suite.load(&server.target, workload, connections));
    let (objects, began) = (server.metric(ARCHIVE_OBJECTS)?, Instant::now());
    lines.extend(insert_alone(suite, &server)?);
    let (objects, seconds) = (
        server.metric(ARCHIVE_OBJECTS)? - objects,
        began.elapsed().as_secs_f64(),
    );
    lines.push(Line::new(
        "log archive objects during that run",
        format!("{objects} in {seconds:.0} s"),
        "one per second",
        objects <= seconds + 2.0,
    ));
    let insert = run(Workload::Insert, 64)?;
    lines.push(Line::of("insert, 64 connections", &insert, 30_000.0, None));
    let many = run(Workload::Insert, 256)?;
    lines.push(Line::of("insert, 256 connections", &many, 35_000.0, None));
    lines.push(Line::of(
        "point select, strong, 1 connection",
        &run(Workload::Select, 1)?,
        13_000.0,
        None,
    ));
    lines.push(Line::of(
        "point select, strong, 64 connections",
        &run(Workload::Select, 64)?,
        60_000.0,
        None,
    ));
    let mixed = run(Workload::Mixed, 64)?;
    let read_p99 = mixed.reads.map_or(f64::MAX, |reads| reads.p99_ms);
    lines.push(Line::of(
        "mixed 90/10, 64 connections",
        &mixed,
        45_000.0,
        Some(("read p99 ≤ 5 ms", read_p99 <= 5.0)),
    ));
    lines.push(bulk(
        "bulk, 1,000 statements per transaction",
        &run(Workload::Bulk(1000), 1)?,
    ));
    lines.push(bulk(
        "bulk, one statement of 1,000 rows",
        &run(Workload::BulkValues(1000), 1)?,
    ));
    let half = suite.half_of([&insert, &many], &server.target);
    lines.extend(open_loop(suite, &half)?);
    drop(server);
    lines.push(select_with_token(suite)?);
    Ok(lines)
}

fn select_with_token(suite: &Suite) -> anyhow::Result<Line> {
    let mut server = suite.server()?;
    server.demand_tokens()?;
    let report = measure(suite, &suite.load(&server.target, Workload::Select, 64))?;
    Ok(Line::note(
        "point select with a JWT, 64 connections",
        summary(&report),
    ))
}

/// Round-robin over 200 and over 5,000 databases.
pub(super) fn many_databases(suite: &Suite) -> anyhow::Result<Vec<Line>> {
    let server = suite.server()?;
    let run = |count| measure(suite, &suite.load(&server.target, Workload::Databases(count), 64));
    let mut lines = vec![Line::of(
        "insert over 200 databases, 64 connections",
        &run(200)?,
        25_000.0,
        None,
    )];
    lines.push(Line::of(
        "insert over 5,000 databases, 64 connections",
        &run(5000)?,
        10_000.0,
        None,
    ));
    lines.push(memory::line(
        "peak memory during those runs",
        server.peak_memory()?,
        500,
    ));
    Ok(lines)
}

fn measure(suite: &Suite, load: &Load) -> anyhow::Result<Report> {
    let disk = disk::measure(&suite.options.dir, Duration::from_secs(1))?;
    crate::measure(load, Some(disk))
}

fn create(suite: &Suite) -> anyhow::Result<Line> {
    let report = create::measure(&suite.server()?.target, create::DATABASES)?;
    let p50 = report.writes.map_or(f64::MAX, |writes| writes.p50_ms);
    Ok(Line::new(
        "create a database",
        summary(&report),
        "p50 ≤ 3 ms",
        p50 <= 3.0,
    ))
}

fn bulk(work: &str, report: &Report) -> Line {
    let rows = report.rows_per_second;
    Line::new(
        work,
        format!("{rows:.0} rows/s: {}", summary(report)),
        "≥ 300k rows/s",
        report.is_sound() && rows >= 300_000.0,
    )
}

fn insert_alone(suite: &Suite, server: &Child) -> anyhow::Result<Vec<Line>> {
    let before = server.metric(LOG_BYTES);
    let report = measure(suite, &suite.load(&server.target, Workload::Insert, 1))?;
    let disk = report.disk.map_or(0.0, |disk| disk.p50_ms);
    let p50 = report.writes.map_or(f64::MAX, |writes| writes.p50_ms);
    let near_disk = ("p50 ≤ the disk's + 0.1 ms", p50 <= disk + 0.1);
    let mut lines = vec![Line::of("insert, 1 connection", &report, 3800.0, Some(near_disk))];
    let rows = report.rows.map_or(0, |rows| rows.found).max(1) as f64;
    let work = "log bytes per insert, 1 connection";
    lines.push(
        match before.and_then(|before| Ok(server.metric(LOG_BYTES)? - before)) {
            Ok(bytes) => Line::new(
                work,
                format!("{:.0} bytes", bytes / rows),
                "≤ 400 bytes",
                bytes / rows <= 400.0,
            ),
            Err(error) => Line::failed(work, &error),
        },
    );
    Ok(lines)
}

fn open_loop(suite: &Suite, load: &Load) -> anyhow::Result<Vec<Line>> {
    let alone = measure(suite, load)?;
    let p99 = |report: &Report| report.writes.map_or(f64::MAX, |writes| writes.p99_ms);
    let p50 = |report: &Report| report.writes.map_or(f64::MAX, |writes| writes.p50_ms);
    let mut lines = vec![Line::new(
        &open_loop_work(load),
        summary(&alone),
        &format!("p99 ≤ {OPEN_LOOP_P99_MS} ms"),
        alone.is_sound() && p99(&alone) <= OPEN_LOOP_P99_MS,
    )];
    for tenant in Tenant::ALL {
        let work = format!("the same beside {}", tenant.name());
        let beside = match crate::measure_beside(load, None, || Hostile::start(&load.target, tenant)) {
            Ok(report) => report,
            Err(error) => {
                lines.push(Line::failed(&work, &error));
                continue;
            }
        };
        lines.push(Line::new(
            &work,
            format!(
                "p50 {:.1} ×, p99 {:.1} ×: {}",
                p50(&beside) / p50(&alone),
                p99(&beside) / p99(&alone),
                summary(&beside)
            ),
            &format!("p99 ≤ 2 × and ≤ {} ms", 2.0 * OPEN_LOOP_P99_MS),
            // A baseline that missed its own target does not raise the limit.
            beside.is_sound() && p99(&beside) <= 2.0 * p99(&alone).min(OPEN_LOOP_P99_MS),
        ));
    }
    Ok(lines)
}

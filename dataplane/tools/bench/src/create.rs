//! Measures how long it takes to create a database. A group limits its number of databases, so this creates a
//! fixed number instead of running for a duration, and drops them afterwards.

use std::time::{Duration, Instant};

use super::payload::Random;
use super::report::Report;
use super::session::Session;
use super::tally::Tally;
use super::target::Target;

/// A twentieth of a group's default limit.
pub(crate) const DATABASES: u32 = 500;

/// Creates `count` databases, one after the other, and drops them, also after an error.
pub(crate) fn measure(target: &Target, count: u32) -> anyhow::Result<Report> {
    let run = Random::from_system().next();
    let mut session = Session::new(target);
    let mut tally = Tally::new();
    let (mut made, mut time) = (Vec::new(), Duration::ZERO);
    let runtime = super::runtime()?;
    let created: anyhow::Result<()> = runtime.block_on(async {
        for number in 0..count {
            let name = format!("bench-create-{run:016x}-{number}");
            let sent = Instant::now();
            session.create_database(&name).await?;
            let took = sent.elapsed();
            tally.writes.saturating_record(took.as_nanos() as u64);
            tally.operations += 1;
            time += took;
            made.push(name);
        }
        Ok(())
    });
    let dropped = made
        .iter()
        .try_for_each(|name| runtime.block_on(session.drop_database(name)));
    created.and(dropped)?;
    Ok(Report::new("create", 1, time, &tally))
}

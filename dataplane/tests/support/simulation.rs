//! Runs the seeded tests of this binary under `orion-simulator`, each in a process of its own.
//!
//! `ORION_SEED` and `ORION_ROUNDS` choose the seeds, and `ORION_ROUND` a list of kinds. A run with
//! `ORION_TRACE=1` prints its trace even if it passes. `ORION_SCHEDULE` gives a seed's operations another
//! schedule.

use orion_core::injected_bug::InjectedBug;
use orion_simulator::run::{Outcome, Run};
use parking_lot::Mutex;
use std::ops::Range;
use std::process::Command;

/// The variables that a simulation inherits.
const INHERITED: [&str; 6] = [
    "ORION_BUG",
    "ORION_WITH",
    "ORION_WITHOUT",
    "ORION_TEST_LOG",
    "ORION_TEST_SERVER",
    orion_simulator::shared::CALLS_VARIABLE,
];

/// The variables besides the seed that decide what a run does.
const DECISIVE: [&str; 4] = ["ORION_BUG", "ORION_WITH", "ORION_WITHOUT", "ORION_SCHEDULE"];

/// The kinds of round in all binaries.
const ROUNDS: [&str; 6] = ["root", "clouds", "transfers", "partition", "chaos", "members"];

/// The bugs that `ORION_BUG` can name.
const BUGS: [InjectedBug; 6] = [
    InjectedBug::TrustedListing,
    InjectedBug::TrustedClock,
    InjectedBug::SkippedCompensation,
    InjectedBug::UnsyncedLog,
    InjectedBug::EarlyRelease,
    InjectedBug::EndlessLease,
];

/// How much of its trace a failure shows.
const LAST_LINES: usize = 40;

/// A kind of round: a test that takes its seed from `ORION_SEED`.
#[derive(Clone, Copy)]
pub struct Round {
    pub name: &'static str,
    pub test: &'static str,
}

/// A bug, and the round that must find it.
pub struct Hunt {
    pub bug: InjectedBug,
    pub round: Round,
    /// The operations that the round is limited to, as in `ORION_WITH`. Empty for all.
    pub operations: &'static str,
    /// Words of the failure that it must cause.
    pub symptom: &'static str,
}

impl Round {
    fn run(self, seed: u64, variables: &[(&str, &str)], core: usize) -> Outcome {
        let binary = std::env::current_exe().expect("this test's path");
        let mut command = Command::new(&binary);
        command.args([
            "--exact",
            self.test,
            "--include-ignored",
            "--nocapture",
            "--quiet",
        ]);
        command
            .env("ORION_SEED", seed.to_string())
            .env("ORION_ROUNDS", "1");
        command.envs(
            INHERITED
                .into_iter()
                .filter_map(|name| Some((name, std::env::var_os(name)?))),
        );
        command.envs(variables.iter().copied());
        let schedule = std::env::var("ORION_SCHEDULE").map_or(0, |number| number.parse().expect("a number"));
        let run = Run {
            seed: seed.wrapping_add(u64::rotate_left(schedule, 40)),
            library: &preload_library(&binary),
            core,
        };
        let outcome = run.execute(&command).expect("the simulation starts");
        assert!(outcome.trace.contains("running 1 test"), "{}", outcome.trace);
        outcome
    }

    fn report(self, seed: u64, outcome: &Outcome) -> String {
        let Outcome {
            simulated,
            elapsed,
            switches,
            digest,
            ..
        } = outcome;
        let verdict = outcome.failure.as_deref().unwrap_or("passed");
        let days = simulated.as_secs_f64() / 86_400.0;
        let steps = outcome
            .trace
            .lines()
            .filter(|line| line.starts_with(self.name))
            .count();
        format!(
            "{} seed {seed}: {verdict}; {days:.4} days and {steps} steps in {elapsed:.1?}, {switches} switches, \
             schedule {digest:016x}",
            self.name
        )
    }
}

/// The lines of a trace up to the first panic's message.
fn cause(outcome: &Outcome) -> String {
    let lines = Vec::from_iter(outcome.trace.lines());
    let panic = lines.iter().position(|line| line.contains("panicked at"));
    let end = panic.map_or(lines.len(), |panic| lines.len().min(panic + 5));
    lines[end.saturating_sub(LAST_LINES)..end].join("\n")
}

/// Performs `work` for each job, on all cores.
fn in_parallel<T>(jobs: impl Iterator<Item = T> + Send, work: impl Fn(T, usize) + Sync) {
    // Two tests at once would crowd the same cores.
    static ALONE: Mutex<()> = Mutex::new(());
    let _alone = ALONE.lock();
    let jobs = Mutex::new(jobs);
    let next = || jobs.lock().next();
    std::thread::scope(|scope| {
        for core in 0..orion_core::cores::count() {
            let (next, work) = (&next, &work);
            scope.spawn(move || std::iter::from_fn(next).for_each(|job| work(job, core)));
        }
    });
}

/// Reads a variable that lists some of the `known` names.
fn names_in(variable: &str, known: &[String]) -> Vec<String> {
    let list = std::env::var(variable).unwrap_or_default();
    let names = Vec::from_iter(list.split_terminator(',').map(str::to_owned));
    for name in &names {
        assert!(
            known.contains(name),
            "{variable} has {name:?}; choose from {}",
            known.join(", ")
        );
    }
    names
}

/// The command that repeats a run.
fn repetition(round: Round, seed: u64) -> String {
    let assignment = |name| Some(format!("{name}={} ", std::env::var(name).ok()?));
    let variables = String::from_iter(DECISIVE.into_iter().filter_map(assignment));
    format!("{variables}make simulate SEED={seed} ROUND={}", round.name)
}

/// Runs each round with each seed, and fails with the cause of each failure.
pub fn assert_pass(rounds: &[Round], seeds: impl Iterator<Item = u64> + Send) {
    names_in("ORION_BUG", &BUGS.map(|bug| format!("{bug:?}")));
    let chosen = names_in("ORION_ROUND", &ROUNDS.map(str::to_owned));
    let is_chosen = |round: &&Round| chosen.is_empty() || chosen.iter().any(|name| name == round.name);
    let runs = seeds.flat_map(|seed| rounds.iter().filter(is_chosen).map(move |round| (*round, seed)));
    let failures = Mutex::new(Vec::new());
    in_parallel(runs, |(round, seed), core| {
        let outcome = round.run(seed, &[], core);
        if std::env::var_os("ORION_TRACE").is_some() {
            println!("{:?}\n{}", outcome.settings, outcome.trace);
        } else if outcome.failure.is_some() {
            println!("{}", cause(&outcome));
        }
        println!("{}", round.report(seed, &outcome));
        if outcome.failure.is_some() {
            println!("to repeat it: {}", repetition(round, seed));
            failures.lock().push(repetition(round, seed));
        }
    });
    let failures = failures.into_inner();
    assert!(failures.is_empty(), "these fail:\n{}", failures.join("\n"));
}

/// Asserts that two runs of a seed are the same, and that another seed differs.
pub fn assert_deterministic(round: Round, seed: u64) {
    let outcomes = Mutex::new([None, None, None]);
    in_parallel(
        [seed, seed, seed + 1].into_iter().enumerate(),
        |(index, seed), core| {
            let outcome = round.run(seed, &[], core);
            assert_eq!(outcome.failure, None, "{}", cause(&outcome));
            outcomes.lock()[index] = Some(outcome);
        },
    );
    let [first, second, other] = outcomes.into_inner().map(|outcome| outcome.expect("it has run"));
    let mut lines = first.trace.lines().zip(second.trace.lines());
    assert_eq!(lines.find(|(first, second)| first != second), None);
    assert_eq!(first.digest, second.digest, "the schedules differ");
    assert_ne!(first.digest, other.digest);
}

/// Asserts that each bug fails one of the seeds, which passes without the bug.
pub fn assert_found(hunts: &[Hunt], seeds: Range<u64>) {
    let missed = Mutex::new(Vec::new());
    in_parallel(hunts.iter(), |hunt, core| {
        let name = format!("{:?}", hunt.bug);
        let variables = [("ORION_WITH", hunt.operations), ("ORION_BUG", &name)];
        let found = seeds.clone().find_map(|seed| {
            let outcome = hunt.round.run(seed, &variables, core);
            let passes_without = || hunt.round.run(seed, &variables[..1], core).failure.is_none();
            let shows = outcome.failure.is_some() && cause(&outcome).contains(hunt.symptom);
            (shows && passes_without()).then_some((seed, outcome))
        });
        match found {
            Some((seed, outcome)) => println!("{}\nseed {seed} finds {name}", cause(&outcome)),
            None => missed.lock().push(hunt.bug),
        }
    });
    assert_eq!(missed.into_inner(), [], "no seed finds these bugs");
}

/// Cargo builds each unit in `build/<package>/<hash>/out`, and keeps the folders of earlier builds.
fn preload_library(test: &std::path::Path) -> std::path::PathBuf {
    let builds = test
        .ancestors()
        .nth(4)
        .expect("cargo's folder")
        .join("orion-preload");
    let units = std::fs::read_dir(builds)
        .expect("cargo has built the library")
        .flatten();
    let libraries = units.map(|unit| unit.path().join("out/liborion_preload.so"));
    let dated = libraries.filter_map(|path| Some((path.metadata().ok()?.modified().ok()?, path)));
    dated.max().expect("cargo has built the library").1
}

//! Tests of log rotation, of a failing output and of the bound on refusals.

use super::limiter::{PER_CLIENT_MAX, TOTAL_MAX, WINDOW};
use super::*;
use serde_json::Value;
use std::fs;
use std::path::Path;

fn record(log: &AuditLog, action: &str) {
    log.record(&Event::AdminAction(Request {
        action: action.to_owned(),
        ..Request::default()
    }));
    log.flush();
}

/// The values of a field, from the lines that have it.
fn values(path: &Path, field: &str) -> Vec<Value> {
    let text = fs::read_to_string(path).expect("the log");
    let lines = text
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
    lines.filter_map(|line| line.get(field).cloned()).collect()
}

#[test]
fn the_log_continues_after_a_rename_and_after_a_truncation() {
    let dir = tempfile::tempdir().expect("a folder");
    let (path, rotated) = (dir.path().join("audit"), dir.path().join("audit.1"));
    let log = AuditLog::open(&Output::File(path.clone())).expect("opened");
    record(&log, "one\n\"line\"");
    fs::rename(&path, &rotated).expect("renamed");
    record(&log, "two");
    assert_eq!(values(&rotated, "action"), ["one\n\"line\""]);
    assert_eq!(values(&path, "action"), ["two"]);
    fs::write(&path, "").expect("truncated");
    record(&log, "three");
    assert_eq!(values(&path, "action"), ["three"]);
}

#[test]
fn lost_events_are_reported_when_the_output_works_again() {
    let dir = tempfile::tempdir().expect("a folder");
    let path = dir.path().join("audit");
    let output = Output::File(path.clone());
    let log = AuditLog::open(&output).expect("opened");
    fs::remove_dir_all(&dir).expect("removed");
    assert!(matches!(AuditLog::open(&output), Err(Error::AuditFile(..))));
    record(&log, "lost");
    fs::create_dir(&dir).expect("created");
    record(&log, "kept");
    assert_eq!(log.lost().get(), 1);
    assert_eq!(values(&path, "action"), ["kept"]);
    assert_eq!(values(&path, "lost"), [1]);
}

#[test]
fn a_flood_of_refusals_is_counted_and_displaces_no_action() {
    let dir = tempfile::tempdir().expect("a folder");
    let path = dir.path().join("audit");
    let log = AuditLog::open(&Output::File(path.clone())).expect("opened");
    for _ in 0..2 * QUEUE_LINES {
        log.record(&Event::TokenRefused(Request::default()));
    }
    record(&log, "kept");
    assert_eq!(values(&path, "action")[PER_CLIENT_MAX..], ["kept"]);
    assert_eq!(values(&path, "suppressed"), [2 * QUEUE_LINES - PER_CLIENT_MAX]);
}

#[test]
fn refusals_are_bounded_for_each_client_and_in_total_in_every_window() {
    let start = Instant::now();
    let mut limiter = Limiter::new(start);
    for now in [start, start + WINDOW] {
        let admitted = Vec::from_iter((0..50).map(|host| {
            let client = Some([127, 0, 0, host].into());
            (0..50).filter(|_| limiter.admits(client, now)).count()
        }));
        assert_eq!(admitted[..2], [PER_CLIENT_MAX; 2]);
        assert_eq!(admitted.iter().sum::<usize>(), TOTAL_MAX);
    }
}

use crate::*;
use std::time::{Duration, Instant};

#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

const MIB: usize = 1 << 20;

fn limits(time: Duration) -> Limits {
    let heap = Quota::new(32 << 20, None);
    Limits { heap, time }
}

#[test]
fn work_ends_at_the_first_checkpoint_beyond_its_memory() {
    let limits = limits(Duration::MAX);
    let mut blocks = 0;
    let outcome = limits.run(|| {
        let mut all = Vec::new();
        while blocks < 100 {
            all.push(vec![1_u8; MIB]);
            blocks += 1;
            checkpoint(1);
        }
    });
    assert_eq!((outcome.err(), blocks), (Some(Exceeded::Memory), 32));
    assert_eq!(limits.heap.used(), 0);
    assert_eq!(limits.run(|| reserve(40 * MIB)).err(), Some(Exceeded::Memory));
    assert_eq!(limits.run(|| vec![1_u8; 40 * MIB]).err(), Some(Exceeded::Memory));
}

#[test]
fn a_result_stays_charged_and_freed_memory_does_not() {
    let limits = limits(Duration::MAX);
    let work = || {
        for _ in 0..10 {
            let _passing = vec![1_u8; 30 * MIB];
            checkpoint(1);
        }
        vec![1_u8; 23 * MIB]
    };
    let (_result, charge) = limits.run(work).unwrap();
    assert_eq!(limits.heap.used(), 20 << 20);
    assert_eq!(limits.run(work).err(), Some(Exceeded::Memory));
    drop(charge);
    assert_eq!(limits.heap.used(), 0);
    assert!(limits.run(|| vec![1_u8; MIB]).unwrap().1.is_free());
}

#[test]
fn work_ends_at_its_deadline() {
    let began = Instant::now();
    let outcome = limits(Duration::from_millis(20)).run(|| {
        while began.elapsed() < Duration::from_secs(60) {
            checkpoint(100);
        }
    });
    assert_eq!(outcome.err(), Some(Exceeded::Time));
}

#[test]
fn a_checkpoint_outside_of_counted_work_does_nothing() {
    let meter = Meter::new(0, None);
    meter.watch_work(|| true);
    let _metered = Metered::begin(&meter);
    reserve(usize::MAX);
    assert!(!meter.take_refused());
}

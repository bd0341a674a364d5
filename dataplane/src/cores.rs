//! How many threads run at once, and where.

use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
use std::cell::Cell;
use std::sync::LazyLock;
use tokio::runtime::Builder;

/// With more cores no thread is bound: that was not measured, and such a machine is more often shared.
const BINDS_UP_TO: usize = 4;

thread_local! {
    static IS_BOUND: Cell<bool> = const { Cell::new(false) };
}

/// The cores that this process may use, a container's limit included; one where the system does not say.
pub(crate) fn count() -> usize {
    // Once, and before any thread is bound: that one would count its own.
    static COUNT: LazyLock<usize> =
        LazyLock::new(|| std::thread::available_parallelism().map_or(1, usize::from));
    *COUNT
}

/// This thread stays on the process's core of this `number`, from 0, until [`unbind`]; unless the cores are not the process's own.
pub(crate) fn bind(number: usize) {
    let Some(core) = allowed().and_then(|allowed| choose(&allowed, count(), number)) else {
        return;
    };
    let mut one = CpuSet::new();
    one.set(core);
    IS_BOUND.set(sched_setaffinity(None, &one).is_ok());
}

/// Whether [`bind`] is in force for this thread.
pub(crate) fn is_bound() -> bool {
    IS_BOUND.get()
}

/// This thread may run on all cores of the process.
pub(crate) fn unbind() {
    if let Some(allowed) = allowed() {
        // Refused where nobody may be bound either.
        let _ = sched_setaffinity(None, &allowed);
    }
    IS_BOUND.set(false);
}

/// What a node's runtimes begin with. Each of their threads, those that may block too, calls `begin` first.
///
/// INVARIANT: their threads begin unbound, though each inherits the cores of whichever thread happened to start it. Tested by
/// `a_thread_that_a_bound_one_starts_has_all_cores`.
pub(crate) fn runtime(name: &str, workers: usize, begin: fn()) -> Builder {
    let mut builder = Builder::new_multi_thread();
    builder.thread_name(name).worker_threads(workers).enable_all();
    builder.on_thread_start(move || {
        unbind();
        begin();
    });
    builder
}

/// Those of the first thread, which is never bound. They change with the container's.
fn allowed() -> Option<CpuSet> {
    sched_getaffinity(Some(rustix::process::getpid())).ok()
}

/// None under a CPU quota, which is `usable` of more cores: every pod of the machine would choose the same ones.
fn choose(allowed: &CpuSet, usable: usize, number: usize) -> Option<usize> {
    let are_own = allowed.count() as usize == usable && (2..=BINDS_UP_TO).contains(&usable);
    let mut cores = (0..CpuSet::MAX_CPU).filter(|core| allowed.is_set(*core));
    cores.nth(number).filter(|_| are_own)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thread_that_a_bound_one_starts_has_all_cores() {
        let own = || sched_getaffinity(None).expect("the system says");
        let all = allowed().expect("the system says");
        let runtime = runtime("started", 1, || ()).build().expect("threads");
        let bound = std::thread::spawn(move || {
            bind(0);
            assert_eq!(is_bound(), choose(&all, count(), 0).is_some());
            assert_eq!(own().count(), if is_bound() { 1 } else { all.count() });
            let started = runtime.block_on(runtime.spawn_blocking(own));
            assert_eq!(started.expect("it ran"), all);
            unbind();
            assert_eq!((is_bound(), own()), (false, all));
        });
        bound.join().expect("all is so");
    }

    #[test]
    fn only_a_few_cores_that_the_process_has_whole_are_chosen() {
        let of = |cores: &[usize]| {
            let mut set = CpuSet::new();
            cores.iter().for_each(|core| set.set(*core));
            set
        };
        assert_eq!(choose(&of(&[3, 9]), 2, 0), Some(3));
        assert_eq!(choose(&of(&[3, 9]), 2, 1), Some(9));
        assert_eq!(choose(&of(&[3, 9]), 2, 2), None);
        assert_eq!(choose(&of(&[0, 1, 2, 3]), 2, 0), None, "a quota");
        assert_eq!(choose(&of(&[5]), 1, 0), None);
        assert_eq!(choose(&of(&[0, 1, 2, 3, 4]), 5, 0), None);
    }
}

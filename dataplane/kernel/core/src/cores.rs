//! The number of usable cores, and the common settings of the node's tokio runtimes.

use std::sync::LazyLock;
use tokio::runtime::Builder;

/// The cores that this process may use, including a container's CPU limit. It is 1 if the system does not
/// tell.
pub fn count() -> usize {
    static COUNT: LazyLock<usize> =
        LazyLock::new(|| std::thread::available_parallelism().map_or(1, usize::from));
    *COUNT
}

/// A builder for a multi-threaded runtime with I/O and timers.
pub fn runtime(name: &str, workers: usize) -> Builder {
    let mut builder = Builder::new_multi_thread();
    builder.thread_name(name).worker_threads(workers).enable_all();
    builder
}

//! How many threads run at once.

/// The cores that this process may use, a container's limit included; one where the system does not say.
pub(crate) fn count() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

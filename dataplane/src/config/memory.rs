//! Detects how much memory the process may use.

/// The smaller of the cgroup's limit (v2 `memory.max`, v1 `memory.limit_in_bytes`) and the machine's memory
/// (proc_meminfo(5)). In a container these files describe its own cgroup. `None` if none can be read.
pub(super) fn available() -> Option<u64> {
    let read = |path: &str| std::fs::read_to_string(path).ok();
    let groups = [
        "/sys/fs/cgroup/memory.max",
        "/sys/fs/cgroup/memory/memory.limit_in_bytes",
    ];
    // "max" means no limit, and does not parse as a number.
    let of_groups = groups
        .into_iter()
        .filter_map(|path| read(path)?.trim().parse().ok());
    of_groups
        .chain(read("/proc/meminfo").and_then(|text| total(&text)))
        .min()
}

fn total(meminfo: &str) -> Option<u64> {
    let line = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    let kib: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    Some(kib << 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_machines_memory_is_known() {
        assert_eq!(total("MemFree: 1 kB\nMemTotal:       2048 kB\n"), Some(2 << 20));
        assert_eq!(total("MemFree: 1 kB"), None);
        assert!(available().is_none_or(|bytes| bytes > 1 << 20));
    }
}

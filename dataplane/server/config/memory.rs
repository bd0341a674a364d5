//! Detects how much memory the process may use.

use std::path::{Path, PathBuf};

/// The smallest of the machine's memory (proc_meminfo(5)) and the limits of the process's cgroup and its
/// ancestors. `None` if none can be read.
pub(super) fn available() -> Option<u64> {
    let read = |path: &Path| std::fs::read_to_string(path).ok();
    let files = limit_files(&read(Path::new("/proc/self/cgroup")).unwrap_or_default());
    // "max" means no limit, and does not parse as a number.
    let limits = files.iter().filter_map(|path| read(path)?.trim().parse().ok());
    limits
        .chain(read(Path::new("/proc/meminfo")).and_then(|text| total(&text)))
        .min()
}

/// The files that may hold a memory limit, given the process's list of cgroups (cgroups(7)). A container sees
/// its own cgroup at the root, and a systemd service has one further down.
fn limit_files(cgroups: &str) -> Vec<PathBuf> {
    let versions = [
        ("0::/", "/sys/fs/cgroup", "memory.max"),
        (":memory:/", "/sys/fs/cgroup/memory", "memory.limit_in_bytes"),
    ];
    let files = versions.into_iter().flat_map(|(marker, root, file)| {
        let own = cgroups.lines().find_map(|line| Some(line.split_once(marker)?.1));
        let groups = Path::new(own.unwrap_or_default()).ancestors();
        groups.map(move |group| Path::new(root).join(group).join(file))
    });
    files.collect()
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
    fn the_limits_of_a_service_and_of_a_container_are_found() {
        let expected = [
            "/sys/fs/cgroup/system.slice/orion.service/memory.max",
            "/sys/fs/cgroup/system.slice/memory.max",
            "/sys/fs/cgroup/memory.max",
            "/sys/fs/cgroup/memory/memory.limit_in_bytes",
        ];
        assert_eq!(
            limit_files("0::/system.slice/orion.service\n"),
            expected.map(PathBuf::from)
        );
        assert_eq!(limit_files("0::/\n"), expected.map(PathBuf::from)[2..]);
        let of_pod = PathBuf::from("/sys/fs/cgroup/memory/pod/memory.limit_in_bytes");
        assert!(limit_files("5:cpu:/other\n4:memory:/pod\n").contains(&of_pod));
    }

    #[test]
    fn the_machines_memory_is_known() {
        assert_eq!(total("MemFree: 1 kB\nMemTotal:       2048 kB\n"), Some(2 << 20));
        assert_eq!(total("MemFree: 1 kB"), None);
        assert!(available().is_none_or(|bytes| bytes > 1 << 20));
    }
}

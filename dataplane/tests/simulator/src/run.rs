//! Starts a simulation, and supervises it from outside.
//!
//! A process that exits or aborts cannot pass on the right to run, so the supervisor does that for it.

use crate::disk::JOURNALS;
use crate::shared::{DEADLOCK, FOLDER_VARIABLE, Shared};
use crate::world::Settings;
use std::fs::{self, File};
use std::io;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

/// A tmpfs, which lists a directory in the same order in each run.
const MEMORY: &str = "/dev/shm";

/// The folder of temporary files. It is the simulation's own, by a path that is the same in each run.
pub const TEMPORARY: &str = "/proc/self/cwd";

/// How often the supervisor looks at the running process.
const WATCH_INTERVAL: Duration = Duration::from_millis(2);

/// A thread that keeps the right to run for this long is stuck.
const HANG: Duration = Duration::from_secs(120);

/// The result of one simulation.
#[derive(Debug)]
pub struct Outcome {
    /// Why it failed, if it did.
    pub failure: Option<String>,
    /// What its processes have printed.
    pub trace: String,
    /// The rates and latencies that the seed has chosen.
    pub settings: Settings,
    /// A hash of the schedule.
    pub digest: u64,
    /// How often another thread was chosen.
    pub switches: u64,
    /// The simulated time.
    pub simulated: Duration,
    /// The real time. Only one thread runs at a time, so on a free core this is also the CPU time.
    pub elapsed: Duration,
}

/// One simulation.
#[derive(Debug)]
pub struct Run<'a> {
    /// Decides everything.
    pub seed: u64,
    /// The path of the library `orion-preload`.
    pub library: &'a Path,
    /// Which of the usable cores runs it, counted cyclically. Switches are fastest on one core.
    pub core: usize,
}

/// The folder of a simulation, which is deleted with this value.
struct Folder(PathBuf);

impl Folder {
    fn create() -> io::Result<Folder> {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        // The name has a fixed length, because the size of the environment decides the stack's addresses.
        let number = COUNT.fetch_add(1, Ordering::Relaxed);
        let folder = Path::new(MEMORY).join(format!("orion-{:08x}{number:08x}", std::process::id()));
        fs::create_dir(&folder)?;
        fs::create_dir(folder.join(JOURNALS))?;
        Ok(Folder(folder))
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        // Leftovers only take memory.
        let _ = fs::remove_dir_all(&self.0);
    }
}

impl Run<'_> {
    /// Simulates `command` until it exits, and ends all processes that it has left. The command gets only the
    /// environment variables that were set on it.
    pub fn execute(&self, command: &Command) -> io::Result<Outcome> {
        let began = Instant::now();
        let folder = Folder::create()?;
        let shared = Shared::map(&folder.0)?;
        shared
            .supervisor
            .store(std::process::id() as i32, Ordering::Relaxed);
        // SAFETY: no simulated thread exists yet.
        unsafe {
            shared.with(|world| {
                world.begin(self.seed);
                world.add_process(0);
            });
        }
        let mut root = self.spawn(command, &folder.0)?;
        let pid = root.id() as i32;
        // SAFETY: the first thread waits at its gate.
        unsafe {
            shared.with(|world| world.processes[0].pid = pid);
            hand_over(shared);
        }
        let trouble = supervise(shared, pid);
        // SAFETY: the root has not been reaped, so the id is still that of its process group.
        unsafe { libc::kill(-pid, libc::SIGKILL) };
        let status = root.wait()?;
        let failure = trouble.or((!status.success()).then(|| status.to_string()));
        let trace = String::from_utf8_lossy(&fs::read(folder.0.join("trace"))?).into_owned();
        // SAFETY: all simulated threads have been killed, and this is the last use of the memory.
        unsafe {
            let outcome = shared.with(|world| Outcome {
                failure,
                trace,
                settings: world.settings,
                digest: world.digest,
                switches: world.switches,
                simulated: Duration::from_nanos(world.now),
                elapsed: began.elapsed(),
            });
            shared.unmap();
            Ok(outcome)
        }
    }

    fn spawn(&self, command: &Command, folder: &Path) -> io::Result<Child> {
        let trace = File::options()
            .append(true)
            .create(true)
            .open(folder.join("trace"))?;
        let variables = command
            .get_envs()
            .filter_map(|(name, value)| Some((name, value?)));
        let mut root = Command::new(command.get_program());
        root.args(command.get_args()).env_clear().envs(variables);
        root.env("LD_PRELOAD", self.library).env(FOLDER_VARIABLE, folder);
        root.current_dir(folder).env("TMPDIR", TEMPORARY);
        root.stdin(Stdio::null()).stdout(trace.try_clone()?).stderr(trace);
        let core = only_core(self.core)?;
        let prepare = move || {
            // SAFETY: these system calls only change the new process.
            unsafe {
                libc::sched_setaffinity(0, size_of_val(&core), &raw const core);
                // Tests in real time run beside it, and only those mind a delay.
                libc::sched_setscheduler(0, libc::SCHED_IDLE, &libc::sched_param { sched_priority: 0 });
                libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL);
                // Hash tables take their seeds from addresses, too.
                match libc::personality(libc::ADDR_NO_RANDOMIZE as libc::c_ulong) {
                    -1 => Err(io::Error::last_os_error()),
                    _ => Ok(()),
                }
            }
        };
        // SAFETY: `prepare` neither allocates nor locks.
        unsafe { root.process_group(0).pre_exec(prepare) }.spawn()
    }
}

/// The set that has only the usable core with this index.
fn only_core(index: usize) -> io::Result<libc::cpu_set_t> {
    // SAFETY: zeros are an empty set, and each core is below the size of a set.
    unsafe {
        let mut set: libc::cpu_set_t = std::mem::zeroed();
        if libc::sched_getaffinity(0, size_of_val(&set), &raw mut set) != 0 {
            return Err(io::Error::last_os_error());
        }
        let usable =
            Vec::from_iter((0..libc::CPU_SETSIZE as usize).filter(|core| libc::CPU_ISSET(*core, &set)));
        libc::CPU_ZERO(&mut set);
        libc::CPU_SET(usable[index % usable.len()], &mut set);
        Ok(set)
    }
}

/// Waits until the root has exited. Returns the reason if the simulation got stuck instead.
fn supervise(shared: &Shared, root: i32) -> Option<String> {
    let mut progress = 0;
    let mut progressed_at = Instant::now();
    loop {
        std::thread::sleep(WATCH_INTERVAL);
        let running = shared.running.load(Ordering::Acquire);
        if has_exited(root) {
            return None;
        } else if running == DEADLOCK {
            return Some("all threads wait for ever".to_owned());
        } else if has_exited(running) && shared.running.load(Ordering::Acquire) == running {
            // SAFETY: the process with the right to run has exited.
            unsafe {
                shared.with(|world| {
                    world
                        .process_of(running)
                        .map(|process| world.end_process(process))
                });
                hand_over(shared);
            }
        }
        let latest = shared.progress.load(Ordering::Relaxed);
        if std::mem::replace(&mut progress, latest) != latest {
            progressed_at = Instant::now();
        } else if progressed_at.elapsed() > HANG {
            return Some(format!(
                "process {running} spins, or blocks in a call that is not simulated"
            ));
        }
    }
}

/// # Safety
///
/// No simulated thread may have the right to run.
unsafe fn hand_over(shared: &Shared) {
    // SAFETY: the supervisor has the right to run, and the gate is a futex.
    unsafe {
        if let Some(gate) = shared.hand_over() {
            libc::syscall(libc::SYS_futex, gate.as_ptr(), libc::FUTEX_WAKE, 1);
        }
    }
}

/// Whether all threads of a process have exited, so that its files are closed.
fn has_exited(pid: i32) -> bool {
    // SAFETY: the descriptor is new, and `poll` gets one valid entry.
    unsafe {
        let descriptor = libc::syscall(libc::SYS_pidfd_open, pid, 0);
        if descriptor < 0 {
            return io::Error::last_os_error().raw_os_error() == Some(libc::ESRCH);
        }
        let descriptor = OwnedFd::from_raw_fd(descriptor as i32);
        let mut entry = libc::pollfd {
            fd: descriptor.as_raw_fd(),
            events: libc::POLLIN,
            revents: 0,
        };
        libc::poll(&raw mut entry, 1, 0) == 1
    }
}

//! [`Shared`] is the memory that all processes of a simulation map. It passes the right to run from one
//! thread to the next.
//!
//! INVARIANT: at most one thread has that right, and only it touches the [`World`]. So the world needs no
//! lock. Tested by `a_seed_always_gives_the_same_trace`.

use crate::world::{THREADS, World};
use std::cell::UnsafeCell;
use std::fs::OpenOptions;
use std::io;
use std::os::fd::AsRawFd;
use std::path::Path;
use std::sync::atomic::{AtomicI32, AtomicU32, Ordering};

/// The variable that names the folder of the simulation to which a process belongs.
pub const FOLDER_VARIABLE: &str = "ORION_SIMULATION";
/// The variable that puts a new process on another machine than its parent's.
pub const MACHINE_VARIABLE: &str = "ORION_SIMULATED_MACHINE";
/// The variable that names a file to which each simulated call is appended. The first difference between the
/// files of two runs shows what has made them diverge.
pub const CALLS_VARIABLE: &str = "ORION_SIMULATED_CALLS";
/// The value of [`Shared::running`] once no thread can ever run again.
pub const DEADLOCK: i32 = -1;

/// The shared memory of a simulation.
#[repr(C)]
pub struct Shared {
    /// The kernel's id of the process whose thread has the right to run.
    pub running: AtomicI32,
    /// The kernel's id of the supervisor.
    pub supervisor: AtomicI32,
    /// Counts the handovers, so that the supervisor notices a hang.
    pub progress: AtomicU32,
    /// The index of the last process that has loaded the library.
    pub attached: AtomicU32,
    /// A futex for each thread, which is 1 when the thread may go on.
    gates: [AtomicU32; THREADS],
    world: UnsafeCell<World>,
}

// SAFETY: only the thread with the right to run uses `world`, and the gates order those uses.
unsafe impl Sync for Shared {}

impl Shared {
    /// Maps the memory of the simulation in `folder`, and creates it if it is missing.
    pub fn map(folder: &Path) -> io::Result<&'static Shared> {
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(true).truncate(false);
        let file = options.open(folder.join("world"))?;
        let len = size_of::<Shared>();
        if file.metadata()?.len() == 0 {
            file.set_len(len as u64)?;
        }
        let access = libc::PROT_READ | libc::PROT_WRITE;
        // SAFETY: the mapping is new, and has the size of the file.
        let memory = unsafe {
            libc::mmap(
                std::ptr::null_mut(),
                len,
                access,
                libc::MAP_SHARED,
                file.as_raw_fd(),
                0,
            )
        };
        if memory == libc::MAP_FAILED {
            return Err(io::Error::last_os_error());
        }
        // SAFETY: zeros are a valid `Shared`, and the memory stays mapped.
        Ok(unsafe { &*memory.cast() })
    }

    /// Unmaps the memory.
    ///
    /// # Safety
    ///
    /// Nothing in this process may use it afterwards.
    pub(crate) unsafe fn unmap(&self) {
        // SAFETY: `map` has made this mapping.
        unsafe { libc::munmap(std::ptr::from_ref(self).cast_mut().cast(), size_of::<Shared>()) };
    }

    /// Gives access to the world.
    ///
    /// # Safety
    ///
    /// The caller must have the right to run. `access` must not call the C library, which may pass it on.
    pub unsafe fn with<T>(&self, access: impl FnOnce(&mut World) -> T) -> T {
        // SAFETY: no other reference exists, as the caller guarantees.
        access(unsafe { &mut *self.world.get() })
    }

    /// Passes the right to run to the next thread, which may be the caller's. Returns that thread's gate, whose
    /// futex the caller must wake.
    ///
    /// # Safety
    ///
    /// The caller must have the right to run, and loses it.
    pub unsafe fn hand_over(&self) -> Option<&AtomicU32> {
        let next = |world: &mut World| {
            let thread = world.choose()?;
            Some((
                thread,
                world.processes[usize::from(world.threads[thread].process)].pid,
            ))
        };
        // SAFETY: the caller has the right to run.
        let Some((thread, pid)) = (unsafe { self.with(next) }) else {
            self.running.store(DEADLOCK, Ordering::Release);
            return None;
        };
        self.running.store(pid, Ordering::Release);
        self.progress.fetch_add(1, Ordering::Relaxed);
        self.gates[thread].store(1, Ordering::Release);
        Some(&self.gates[thread])
    }

    /// The gate of a thread.
    pub fn gate(&self, thread: usize) -> &AtomicU32 {
        &self.gates[thread]
    }
}

//! The [`Simulation`] as a test inside it sees it, and the faults that the test can inject.
//!
//! Signals need nothing from here: SIGKILL, SIGTERM, SIGSTOP and SIGCONT work as they do outside.

use crate::shared::{FOLDER_VARIABLE, MACHINE_VARIABLE, Shared};
use crate::world::{MACHINES, World};
use crate::{Random, disk};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;
use std::time::Duration;

/// The simulation in which this process runs.
pub struct Simulation {
    folder: PathBuf,
    shared: &'static Shared,
}

/// A simulated machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Machine(usize);

impl Machine {
    /// Makes a command's process run on this machine.
    pub fn runs(self, command: &mut Command) {
        command.env(MACHINE_VARIABLE, self.0.to_string());
    }
}

impl Simulation {
    /// `None` if this process runs in real time.
    pub fn current() -> Option<&'static Simulation> {
        static CURRENT: LazyLock<Option<Simulation>> = LazyLock::new(|| {
            let folder = PathBuf::from(std::env::var_os(FOLDER_VARIABLE)?);
            let shared = Shared::map(&folder).expect("the simulation's memory is mapped");
            Some(Simulation { folder, shared })
        });
        CURRENT.as_ref()
    }

    /// Adds a machine with a drifting clock, and a disk that loses unsynced writes in a power cut.
    pub fn add_machine(&self) -> Machine {
        self.with(|world| {
            world.machine_count += 1;
            assert!(world.machine_count < MACHINES, "too many machines");
            let most = world.settings.drift_max;
            let drift = world.random.within(0..2 * most) as i64 - most as i64;
            world.machines[world.machine_count].drift = drift;
            Machine(world.machine_count)
        })
    }

    /// True once in `times` calls, as the seed decides.
    pub fn one_in(&self, times: u64) -> bool {
        self.with(|world| world.random.one_in(times))
    }

    /// Holds back all bytes from one machine to another until [`Simulation::heal`].
    pub fn cut(&self, from: Machine, to: Machine) {
        self.with(|world| world.machines[from.0].cut_from |= 1 << to.0);
    }

    /// Ends all cuts. The bytes that were held back arrive.
    pub fn heal(&self) {
        self.with(|world| {
            for machine in &mut world.machines {
                machine.cut_from = 0;
            }
            world.wake_pollers();
        });
    }

    /// Loses and tears unsynced writes below `folder`, whose writers must have been killed. Returns how many
    /// sectors were lost.
    pub fn cut_power(&self, folder: &Path) -> io::Result<u64> {
        let mut random = Random(self.with(|world| world.random.bits()));
        disk::cut(&self.folder, folder, &mut random)
    }

    /// Lets time pass on all machines, during which nothing runs. Then each timer that is due fires once.
    pub fn skip(&self, time: Duration) {
        self.with(|world| {
            world.now += time.as_nanos() as u64;
            world.skipped += time.as_nanos() as u64;
        });
    }

    fn with<T>(&self, access: impl FnOnce(&mut World) -> T) -> T {
        // SAFETY: a thread of a simulated process only runs while it has the right to.
        unsafe { self.shared.with(access) }
    }
}

//! The [`World`]: everything that the processes of a simulation share, and the choice of the next thread.
//!
//! It lies in a zeroed file, so all zeros must be a valid value of each type here. Times are nanoseconds since
//! the simulation began.

use crate::Random;

/// The most threads at one time.
pub const THREADS: usize = 4096;
/// The most processes in a whole simulation.
pub const PROCESSES: usize = 1024;
/// The most machines in a whole simulation. The test runs on machine 0.
pub const MACHINES: usize = 128;
/// The first endpoints belong to the listeners with these ports.
pub const PORTS: usize = 1 << 16;
/// The other endpoints are used in turn, two for each connection.
pub const ENDPOINTS: usize = 1 << 19;

/// A time that never comes.
pub const NEVER: u64 = u64::MAX;
/// A microsecond.
pub const MICROSECOND: u64 = 1000;
/// A millisecond.
pub const MILLISECOND: u64 = 1_000_000;

/// The time that a switch of threads takes.
const SWITCH_TIME: u64 = 2 * MICROSECOND;

/// The state of a simulation. Only the thread that runs may touch it.
#[repr(C)]
pub struct World {
    /// The true time, which the wall clocks follow.
    pub now: u64,
    /// The part of that time which the test has skipped. No clock drifts meanwhile.
    pub skipped: u64,
    /// Decides the schedule and the latencies.
    pub random: Random,
    /// The source of the programs' own random numbers.
    pub entropy: Random,
    /// What the seed has chosen for the whole run.
    pub settings: Settings,
    /// How often another thread has been chosen.
    pub switches: u64,
    /// A hash of all those choices and their times. Two runs with the same digest had the same schedule.
    pub digest: u64,
    /// Counts the writes to disks, to order them with the syncs.
    pub writes: u64,
    /// The kernel's ids of a process and its thread that is exiting, or zeros.
    pub exiting: [i32; 2],
    /// The thread that a new process adopts as its first.
    pub starting: usize,
    /// How many sockets have been given an endpoint or a port.
    pub sockets: usize,
    thread_slots: usize,
    process_count: usize,
    /// How many machines there are besides the test's.
    pub machine_count: usize,
    /// By index. The slot of an ended thread is used again.
    pub threads: [Thread; THREADS],
    /// By index.
    pub processes: [Process; PROCESSES],
    /// By index.
    pub machines: [Machine; MACHINES],
    /// By index.
    pub endpoints: [Endpoint; ENDPOINTS],
}

/// The rates and latencies of one run.
#[derive(Clone, Copy, Debug)]
#[repr(C)]
pub struct Settings {
    /// One in so many calls to the C library lets another thread run.
    pub preemption_period: u64,
    /// One in so many preemptions lasts for milliseconds.
    pub stall_period: u64,
    /// The typical time that bytes travel between two processes.
    pub network_latency: u64,
    /// The typical time of a sync.
    pub sync_latency: u64,
    /// The most that a monotonic clock gains or loses, in millionths.
    pub drift_max: u64,
}

/// What a thread waits for, besides its deadline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(C, u8)]
pub enum Wait {
    /// Only for its deadline.
    Time,
    /// For a wake-up of this futex in its process.
    Futex(usize),
    /// For an event of this epoll instance in its process.
    Events(i32),
    /// For the end of any thread of its process.
    Exit,
}

/// A thread of any process.
#[derive(Clone, Copy, Debug)]
#[repr(C)]
pub struct Thread {
    /// False for a free slot.
    pub is_alive: bool,
    /// The index of its process.
    pub process: u16,
    /// It can run from this time on.
    pub ready_at: u64,
    /// A wake-up resets this to [`Wait::Time`].
    pub wait: Wait,
}

/// A process.
#[derive(Clone, Copy, Debug)]
#[repr(C)]
pub struct Process {
    /// The kernel's id.
    pub pid: i32,
    /// False once it has ended.
    pub is_alive: bool,
    /// Whether SIGSTOP has stopped it.
    pub is_stopped: bool,
    /// The index of its machine.
    pub machine: usize,
    /// A signal that its next running thread raises, or 0.
    pub signal: i32,
}

/// A machine, which has its own clock and its own links to the others.
#[derive(Clone, Copy, Debug)]
#[repr(C)]
pub struct Machine {
    /// How much its monotonic clock gains, in millionths.
    pub drift: i64,
    /// One bit for each machine that this one's bytes do not reach.
    pub cut_from: u128,
}

/// A listener, or one end of a connection.
#[derive(Clone, Copy, Debug, Default)]
#[repr(C)]
pub struct Endpoint {
    /// The index of the process that has it.
    pub process: u16,
    /// Its IPv4 address.
    pub ip: u32,
    /// Its port.
    pub port: u16,
    /// Whether its last write may have filled the buffer.
    pub is_full: bool,
    /// The epoll instance that watches it, or 0.
    pub epoll: i32,
    /// Its events stay hidden until then.
    pub arrives_at: u64,
}

impl World {
    /// Prepares a zeroed world.
    pub fn begin(&mut self, seed: u64) {
        let mut random = Random(seed);
        self.entropy = Random(random.bits());
        self.settings = Settings {
            preemption_period: random.pick(&[8, 64, 512]),
            stall_period: random.pick(&[100, 1000, 10_000]),
            network_latency: random.pick(&[100, 500, 2000]) * MICROSECOND,
            sync_latency: random.pick(&[200, 1000, 5000]) * MICROSECOND,
            // NTP corrects a clock by up to 500. The leases allow for much more.
            drift_max: random.pick(&[500, 500, 50_000]),
        };
        self.random = random;
    }

    /// Adds a process and its first thread, which [`World::starting`] names. Returns the process's index.
    pub fn add_process(&mut self, machine: usize) -> usize {
        let process = self.process_count;
        self.process_count += 1;
        self.processes[process].is_alive = true;
        self.processes[process].machine = machine;
        self.starting = self.add_thread(process);
        process
    }

    /// Adds a thread that can run at once, and returns its index.
    pub fn add_thread(&mut self, process: usize) -> usize {
        let free = self.threads.iter().position(|thread| !thread.is_alive);
        let index = free.expect("a simulation has room for another thread");
        self.thread_slots = self.thread_slots.max(index + 1);
        self.threads[index] = Thread {
            is_alive: true,
            process: process as u16,
            ready_at: self.now,
            wait: Wait::Time,
        };
        index
    }

    /// The index of the live process with the kernel's id `pid`.
    pub fn process_of(&self, pid: i32) -> Option<usize> {
        let mut processes = self.processes[..self.process_count].iter();
        processes.position(|process| process.is_alive && process.pid == pid)
    }

    /// Records that a process has ended, and that the kernel has closed its sockets.
    pub fn end_process(&mut self, process: usize) {
        self.processes[process].is_alive = false;
        for thread in self.threads_of(process) {
            thread.is_alive = false;
        }
        self.wake_pollers();
    }

    /// The live threads of a process.
    pub fn threads_of(&mut self, process: usize) -> impl Iterator<Item = &mut Thread> {
        let threads = self.threads[..self.thread_slots].iter_mut();
        threads.filter(move |thread| thread.is_alive && usize::from(thread.process) == process)
    }

    /// Ends the wait of at most `most` threads of a process, and returns their number.
    pub fn wake(&mut self, process: usize, wait: Wait, most: usize) -> usize {
        let now = self.now;
        let mut woken = 0;
        for thread in self
            .threads_of(process)
            .filter(|thread| thread.wait == wait)
            .take(most)
        {
            thread.ready_at = thread.ready_at.min(now);
            thread.wait = Wait::Time;
            woken += 1;
        }
        woken
    }

    /// Makes the thread that waits on an epoll instance look at it again, no later than `at`.
    pub fn wake_poller(&mut self, process: usize, epoll: i32, at: u64) {
        for thread in self.threads_of(process) {
            if thread.wait == Wait::Events(epoll) {
                thread.ready_at = thread.ready_at.min(at);
            }
        }
    }

    /// Makes all threads that wait for events look again.
    pub fn wake_pollers(&mut self) {
        for thread in &mut self.threads[..self.thread_slots] {
            if matches!(thread.wait, Wait::Events(_)) {
                thread.ready_at = thread.ready_at.min(self.now);
            }
        }
    }

    /// Chooses a thread that can run, and advances the time if none can yet. `None` means a deadlock.
    pub fn choose(&mut self) -> Option<usize> {
        let mut ready = 0;
        let mut chosen = None;
        let mut earliest = NEVER;
        for (index, thread) in self.threads[..self.thread_slots].iter().enumerate() {
            if !thread.is_alive
                || thread.ready_at > self.now.max(earliest)
                || self.processes[usize::from(thread.process)].is_stopped
            {
                continue;
            }
            if thread.ready_at <= self.now {
                ready += 1;
            } else if thread.ready_at == earliest {
                continue;
            }
            earliest = earliest.min(thread.ready_at);
            if ready <= 1 || self.random.one_in(ready) {
                chosen = Some(index);
            }
        }
        let chosen = chosen?;
        self.now = self.now.max(earliest) + SWITCH_TIME;
        self.switches += 1;
        self.digest = Random(self.digest ^ self.now ^ ((chosen as u64) << 52)).bits();
        Some(chosen)
    }

    /// The time at which an endpoint's process may see its events.
    pub fn visible_at(&self, endpoint: usize) -> u64 {
        let machine_of =
            |endpoint: usize| self.processes[usize::from(self.endpoints[endpoint].process)].machine;
        let is_cut = || self.machines[machine_of(endpoint ^ 1)].cut_from >> machine_of(endpoint) & 1 == 1;
        match endpoint >= PORTS && is_cut() {
            true => NEVER,
            false => self.endpoints[endpoint].arrives_at,
        }
    }

    /// Sends something to an endpoint, which sees it after the network's latency.
    pub fn deliver(&mut self, endpoint: usize) {
        let target = &mut self.endpoints[endpoint];
        if target.arrives_at <= self.now {
            target.arrives_at = self.now + self.random.latency(self.settings.network_latency);
        }
        let target = *target;
        self.wake_poller(target.process.into(), target.epoll, target.arrives_at);
    }

    /// What a machine's monotonic clock shows now.
    pub fn reading(&self, machine: usize) -> u64 {
        let ran = u128::from(self.now - self.skipped);
        self.skipped + (ran * self.machines[machine].rate() / 1_000_000) as u64
    }

    /// The first true time at which a machine's monotonic clock shows `reading`.
    pub fn time_of(&self, machine: usize, reading: u64) -> u64 {
        let ran = u128::from(reading.saturating_sub(self.skipped)) * 1_000_000;
        let time = u128::from(self.skipped) + ran.div_ceil(self.machines[machine].rate());
        u64::try_from(time).unwrap_or(NEVER)
    }
}

impl Machine {
    fn rate(&self) -> u128 {
        (1_000_000 + self.drift) as u128
    }
}

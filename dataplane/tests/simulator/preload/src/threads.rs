//! The life of a simulated thread: how it starts, waits, is preempted and ends.

use crate::clocks;
use crate::descriptors::Table;
use crate::kernel::{Call, Outcome, system_call};
use libc::{c_int, c_void, pthread_t};
use orion_simulator::shared::{CALLS_VARIABLE, FOLDER_VARIABLE, Shared};
use orion_simulator::world::{MICROSECOND, MILLISECOND, NEVER, Wait, World};
use std::cell::{Cell, UnsafeCell};
use std::collections::BTreeSet;
use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;

/// The time that a call to the C library takes. It also lets a loop end that spins on the clock.
const CALL_TIME: u64 = 200;

/// How often a waiting process looks for its supervisor, in real time.
const ORPHAN_CHECK: u64 = 1000 * MILLISECOND;

/// glibc runs the destructors of thread-specific values at most this often.
const DESTRUCTOR_ROUNDS: usize = 4;

/// The function that a thread runs.
pub type Main = unsafe extern "C" fn(*mut c_void) -> *mut c_void;

thread_local! {
    /// Empty within this library, so that its own calls go to the kernel.
    static CURRENT: Cell<Option<Running>> = const { Cell::new(None) };
    /// The simulated CPU time of this thread.
    static WORKED: Cell<u64> = const { Cell::new(0) };
}

/// A simulated thread that has the right to run.
#[derive(Clone, Copy)]
pub struct Running {
    process: &'static Process,
    thread: usize,
}

/// What the threads of this process share.
struct Process {
    shared: &'static Shared,
    folder: PathBuf,
    index: usize,
    first_thread: usize,
    /// Its destructor reports the end of a thread.
    exit_key: libc::pthread_key_t,
    local: UnsafeCell<Local>,
    calls: Option<File>,
}

/// The part of the simulation that no other process needs.
#[derive(Default)]
pub struct Local {
    pub descriptors: Table,
    handles: BTreeSet<pthread_t>,
}

/// The loader calls this before the program's own initializers.
#[used]
#[unsafe(link_section = ".init_array")]
static ATTACH: extern "C" fn() = attach;

extern "C" fn attach() {
    let Some(folder) = std::env::var_os(FOLDER_VARIABLE).map(PathBuf::from) else {
        return;
    };
    let shared = Shared::map(&folder).expect("the simulation's memory is mapped");
    let mut exit_key = 0;
    // SAFETY: the parent changes nothing until this process reports that it is attached.
    let (thread, index) = unsafe {
        libc::pthread_key_create(&raw mut exit_key, Some(exit));
        shared.with(|world| (world.starting, world.threads[world.starting].process.into()))
    };
    let process = Box::leak(Box::new(Process {
        shared,
        folder,
        index,
        first_thread: thread,
        exit_key,
        local: UnsafeCell::default(),
        calls: std::env::var_os(CALLS_VARIABLE).map(|path| {
            let opened = File::options().append(true).create(true).open(path);
            opened.expect("the log of calls is opened")
        }),
    }));
    shared.attached.store(index as u32, Ordering::Release);
    let running = Running { process, thread };
    running.await_gate();
    CURRENT.set(Some(running));
}

/// Runs `work` within the simulation. Returns `None` if the caller is not part of it.
pub fn enter<T>(work: impl FnOnce(Running) -> T) -> Option<T> {
    let running = CURRENT.take()?;
    let result = work(running);
    CURRENT.set(Some(running));
    Some(result)
}

impl Running {
    /// Gives access to the world. `access` must not wait.
    pub fn world<T>(self, access: impl FnOnce(&mut World) -> T) -> T {
        // SAFETY: this thread has the right to run.
        unsafe { self.process.shared.with(access) }
    }

    /// Gives access to the state of this process. `access` must not wait.
    pub fn local<T>(self, access: impl FnOnce(&mut Local) -> T) -> T {
        // SAFETY: no other thread runs.
        access(unsafe { &mut *self.process.local.get() })
    }

    pub fn shared(self) -> &'static Shared {
        self.process.shared
    }

    pub fn folder(self) -> &'static Path {
        &self.process.folder
    }

    /// The index of this process.
    pub fn process(self) -> usize {
        self.process.index
    }

    pub fn machine(self) -> usize {
        self.world(|world| world.processes[self.process()].machine)
    }

    pub fn now(self) -> u64 {
        self.world(|world| world.now)
    }

    pub fn worked(self) -> u64 {
        WORKED.get()
    }

    pub fn log(self, call: Call, outcome: Outcome) {
        if let Some(mut file) = self.process.calls.as_ref() {
            let (now, process, thread) = (self.now(), self.process(), self.thread);
            let line = format!(
                "{now} process {process} thread {thread} call {} {outcome:?}\n",
                call.number
            );
            file.write_all(line.as_bytes()).expect("a call is logged");
        }
    }

    /// Accounts for one call, and sometimes lets other threads run first.
    pub fn tick(self) {
        WORKED.set(WORKED.get() + CALL_TIME);
        let resume_at = self.world(|world| {
            world.now += CALL_TIME;
            let is_preempted = world.random.one_in(world.settings.preemption_period);
            is_preempted.then(|| match world.random.one_in(world.settings.stall_period) {
                true => world.now + world.random.latency(2 * MILLISECOND),
                false => world.now,
            })
        });
        if let Some(resume_at) = resume_at {
            self.sleep_until(resume_at);
        }
    }

    /// Lets other threads run until a wake-up or the deadline. A signal can also end the wait. Returns whether
    /// the thread was woken.
    pub fn wait(self, wait: Wait, deadline: u64) -> bool {
        self.world(|world| {
            world.threads[self.thread].wait = wait;
            world.threads[self.thread].ready_at = deadline;
        });
        self.hand_over();
        self.await_gate();
        self.world(|world| std::mem::replace(&mut world.threads[self.thread].wait, Wait::Time)) != wait
    }

    pub fn sleep_until(self, deadline: u64) {
        self.wait(Wait::Time, deadline);
        while self.now() < deadline {
            self.wait(Wait::Time, deadline);
        }
    }

    /// Repeats `attempt` with growing pauses until it succeeds. This serves the waits that are too rare for a
    /// wake-up of their own.
    pub fn retry<T>(self, mut attempt: impl FnMut() -> Option<T>) -> T {
        let mut pause = 10 * MICROSECOND;
        loop {
            if let Some(result) = attempt() {
                return result;
            }
            self.sleep_until(self.now() + pause);
            pause = (2 * pause).min(5 * MILLISECOND);
        }
    }

    fn hand_over(self) {
        // SAFETY: this thread has the right to run, and touches nothing shared until its gate opens.
        let next = unsafe { self.shared().hand_over() };
        if let Some(gate) = next.filter(|gate| !std::ptr::eq(*gate, self.shared().gate(self.thread))) {
            let _ = system_call!(SYS_futex, gate.as_ptr(), libc::FUTEX_WAKE, 1).perform();
        }
    }

    fn await_gate(self) {
        let gate = self.shared().gate(self.thread);
        let patience = clocks::timespec(ORPHAN_CHECK);
        // One thread is enough to end a process whose supervisor was killed.
        let timeout = if self.thread == self.process.first_thread {
            &raw const patience
        } else {
            std::ptr::null()
        };
        while gate.swap(0, Ordering::Acquire) == 0 {
            let waited = system_call!(SYS_futex, gate.as_ptr(), libc::FUTEX_WAIT, 0, timeout).perform();
            let supervisor = self.shared().supervisor.load(Ordering::Relaxed);
            if waited == Err(libc::ETIMEDOUT) && system_call!(SYS_kill, supervisor, 0).perform().is_err() {
                let _ = system_call!(SYS_exit_group, 1).perform();
            }
        }
        // The C library reuses the stack of an exited thread, so that exit must not race with a new thread.
        let [pid, tid] = self.world(|world| std::mem::take(&mut world.exiting));
        while pid != 0 && system_call!(SYS_tgkill, pid, tid, 0).perform().is_ok() {
            std::thread::yield_now();
        }
        let signal = self.world(|world| std::mem::take(&mut world.processes[self.process()].signal));
        if signal != 0 {
            // SAFETY: the handler runs on this thread, before `raise` returns.
            unsafe { libc::raise(signal) };
            self.world(World::wake_pollers);
        }
    }
}

struct Start {
    running: Running,
    main: Main,
    argument: *mut c_void,
}

/// Starts a thread that waits at its gate. `create` starts a real thread.
pub fn create(
    parent: Running,
    main: Main,
    argument: *mut c_void,
    create: impl FnOnce(Main, *mut c_void) -> Result<pthread_t, c_int>,
) -> Result<pthread_t, c_int> {
    let thread = parent.world(|world| world.add_thread(parent.process()));
    let start = Box::new(Start {
        running: Running { thread, ..parent },
        main,
        argument,
    });
    let created = create(begin, Box::into_raw(start).cast());
    match created {
        Ok(handle) => parent.local(|local| local.handles.extend([handle])),
        Err(_) => parent.world(|world| world.threads[thread].is_alive = false),
    }
    created
}

unsafe extern "C" fn begin(start: *mut c_void) -> *mut c_void {
    // SAFETY: `create` has passed a boxed `Start`. It is freed behind the gate, so that no allocation races.
    unsafe {
        let running = (*start.cast::<Start>()).running;
        running.await_gate();
        let Start { main, argument, .. } = *Box::from_raw(start.cast::<Start>());
        libc::pthread_setspecific(running.process.exit_key, std::ptr::without_provenance(1));
        CURRENT.set(Some(running));
        main(argument)
    }
}

/// Ends a thread in the last round of its destructors, because the program's own may still take locks.
unsafe extern "C" fn exit(round: *mut c_void) {
    let Some(running) = CURRENT.get() else {
        return;
    };
    if round.addr() < DESTRUCTOR_ROUNDS {
        let next = std::ptr::without_provenance(round.addr() + 1);
        // SAFETY: the key exists.
        unsafe { libc::pthread_setspecific(running.process.exit_key, next) };
        return;
    }
    CURRENT.set(None);
    // SAFETY: these calls only read ids.
    let (handle, pid, tid) = unsafe { (libc::pthread_self(), libc::getpid(), libc::gettid()) };
    running.local(|local| local.handles.remove(&handle));
    running.world(|world| {
        world.threads[running.thread].is_alive = false;
        world.exiting = [pid, tid];
        world.wake(running.process(), Wait::Exit, usize::MAX);
    });
    running.hand_over();
}

pub fn join(running: Running, handle: pthread_t) {
    while running.local(|local| local.handles.contains(&handle)) {
        running.wait(Wait::Exit, NEVER);
    }
}

pub fn give_way(running: Running) -> Outcome {
    running.sleep_until(running.now() + 20 * MICROSECOND);
    Ok(0)
}

/// Rust's standard library and `parking_lot` build all their waits on futexes.
pub fn futex(running: Running, call: Call) -> Outcome {
    let wait = Wait::Futex(call.arguments[0] as usize);
    let deadline = match call.int(1) & libc::FUTEX_CMD_MASK {
        libc::FUTEX_WAKE | libc::FUTEX_WAKE_BITSET => {
            return Ok(running.world(|world| world.wake(running.process(), wait, call.int(2) as usize)) as _);
        }
        libc::FUTEX_WAIT => call
            .read(3)
            .map(|timeout| clocks::after(running, clocks::nanos(timeout))),
        libc::FUTEX_WAIT_BITSET => call.read(3).map(|time| clocks::at(running, time)),
        operation => panic!("the futex operation {operation} is not simulated"),
    };
    if call.read(0) != Some(call.int(2)) {
        return Err(libc::EAGAIN);
    }
    let deadline = deadline.unwrap_or(NEVER);
    match running.wait(wait, deadline) || running.now() < deadline {
        true => Ok(0),
        false => Err(libc::ETIMEDOUT),
    }
}

//! The functions of the C library that this library replaces.
//!
//! On Linux, integers and pointers travel in the same registers, also to a variadic function. So most
//! functions here take each argument as a `long`.

#![allow(suspicious_runtime_symbol_definitions, reason = "the registers are the same")]

use crate::kernel::{Call, real, system_call};
use crate::{call, clocks, files, processes, threads};
use libc::{c_char, c_int, c_long, c_void, pid_t, pthread_t};

/// Defines functions that make one system call.
macro_rules! system_calls {
    ($($name:ident($($parameter:ident),*) => $number:ident($($argument:expr),*);)*) => {$(
        #[unsafe(no_mangle)]
        unsafe extern "C" fn $name($($parameter: c_long),*) -> c_long {
            call(system_call!($number $(, $argument)*))
        }
    )*};
}

system_calls! {
    clock_gettime(clock, time) => SYS_clock_gettime(clock, time);
    nanosleep(time, rest) => SYS_clock_nanosleep(libc::CLOCK_MONOTONIC, 0, time, rest);
    sched_yield() => SYS_sched_yield();
    sched_getaffinity(pid, len, set) => SYS_sched_getaffinity(pid, len, set);
    getrandom(bytes, len, flags) => SYS_getrandom(bytes, len, flags);
    getpid() => SYS_getpid();
    kill(pid, signal) => SYS_kill(pid, signal);
    waitpid(pid, status, options) => SYS_wait4(pid, status, options, 0);
    epoll_ctl(epoll, operation, fd, event) => SYS_epoll_ctl(epoll, operation, fd, event);
    epoll_wait(epoll, events, most, timeout) => SYS_epoll_pwait(epoll, events, most, timeout);
    socket(domain, kind, protocol) => SYS_socket(domain, kind, protocol);
    bind(fd, address, len) => SYS_bind(fd, address, len);
    listen(fd, backlog) => SYS_listen(fd, backlog);
    connect(fd, address, len) => SYS_connect(fd, address, len);
    accept4(fd, address, len, flags) => SYS_accept4(fd, address, len, flags);
    getsockname(fd, address, len) => SYS_getsockname(fd, address, len);
    getpeername(fd, address, len) => SYS_getpeername(fd, address, len);
    setsockopt(fd, level, name, value, len) => SYS_setsockopt(fd, level, name, value, len);
    shutdown(fd, how) => SYS_shutdown(fd, how);
    send(fd, bytes, len, flags) => SYS_sendto(fd, bytes, len, flags);
    sendmsg(fd, message, flags) => SYS_sendmsg(fd, message, flags);
    recv(fd, bytes, len, flags) => SYS_recvfrom(fd, bytes, len, flags);
    read(fd, bytes, len) => SYS_read(fd, bytes, len);
    readv(fd, buffers, count) => SYS_readv(fd, buffers, count);
    write(fd, bytes, len) => SYS_write(fd, bytes, len);
    writev(fd, buffers, count) => SYS_writev(fd, buffers, count);
    pwrite(fd, bytes, len, at) => SYS_pwrite64(fd, bytes, len, at);
    pwrite64(fd, bytes, len, at) => SYS_pwrite64(fd, bytes, len, at);
    ftruncate(fd, len) => SYS_ftruncate(fd, len);
    ftruncate64(fd, len) => SYS_ftruncate(fd, len);
    fsync(fd) => SYS_fsync(fd);
    fdatasync(fd) => SYS_fsync(fd);
    flock(fd, operation) => SYS_flock(fd, operation);
    fcntl(fd, command, argument) => SYS_fcntl(fd, command, argument);
    fcntl64(fd, command, argument) => SYS_fcntl(fd, command, argument);
    open64(path, flags, mode) => SYS_openat(libc::AT_FDCWD, path, flags, mode);
    statx(folder, path, flags, mask, status) => SYS_statx(folder, path, flags, mask, status);
    close(fd) => SYS_close(fd);
    copy_file_range(a, b, c, d, e, f) => SYS_copy_file_range(a, b, c, d, e, f);
    sendfile64(a, b, c, d) => SYS_sendfile(a, b, c, d);
    splice(a, b, c, d, e, f) => SYS_splice(a, b, c, d, e, f);
}

#[unsafe(no_mangle)]
unsafe extern "C" fn syscall(
    number: c_long,
    a: c_long,
    b: c_long,
    c: c_long,
    d: c_long,
    e: c_long,
    f: c_long,
) -> c_long {
    call(Call::new(number, &[a, b, c, d, e, f]))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn clock_nanosleep(clock: c_long, flags: c_long, time: c_long, rest: c_long) -> c_int {
    match call(system_call!(SYS_clock_nanosleep, clock, flags, time, rest)) {
        // SAFETY: each thread has its own `errno`.
        -1 => unsafe { *libc::__errno_location() },
        _ => 0,
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn gettimeofday(time: *mut libc::timeval, _zone: *mut c_void) -> c_int {
    let mut now = clocks::timespec(0);
    call(system_call!(
        SYS_clock_gettime,
        libc::CLOCK_REALTIME,
        &raw mut now
    ));
    let now = libc::timeval {
        tv_sec: now.tv_sec,
        tv_usec: now.tv_nsec / 1000,
    };
    // SAFETY: the caller passes room for a time.
    unsafe { time.write(now) };
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn poll(entries: c_long, count: c_long, timeout_ms: c_int) -> c_long {
    let timeout = u64::try_from(timeout_ms).map(|ms| clocks::timespec(ms * 1_000_000));
    let timeout = timeout.as_ref().map_or(std::ptr::null(), std::ptr::from_ref);
    call(system_call!(SYS_ppoll, entries, count, timeout))
}

/// Defines functions that describe a file system, so that its free space is the same in each run.
macro_rules! file_systems {
    ($($name:ident $symbol:literal),*) => {$(
        #[unsafe(no_mangle)]
        unsafe extern "C" fn $name(file: c_long, found: *mut libc::statvfs) -> c_int {
            // SAFETY: the caller passes room for the description.
            unsafe {
                let result = real!($symbol as unsafe extern "C" fn(c_long, *mut libc::statvfs) -> c_int)(file, found);
                if result == 0 {
                    files::fix_space(&mut *found);
                }
                result
            }
        }
    )*};
}

file_systems!(statvfs c"statvfs", statvfs64 c"statvfs64", fstatvfs c"fstatvfs", fstatvfs64 c"fstatvfs64");

/// Defines functions that take a lock of the C library without blocking in the kernel.
macro_rules! locks {
    ($($name:ident $symbol:literal tries $attempt:ident;)*) => {$(
        #[unsafe(no_mangle)]
        unsafe extern "C" fn $name(lock: *mut c_void) -> c_int {
            // SAFETY: the caller passes a lock of this kind.
            let attempt = || Some(unsafe { libc::$attempt(lock.cast()) }).filter(|code| *code != libc::EBUSY);
            let locked = attempt().or_else(|| threads::enter(|running| running.retry(attempt)));
            // SAFETY: as above.
            locked.unwrap_or_else(|| unsafe { real!($symbol as unsafe extern "C" fn(*mut c_void) -> c_int)(lock) })
        }
    )*};
}

locks! {
    pthread_mutex_lock c"pthread_mutex_lock" tries pthread_mutex_trylock;
    pthread_rwlock_rdlock c"pthread_rwlock_rdlock" tries pthread_rwlock_tryrdlock;
    pthread_rwlock_wrlock c"pthread_rwlock_wrlock" tries pthread_rwlock_trywrlock;
}

#[unsafe(no_mangle)]
unsafe extern "C" fn pthread_once(state: *mut c_int, initialize: extern "C" fn()) -> c_int {
    /// glibc sets this bit while a thread initializes, and would make other threads block.
    const IN_PROGRESS: c_int = 1;
    // SAFETY: the caller passes a `pthread_once_t`.
    unsafe {
        threads::enter(|running| running.retry(|| (state.read_volatile() & IN_PROGRESS == 0).then_some(())));
        real!(c"pthread_once" as unsafe extern "C" fn(*mut c_int, extern "C" fn()) -> c_int)(
            state, initialize,
        )
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn pthread_create(
    handle: *mut pthread_t,
    attributes: *const c_void,
    main: threads::Main,
    argument: *mut c_void,
) -> c_int {
    type Create = unsafe extern "C" fn(*mut pthread_t, *const c_void, threads::Main, *mut c_void) -> c_int;
    // SAFETY: the arguments are the caller's, or a start that `threads` has made.
    let create = |main, argument| unsafe {
        match real!(c"pthread_create" as Create)(handle, attributes, main, argument) {
            0 => Ok(*handle),
            code => Err(code),
        }
    };
    let created = threads::enter(|running| threads::create(running, main, argument, create));
    created
        .unwrap_or_else(|| create(main, argument))
        .err()
        .unwrap_or(0)
}

#[unsafe(no_mangle)]
unsafe extern "C" fn pthread_join(handle: pthread_t, result: *mut c_void) -> c_int {
    threads::enter(|running| threads::join(running, handle));
    // SAFETY: the arguments are the caller's.
    unsafe { real!(c"pthread_join" as unsafe extern "C" fn(pthread_t, *mut c_void) -> c_int)(handle, result) }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn posix_spawnp(
    pid: *mut pid_t,
    file: c_long,
    actions: c_long,
    attributes: c_long,
    arguments: c_long,
    environment: *const *const c_char,
) -> c_int {
    type Spawn =
        unsafe extern "C" fn(*mut pid_t, c_long, c_long, c_long, c_long, *const *const c_char) -> c_int;
    // SAFETY: the arguments are the caller's.
    unsafe {
        let spawn = || match real!(c"posix_spawnp" as Spawn)(
            pid,
            file,
            actions,
            attributes,
            arguments,
            environment,
        ) {
            0 => Ok(*pid),
            code => Err(code),
        };
        let spawned = threads::enter(|running| processes::spawn(running, environment, spawn));
        spawned.unwrap_or_else(spawn).err().unwrap_or(0)
    }
}

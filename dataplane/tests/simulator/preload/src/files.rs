//! Gives files simulated times, makes syncs take time, and records the writes that a power cut may lose.
//!
//! The test's own machine never loses power, so its files get only the times.

use crate::clocks;
use crate::descriptors::{self, Descriptor};
use crate::kernel::{Call, Outcome, system_call};
use crate::threads::Running;
use libc::c_int;
use orion_simulator::disk::Journal;
use orion_simulator::run::TEMPORARY;
use std::ffi::CStr;
use std::ops::Range;

/// The size of every file system. Half of it is free.
const SPACE: u64 = 64 << 30;

#[derive(Clone, Copy)]
pub struct File {
    /// The inode, if a power cut can lose the file's writes.
    inode: Option<u64>,
    flags: c_int,
}

pub fn fix_space(system: &mut libc::statvfs) {
    system.f_blocks = SPACE / system.f_frsize.max(1);
    system.f_bfree = system.f_blocks / 2;
    system.f_bavail = system.f_bfree;
}

pub fn open(running: Running, call: Call) -> Outcome {
    // SAFETY: the call has a C string there.
    let path = unsafe { CStr::from_ptr(call.arguments[1] as *const libc::c_char) }.to_bytes();
    // The kernel's statistics and limits differ from run to run.
    if (path.starts_with(b"/proc/") || path.starts_with(b"/sys/")) && !path.starts_with(TEMPORARY.as_bytes())
    {
        return Err(libc::ENOENT);
    }
    let flags = call.int(2);
    // Not every tmpfs accepts direct I/O.
    let fd = call.with(2, (flags & !libc::O_DIRECT).into()).perform()? as c_int;
    let inode = match running.machine() {
        0 => None,
        _ => Some(status(fd)?.st_ino),
    };
    if flags & (libc::O_CREAT | libc::O_TRUNC) != 0 {
        touch(running, fd);
    }
    if let Some(inode) = inode.filter(|_| flags & libc::O_TRUNC != 0) {
        Journal::of(running.folder(), inode)
            .clear()
            .expect("a journal is cleared");
    }
    descriptors::set(running, fd, Descriptor::File(File { inode, flags }));
    Ok(fd.into())
}

/// The kernel gives a directory the real time of its last change, so this hides that time.
pub fn describe(call: Call) -> Outcome {
    call.perform()?;
    let status = &mut call.array::<libc::statx>(4, 1)[0];
    if u32::from(status.stx_mode) & libc::S_IFMT == libc::S_IFDIR {
        status.stx_mtime.tv_sec = 0;
    }
    Ok(0)
}

pub fn lock(running: Running, call: Call) -> Outcome {
    let attempt = call.with(1, (call.int(1) | libc::LOCK_NB).into());
    let may_fail = call.int(1) & libc::LOCK_NB != 0;
    running.retry(|| Some(attempt.perform()).filter(|locked| may_fail || *locked != Err(libc::EWOULDBLOCK)))
}

pub fn simulate(running: Running, file: File, call: Call) -> Outcome {
    let fd = call.int(0);
    let [_, first, len, at, ..] = call.arguments.map(|argument| argument as u64);
    let changed = match call.number {
        libc::SYS_fsync => return sync(running, file),
        libc::SYS_pwrite64 => at..at + len,
        libc::SYS_write => from_position(fd, file, len)?,
        libc::SYS_writev => {
            let buffers = call.array::<libc::iovec>(1, call.int(2) as usize);
            from_position(fd, file, buffers.iter().map(|buffer| buffer.iov_len as u64).sum())?
        }
        libc::SYS_ftruncate => {
            let len = status(fd)?.st_size as u64;
            first.min(len)..len
        }
        _ => return call.perform(),
    };
    if let Some(inode) = file.inode {
        let number = running.world(|world| {
            world.writes += 1;
            world.writes
        });
        // The program may have opened the file for writing only.
        let readable = std::fs::File::open(format!("/proc/self/fd/{fd}"));
        let recorded = readable
            .and_then(|readable| Journal::of(running.folder(), inode).record(number, &readable, changed));
        recorded.expect("a write is recorded");
    }
    let result = call.perform()?;
    touch(running, fd);
    if file.flags & libc::O_DSYNC != 0 {
        sync(running, file)?;
    }
    Ok(result)
}

/// A sync covers only the writes before it, and a power cut can interrupt it.
fn sync(running: Running, file: File) -> Outcome {
    let Some(inode) = file.inode else {
        return Ok(0);
    };
    let last = running.world(|world| world.writes);
    running.sleep_until(running.world(|world| world.now + world.random.latency(world.settings.sync_latency)));
    Journal::of(running.folder(), inode)
        .sync(last)
        .expect("a journal is shortened");
    Ok(0)
}

/// The range that a write of `len` bytes without an offset changes.
fn from_position(fd: c_int, file: File, len: u64) -> Result<Range<u64>, c_int> {
    let start = match file.flags & libc::O_APPEND {
        0 => system_call!(SYS_lseek, fd, 0, libc::SEEK_CUR)
            .perform()
            .unwrap_or(0),
        _ => status(fd)?.st_size,
    };
    Ok(start as u64..start as u64 + len)
}

fn status(fd: c_int) -> Result<libc::stat, c_int> {
    // SAFETY: zeros are a valid `stat`.
    let mut status: libc::stat = unsafe { std::mem::zeroed() };
    system_call!(SYS_fstat, fd, &raw mut status).perform()?;
    Ok(status)
}

/// An object store on files takes its objects' times from them.
fn touch(running: Running, fd: c_int) {
    let times = [clocks::wall(running); 2];
    // A device has no times to set.
    let _ = system_call!(SYS_utimensat, fd, 0, times.as_ptr(), 0).perform();
}

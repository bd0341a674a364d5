//! Registers scalar functions, and converts between C values and slices. Some replace SQLite's built-ins.
//!
//! A function's logic is safe code ([`Function::run`]). This module reads the arguments as the built-in
//! function does, and passes the result to SQLite. It supports neither aggregates nor functions with state.
//!
//! rusqlite's `create_scalar_function` is not enough. It offers neither SQLite's conversion of an argument to
//! text (for numbers, and for blobs in a UTF-16 database) nor the connection's length limit. A replacement
//! needs both to return what the built-in function returns.
//!
//! Like the built-ins, each function is INNOCUOUS, and DETERMINISTIC unless it is random. Indexes, generated
//! columns, CHECKs, views and triggers may therefore call it. SQLite always prefers a connection's function
//! to a built-in of the same name.
//!
//! INVARIANT: a function's panic never unwinds into SQLite. It ends the statement with an error.
//! INVARIANT: a function's result counts towards the connection's heap limit ([`Buffer`]).

#![allow(unsafe_code, reason = "SQLite's C interface of functions")]

use rusqlite::{Connection, ffi};
use std::any::Any;
use std::ffi::{CStr, c_int, c_void};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;
use std::sync::Arc;
use std::{ptr, slice};

/// Returns true if the running statement must stop. Each call reads the clock.
pub type IsOver = dyn Fn() -> bool + Send + Sync;

/// A function of SQL.
pub struct Function {
    /// Its name.
    pub name: &'static CStr,
    /// How many arguments it has; -1: any number.
    pub arguments: c_int,
    /// How they are read.
    pub reads: Reads,
    /// What SQLite may count on.
    pub answers: Answers,
    /// What it does.
    pub run: for<'a> fn(&Call<'a>) -> Result<Answer<'a>, Failure>,
}

/// How arguments are read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Reads {
    /// Each as text, a blob's bytes too.
    Texts,
    /// Two that are compared: as blobs if both are, else both as texts.
    Alike,
    /// A blob as a blob, all else as text.
    Kinds,
    /// Each as `CAST` would make an integer of it, and NULL as 0.
    Integers,
}

/// What SQLite must know in advance about a function's results.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Answers {
    /// The same for the same arguments.
    Values,
    /// Deterministic, and possibly [`Answer::Json`]. SQLite then never takes the result from an index, which
    /// would lose the subtype.
    Json,
    /// Something else each time.
    ByChance,
}

/// An argument.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Argument<'a> {
    /// NULL.
    Null,
    /// Only with [`Reads::Integers`].
    Integer(i64),
    /// A text, which SQLite does not check to be UTF-8, or what it makes of a number or a blob.
    Text(&'a [u8]),
    /// A blob.
    Blob(&'a [u8]),
}

impl Argument<'_> {
    /// How many bytes a text or a blob has.
    pub fn length(&self) -> usize {
        match self {
            Argument::Null | Argument::Integer(_) => 0,
            Argument::Text(bytes) | Argument::Blob(bytes) => bytes.len(),
        }
    }
}

/// A function's result.
pub enum Answer<'a> {
    /// NULL.
    Null,
    /// A number.
    Integer(i64),
    /// A number that need not be whole.
    Real(f64),
    /// A part of an argument, as text.
    Part(&'a [u8]),
    /// A new text.
    Text(Buffer),
    /// A new text that functions of JSON take for a value, not for a string.
    Json(Buffer),
    /// A new blob.
    Blob(Buffer),
}

/// Why a function failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The arguments are wrong, in SQLite's own words.
    Refused(String),
    /// The result, or a buffer that the built-in function would need for it, exceeds the value limit.
    TooBig,
    /// No more memory for this connection.
    NoMemory,
    /// The statement is to end.
    Over,
    /// Something else of SQLite's failed, with this code.
    Code(c_int),
}

/// One call.
pub struct Call<'a> {
    /// Its arguments.
    pub arguments: &'a [Argument<'a>],
    /// Bytes of the largest value.
    pub value_bytes: usize,
    is_over: &'a IsOver,
    context: Context,
}

/// The context of a running function.
struct Context(*mut ffi::sqlite3_context);

// SAFETY: only `Call::memoized` uses the pointer, and the crate calls that only on the function's thread.
unsafe impl Send for Context {}
// SAFETY: as above.
unsafe impl Sync for Context {}

impl<'a> Call<'a> {
    /// # Safety
    /// `context` is of a running function.
    pub(super) unsafe fn of(
        context: *mut ffi::sqlite3_context,
        arguments: &'a [Argument<'a>],
        is_over: &'a IsOver,
    ) -> Call<'a> {
        // SAFETY: the caller's; a limit below zero is asked for, not set.
        let value_bytes = unsafe {
            let db = ffi::sqlite3_context_db_handle(context);
            ffi::sqlite3_limit(db, ffi::SQLITE_LIMIT_LENGTH, -1)
        };
        Call {
            arguments,
            value_bytes: usize::try_from(value_bytes).unwrap_or(0),
            is_over,
            context: Context(context),
        }
    }

    /// Returns what `derive` makes of the argument at `place`. If the argument is a constant, SQLite keeps
    /// the result for the following rows, at most until the statement ends.
    pub(crate) fn memoized<T: Any>(
        &self,
        place: usize,
        derive: impl FnOnce() -> Result<T, Failure>,
    ) -> Result<Rc<T>, Failure> {
        let place = place as c_int;
        // SAFETY: the function is running, and only the code below sets auxiliary data for its arguments.
        let kept = unsafe {
            ffi::sqlite3_get_auxdata(self.context.0, place)
                .cast::<Rc<dyn Any>>()
                .as_ref()
        };
        if let Some(Ok(kept)) = kept.map(|kept| Rc::clone(kept).downcast()) {
            return Ok(kept);
        }
        let derived = Rc::new(derive()?);
        let kept: Box<Rc<dyn Any>> = Box::new(Rc::<T>::clone(&derived));
        // SAFETY: the function is running. SQLite passes the box to `forget_memo` once, possibly right now.
        unsafe {
            ffi::sqlite3_set_auxdata(
                self.context.0,
                place,
                Box::into_raw(kept).cast(),
                Some(forget_memo),
            )
        };
        Ok(derived)
    }

    /// Asked now and then by functions that may take long.
    pub fn check(&self) -> Result<(), Failure> {
        match (self.is_over)() {
            true => Err(Failure::Over),
            false => Ok(()),
        }
    }
}

unsafe extern "C" fn forget_memo(kept: *mut c_void) {
    // SAFETY: the box that `Call::memoized` gave away.
    drop(unsafe { Box::from_raw(kept.cast::<Rc<dyn Any>>()) });
}

/// A growable byte buffer on SQLite's heap.
pub struct Buffer {
    /// From `sqlite3_malloc64`.
    start: *mut u8,
    length: usize,
    capacity: usize,
}

impl Buffer {
    /// Allocates an empty buffer of `capacity` bytes.
    pub fn with_capacity(capacity: usize) -> Result<Buffer, Failure> {
        // SAFETY: takes a number only.
        let start = unsafe { ffi::sqlite3_malloc64(capacity.max(1) as u64) }.cast::<u8>();
        match start.is_null() {
            true => Err(Failure::NoMemory),
            false => Ok(Buffer {
                start,
                length: 0,
                capacity,
            }),
        }
    }

    /// Allocates a buffer that holds `bytes`.
    pub fn copy_of(bytes: &[u8]) -> Result<Buffer, Failure> {
        let mut buffer = Buffer::with_capacity(bytes.len())?;
        buffer.push(bytes)?;
        Ok(buffer)
    }

    /// Appends one byte, growing the buffer if necessary.
    #[inline]
    pub fn push_byte(&mut self, byte: u8) -> Result<(), Failure> {
        if self.length == self.capacity {
            self.grow(self.capacity.saturating_mul(2).max(1))?;
        }
        // SAFETY: the memory is `capacity` bytes, of which those from `length` on are free.
        unsafe { self.start.add(self.length).write(byte) };
        self.length += 1;
        Ok(())
    }

    /// Appends `bytes`, growing the buffer if necessary.
    pub fn push(&mut self, bytes: &[u8]) -> Result<(), Failure> {
        let length = self.length + bytes.len();
        if length > self.capacity {
            self.grow(length.max(self.capacity.saturating_mul(2)))?;
        }
        // SAFETY: the memory is `capacity` bytes, of which those from `length` on are free. `bytes` does not
        // overlap it.
        unsafe { ptr::copy_nonoverlapping(bytes.as_ptr(), self.start.add(self.length), bytes.len()) };
        self.length = length;
        Ok(())
    }

    fn grow(&mut self, capacity: usize) -> Result<(), Failure> {
        // SAFETY: `start` is SQLite's memory; if there is no more, it stays as it is.
        let moved = unsafe { ffi::sqlite3_realloc64(self.start.cast(), capacity as u64) }.cast::<u8>();
        if moved.is_null() {
            return Err(Failure::NoMemory);
        }
        (self.start, self.capacity) = (moved, capacity);
        Ok(())
    }

    /// Gives the memory away, to be freed with `sqlite3_free`.
    fn into_raw(self) -> (*mut u8, u64) {
        let raw = (self.start, self.length as u64);
        std::mem::forget(self);
        raw
    }
}

impl std::ops::Deref for Buffer {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        // SAFETY: `length` bytes were written, and this buffer owns the memory.
        unsafe { slice::from_raw_parts(self.start, self.length) }
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        // SAFETY: from `sqlite3_malloc64`, and not given away.
        unsafe { ffi::sqlite3_free(self.start.cast()) };
    }
}

/// A function on one connection.
struct Bound {
    function: &'static Function,
    is_over: Arc<IsOver>,
}

/// Puts the function in the place of SQLite's own, before anything is prepared that calls it.
pub fn add_function(
    connection: &Connection,
    function: &'static Function,
    is_over: &Arc<IsOver>,
) -> rusqlite::Result<()> {
    let answers = match function.answers {
        Answers::Values => ffi::SQLITE_DETERMINISTIC,
        Answers::Json => ffi::SQLITE_DETERMINISTIC | ffi::SQLITE_RESULT_SUBTYPE,
        Answers::ByChance => 0,
    };
    let bound = Box::into_raw(Box::new(Bound {
        function,
        is_over: Arc::clone(is_over),
    }));
    // SAFETY: the handle is open; SQLite gives `bound` to `forget` when the function goes, or now if it
    // cannot be added.
    let code = unsafe {
        ffi::sqlite3_create_function_v2(
            connection.handle(),
            function.name.as_ptr(),
            function.arguments,
            ffi::SQLITE_UTF8 | ffi::SQLITE_INNOCUOUS | answers,
            bound.cast::<c_void>(),
            Some(run),
            None,
            None,
            Some(forget),
        )
    };
    match code {
        ffi::SQLITE_OK => Ok(()),
        code => Err(rusqlite::Error::SqliteFailure(ffi::Error::new(code), None)),
    }
}

unsafe extern "C" fn forget(bound: *mut c_void) {
    // SAFETY: the box that `add_function` gave away.
    drop(unsafe { Box::from_raw(bound.cast::<Bound>()) });
}

/// Most arguments of a function here.
const ARGUMENTS_MAX: usize = 3;

unsafe extern "C" fn run(
    context: *mut ffi::sqlite3_context,
    count: c_int,
    values: *mut *mut ffi::sqlite3_value,
) {
    // SAFETY: SQLite calls it with the data of the function that `add_function` made, which lives as long as
    // it, and with `count` values that live as long as the call.
    unsafe {
        let bound = &*ffi::sqlite3_user_data(context).cast_const().cast::<Bound>();
        let values = slice::from_raw_parts(values, usize::try_from(count).unwrap_or(0).min(ARGUMENTS_MAX));
        let copies = Copies::of(values, bound.function.reads);
        let read = copies.as_ref().map_or(values, |copies| &copies.0[..values.len()]);
        let mut arguments = [Argument::Null; ARGUMENTS_MAX];
        let all_blobs = read.iter().all(|value| is_blob(*value));
        for (argument, value) in arguments.iter_mut().zip(read) {
            *argument = match bound.function.reads {
                Reads::Texts => argument_of(*value, false),
                Reads::Alike => argument_of(*value, all_blobs),
                Reads::Kinds => argument_of(*value, is_blob(*value)),
                Reads::Integers => Argument::Integer(ffi::sqlite3_value_int64(*value)),
            };
        }
        let call = Call::of(context, &arguments[..read.len()], &*bound.is_over);
        end_with(
            context,
            catch_unwind(AssertUnwindSafe(|| (bound.function.run)(&call))),
        );
    }
}

/// Passes a function's outcome to SQLite.
///
/// # Safety
/// `context` is of a running function.
pub(super) unsafe fn end_with(
    context: *mut ffi::sqlite3_context,
    outcome: std::thread::Result<Result<Answer<'_>, Failure>>,
) {
    // SAFETY: the caller's.
    unsafe {
        match outcome {
            Ok(Ok(answer)) => answer_with(context, answer),
            Ok(Err(Failure::Refused(words))) => {
                let length = c_int::try_from(words.len()).unwrap_or(0);
                ffi::sqlite3_result_error(context, words.as_ptr().cast(), length);
            }
            Ok(Err(Failure::TooBig)) => ffi::sqlite3_result_error_toobig(context),
            Ok(Err(Failure::NoMemory)) => ffi::sqlite3_result_error_nomem(context),
            Ok(Err(Failure::Over)) => ffi::sqlite3_result_error_code(context, ffi::SQLITE_INTERRUPT),
            Ok(Err(Failure::Code(code))) => ffi::sqlite3_result_error_code(context, code),
            Err(_) => ffi::sqlite3_result_error_code(context, ffi::SQLITE_INTERNAL),
        }
    }
}

/// Copies of the arguments. Reading a blob as text converts it, which its next reader must not see.
struct Copies([*mut ffi::sqlite3_value; ARGUMENTS_MAX]);

impl Copies {
    /// `None` where none are needed.
    ///
    /// # Safety
    /// The values are those of a running function.
    unsafe fn of(values: &[*mut ffi::sqlite3_value], reads: Reads) -> Option<Copies> {
        if reads != Reads::Alike {
            return None;
        }
        // SAFETY: the caller's.
        let blobs = values.iter().filter(|value| unsafe { is_blob(**value) }).count();
        if blobs == 0 || blobs == values.len() {
            return None;
        }
        let mut copies = Copies([ptr::null_mut(); ARGUMENTS_MAX]);
        for (copy, value) in copies.0.iter_mut().zip(values) {
            // SAFETY: the caller's. Null where there is no memory, which is read as NULL.
            *copy = unsafe { ffi::sqlite3_value_dup(*value) };
        }
        Some(copies)
    }
}

impl Drop for Copies {
    fn drop(&mut self) {
        for copy in self.0 {
            // SAFETY: from `sqlite3_value_dup`, or null, which is no copy.
            unsafe { ffi::sqlite3_value_free(copy) };
        }
    }
}

/// # Safety
/// `value` is of a running function, or null.
unsafe fn is_blob(value: *mut ffi::sqlite3_value) -> bool {
    // SAFETY: the caller's.
    !value.is_null() && unsafe { ffi::sqlite3_value_type(value) } == ffi::SQLITE_BLOB
}

/// # Safety
/// `value` is of a running function, or null, and nothing converts it again as long as the argument is used.
unsafe fn argument_of<'a>(value: *mut ffi::sqlite3_value, as_blob: bool) -> Argument<'a> {
    if value.is_null() {
        return Argument::Null;
    }
    // SAFETY: the caller's. The bytes are asked for after the conversion, as sqlite3.h wants it; a text has
    // as many as it says, and a terminator that is not counted.
    unsafe {
        let start = match as_blob {
            true => ffi::sqlite3_value_blob(value).cast::<u8>(),
            false => ffi::sqlite3_value_text(value),
        };
        let length = usize::try_from(ffi::sqlite3_value_bytes(value)).unwrap_or(0);
        let bytes = match start.is_null() {
            true => &[],
            false => slice::from_raw_parts(start, length),
        };
        match (as_blob, start.is_null()) {
            // An empty blob has no address.
            (true, _) => Argument::Blob(bytes),
            // NULL, or no memory: SQLite knows that itself, and ends the statement.
            (false, true) => Argument::Null,
            (false, false) => Argument::Text(bytes),
        }
    }
}

/// The subtype by which SQLite's functions know JSON.
const JSON: u32 = b'J' as u32;

/// # Safety
/// `context` is of a running function.
unsafe fn answer_with(context: *mut ffi::sqlite3_context, answer: Answer<'_>) {
    let utf8 = ffi::SQLITE_UTF8 as u8;
    // SAFETY: the caller's. What is given away is SQLite's memory, to be freed by it; a part is copied.
    unsafe {
        match answer {
            Answer::Null => ffi::sqlite3_result_null(context),
            Answer::Integer(number) => ffi::sqlite3_result_int64(context, number),
            Answer::Real(number) => ffi::sqlite3_result_double(context, number),
            Answer::Part(bytes) => ffi::sqlite3_result_text64(
                context,
                bytes.as_ptr().cast(),
                bytes.len() as u64,
                ffi::SQLITE_TRANSIENT(),
                utf8,
            ),
            Answer::Text(buffer) => {
                let (start, length) = buffer.into_raw();
                ffi::sqlite3_result_text64(context, start.cast(), length, Some(free), utf8);
            }
            Answer::Json(buffer) => {
                answer_with(context, Answer::Text(buffer));
                ffi::sqlite3_result_subtype(context, JSON);
            }
            Answer::Blob(buffer) => {
                let (start, length) = buffer.into_raw();
                ffi::sqlite3_result_blob64(context, start.cast(), length, Some(free));
            }
        }
    }
}

unsafe extern "C" fn free(memory: *mut c_void) {
    // SAFETY: the memory of a `Buffer`.
    unsafe { ffi::sqlite3_free(memory) };
}

/// Runs `work` while holding the lock of SQLite's random number generator.
#[cfg(test)]
pub(crate) fn without_sqlites_chance<T>(work: impl FnOnce() -> T) -> T {
    struct Entered(*mut ffi::sqlite3_mutex);
    impl Drop for Entered {
        fn drop(&mut self) {
            // SAFETY: this thread has entered it.
            unsafe { ffi::sqlite3_mutex_leave(self.0) };
        }
    }
    // SAFETY: a static mutex is always there.
    let _entered = unsafe {
        let mutex = ffi::sqlite3_mutex_alloc(ffi::SQLITE_MUTEX_STATIC_PRNG);
        ffi::sqlite3_mutex_enter(mutex);
        Entered(mutex)
    };
    work()
}

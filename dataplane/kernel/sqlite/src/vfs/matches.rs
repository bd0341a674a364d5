//! A safe interface for replacing FTS5's auxiliary functions.
//!
//! Orion runs FTS5's own functions. This module remains only because it is part of the released API.
//!
//! FTS5 prefers the most recently added function of a name, so a replacement hides the built-in one. Its
//! logic is safe code ([`Auxiliary::run`]), which reads a row's matches from [`FoundRow`].
//!
//! INVARIANT: a function's panic never unwinds into SQLite, as in `function`.

#![allow(unsafe_code, reason = "FTS5's C interface of auxiliary functions")]

use super::function::{Answer, Call, Failure, IsOver, end_with};
use rusqlite::{Connection, ffi};
use std::any::Any;
use std::ffi::{CStr, c_char, c_int, c_void};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::{ptr, slice};

/// An auxiliary function.
pub struct Auxiliary {
    /// Its name.
    pub name: &'static CStr,
    /// What it does.
    pub run: for<'a> fn(&FoundRow<'a>) -> Result<Answer<'a>, Failure>,
}

/// A row that a query found, and the arguments behind the table's name.
pub struct FoundRow<'a> {
    /// Time and limits of the call.
    pub call: Call<'a>,
    api: &'a ffi::Fts5ExtensionApi,
    context: *mut ffi::Fts5Context,
    values: &'a [*mut ffi::sqlite3_value],
}

/// A phrase of the query, found.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Match {
    /// In which column.
    pub column: c_int,
    /// At which token of it.
    pub token: c_int,
    /// Which phrase of the query.
    pub phrase: c_int,
}

/// Why a function of FTS5's interface is there.
const OWN: &str = "FTS5 gives all functions of the version that it was compiled with";

impl<'a> FoundRow<'a> {
    /// How many arguments there are.
    pub fn arguments(&self) -> usize {
        self.values.len()
    }

    /// An argument as a whole number; 0 if there is none.
    pub fn integer(&self, argument: usize) -> i64 {
        match self.values.get(argument) {
            // SAFETY: a value of the running function.
            Some(value) => unsafe { ffi::sqlite3_value_int64(*value) },
            None => 0,
        }
    }

    /// An argument as a number.
    pub fn real(&self, argument: usize) -> Option<f64> {
        let value = self.values.get(argument)?;
        // SAFETY: a value of the running function.
        Some(unsafe { ffi::sqlite3_value_double(*value) })
    }

    /// An argument as a string of C.
    pub fn text(&self, argument: usize) -> Option<&'a [u8]> {
        let value = self.values.get(argument)?;
        // SAFETY: a value of the running function, which is read as text only, so that it stays where it is.
        unsafe {
            let start = ffi::sqlite3_value_text(*value);
            (!start.is_null()).then(|| CStr::from_ptr(start.cast()).to_bytes())
        }
    }

    /// Columns of the table.
    pub fn columns(&self) -> c_int {
        // SAFETY: FTS5's function with FTS5's context.
        unsafe { self.api.xColumnCount.expect(OWN)(self.context) }
    }

    /// Phrases of the query.
    pub fn phrases(&self) -> c_int {
        // SAFETY: as above.
        unsafe { self.api.xPhraseCount.expect(OWN)(self.context) }
    }

    /// Tokens of a phrase.
    pub fn phrase_tokens(&self, phrase: c_int) -> c_int {
        // SAFETY: as above.
        unsafe { self.api.xPhraseSize.expect(OWN)(self.context, phrase) }
    }

    /// Calls `each` for every match of a phrase in the row, ordered by column and token.
    ///
    /// FTS5 also has a list of all matches (`xInst`), but it scans all phrases for each entry.
    pub fn matches(
        &self,
        phrase: c_int,
        mut each: impl FnMut(Match) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let mut rest = ffi::Fts5PhraseIter {
            a: ptr::null(),
            b: ptr::null(),
        };
        let (mut column, mut token) = (-1, -1);
        // SAFETY: as above; it writes two numbers, and where it goes on.
        unsafe {
            done(self.api.xPhraseFirst.expect(OWN)(
                self.context,
                phrase,
                &raw mut rest,
                &raw mut column,
                &raw mut token,
            ))?;
        }
        while column >= 0 {
            each(Match {
                column,
                token,
                phrase,
            })?;
            // SAFETY: as above.
            unsafe {
                self.api.xPhraseNext.expect(OWN)(
                    self.context,
                    &raw mut rest,
                    &raw mut column,
                    &raw mut token,
                );
            }
        }
        Ok(())
    }

    /// Rows of the table.
    pub fn table_rows(&self) -> Result<i64, Failure> {
        let mut count = 0;
        // SAFETY: as above; it writes a number.
        done(unsafe { self.api.xRowCount.expect(OWN)(self.context, &raw mut count) })?;
        Ok(count)
    }

    /// Tokens of the table.
    pub fn table_tokens(&self) -> Result<i64, Failure> {
        let mut count = 0;
        // SAFETY: as above; it writes a number.
        done(unsafe { self.api.xColumnTotalSize.expect(OWN)(self.context, -1, &raw mut count) })?;
        Ok(count)
    }

    /// Calls `each` for every row of the table that contains the phrase.
    pub fn rows_with(
        &self,
        phrase: c_int,
        mut each: impl FnMut() -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let mut counter = Listener {
            each: &mut |_, _| each(),
            failure: None,
        };
        // SAFETY: as above; the counter lives until all rows are told.
        let code = unsafe {
            let query = self.api.xQueryPhrase.expect(OWN);
            query(self.context, phrase, (&raw mut counter).cast(), Some(count))
        };
        counter.end(code)
    }

    /// What the function keeps from row to row of a query; made at the first.
    pub fn kept<T: Any>(&self, make: impl FnOnce() -> Result<T, Failure>) -> Result<&T, Failure> {
        // SAFETY: FTS5 gives back what this function set for the query, a box with a box, which lives until
        // the query ends, or nothing.
        unsafe {
            let mut kept = self.api.xGetAuxdata.expect(OWN)(self.context, 0);
            if kept.is_null() {
                let made: Box<dyn Any> = Box::new(make()?);
                kept = Box::into_raw(Box::new(made)).cast();
                // Where it fails it has called `drop_kept`.
                done(self.api.xSetAuxdata.expect(OWN)(
                    self.context,
                    kept,
                    Some(drop_kept),
                ))?;
            }
            let kept: &Box<dyn Any> = &*kept.cast();
            kept.downcast_ref().ok_or(Failure::Code(ffi::SQLITE_INTERNAL))
        }
    }

    /// Tokens of a column, or below 0 of all of them.
    pub fn column_tokens(&self, column: c_int) -> Result<c_int, Failure> {
        let mut count = 0;
        // SAFETY: as above; it writes a number.
        done(unsafe { self.api.xColumnSize.expect(OWN)(self.context, column, &raw mut count) })?;
        Ok(count)
    }

    /// The text of a column; `None` if the table keeps none.
    pub fn column(&self, column: c_int) -> Result<Option<&'a [u8]>, Failure> {
        let (mut start, mut length) = (ptr::null(), 0);
        // SAFETY: as above; the text stays as long as FTS5's cursor stands on the row, which outlives the
        // call.
        unsafe {
            done(self.api.xColumnText.expect(OWN)(
                self.context,
                column,
                &raw mut start,
                &raw mut length,
            ))?;
            Ok(bytes(start, length))
        }
    }

    /// Calls `each` with the start and end of every token of a column's text, in order. Synonyms are skipped.
    pub fn tokens(
        &self,
        column: c_int,
        text: &[u8],
        mut each: impl FnMut(usize, usize) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let mut listener = Listener {
            each: &mut each,
            failure: None,
        };
        let length = c_int::try_from(text.len()).map_err(|_| Failure::TooBig)?;
        let (mut locale, mut locale_length) = (ptr::null(), 0);
        // SAFETY: as above; the listener lives until the tokens are told.
        let code = unsafe {
            done(self.api.xColumnLocale.expect(OWN)(
                self.context,
                column,
                &raw mut locale,
                &raw mut locale_length,
            ))?;
            self.api.xTokenize_v2.expect(OWN)(
                self.context,
                text.as_ptr().cast(),
                length,
                locale,
                locale_length,
                (&raw mut listener).cast(),
                Some(hear),
            )
        };
        listener.end(code)
    }
}

fn done(code: c_int) -> Result<(), Failure> {
    match code {
        ffi::SQLITE_OK => Ok(()),
        code => Err(Failure::Code(code)),
    }
}

/// # Safety
/// Null, or so many bytes that live long enough.
unsafe fn bytes<'a>(start: *const c_char, length: c_int) -> Option<&'a [u8]> {
    let length = usize::try_from(length).unwrap_or(0);
    // SAFETY: the caller's.
    (!start.is_null()).then(|| unsafe { slice::from_raw_parts(start.cast(), length) })
}

/// The callback for tokens or rows, and its first failure.
struct Listener<'l> {
    each: &'l mut dyn FnMut(usize, usize) -> Result<(), Failure>,
    failure: Option<Failure>,
}

impl Listener<'_> {
    fn hear(&mut self, start: usize, end: usize) -> c_int {
        let heard = catch_unwind(AssertUnwindSafe(|| (self.each)(start, end)));
        match heard.unwrap_or(Err(Failure::Code(ffi::SQLITE_INTERNAL))) {
            Ok(()) => ffi::SQLITE_OK,
            Err(failure) => {
                self.failure = Some(failure);
                ffi::SQLITE_ABORT
            }
        }
    }

    /// The outcome, given FTS5's return `code`.
    fn end(self, code: c_int) -> Result<(), Failure> {
        match self.failure {
            Some(failure) => Err(failure),
            None => done(code),
        }
    }
}

unsafe extern "C" fn hear(
    listener: *mut c_void,
    flags: c_int,
    _token: *const c_char,
    _length: c_int,
    start: c_int,
    end: c_int,
) -> c_int {
    if flags & ffi::FTS5_TOKEN_COLOCATED != 0 {
        return ffi::SQLITE_OK;
    }
    let place = |offset: c_int| usize::try_from(offset).unwrap_or(0);
    // SAFETY: the listener of `tokens`, which waits for this.
    unsafe { (*listener.cast::<Listener<'_>>()).hear(place(start), place(end)) }
}

unsafe extern "C" fn count(
    _api: *const ffi::Fts5ExtensionApi,
    _context: *mut ffi::Fts5Context,
    listener: *mut c_void,
) -> c_int {
    // SAFETY: the listener of `rows_with`, which waits for this.
    unsafe { (*listener.cast::<Listener<'_>>()).hear(0, 0) }
}

unsafe extern "C" fn drop_kept(kept: *mut c_void) {
    // SAFETY: the box that `kept` gave away.
    drop(unsafe { Box::from_raw(kept.cast::<Box<dyn Any>>()) });
}

/// A function on one connection.
struct Bound {
    function: &'static Auxiliary,
    is_over: Arc<IsOver>,
}

/// Puts the functions in the place of FTS5's own, before anything is prepared that calls them.
#[deprecated(note = "Orion runs FTS5's own auxiliary functions")]
pub fn add_auxiliaries(
    connection: &Connection,
    functions: &[&'static Auxiliary],
    is_over: &Arc<IsOver>,
) -> rusqlite::Result<()> {
    // SAFETY: the handle is open, and FTS5's interface lives as long as it.
    let api = unsafe { interface(connection.handle())? };
    for function in functions {
        let bound = Box::into_raw(Box::new(Bound {
            function,
            is_over: Arc::clone(is_over),
        }));
        // SAFETY: FTS5 gives `bound` to `forget` when the connection is closed, and leaves it where it fails.
        unsafe {
            let create = (*api).xCreateFunction.expect(OWN);
            let code = create(api, function.name.as_ptr(), bound.cast(), Some(run), Some(forget));
            if code != ffi::SQLITE_OK {
                forget(bound.cast());
                return Err(rusqlite::Error::SqliteFailure(ffi::Error::new(code), None));
            }
        }
    }
    Ok(())
}

/// FTS5's interface on a connection, which it gives to a statement.
///
/// # Safety
/// `db` is open.
unsafe fn interface(db: *mut ffi::sqlite3) -> rusqlite::Result<*mut ffi::fts5_api> {
    let mut api: *mut ffi::fts5_api = ptr::null_mut();
    let mut statement = ptr::null_mut();
    // SAFETY: the statement is finished before `api` goes, to which it has a pointer.
    let code = unsafe {
        let prepared = ffi::sqlite3_prepare_v2(
            db,
            c"SELECT fts5(?1)".as_ptr(),
            -1,
            &raw mut statement,
            ptr::null_mut(),
        );
        if prepared == ffi::SQLITE_OK {
            ffi::sqlite3_bind_pointer(
                statement,
                1,
                (&raw mut api).cast(),
                c"fts5_api_ptr".as_ptr(),
                None,
            );
            ffi::sqlite3_step(statement);
        }
        ffi::sqlite3_finalize(statement).max(prepared)
    };
    match (code, api.is_null()) {
        (ffi::SQLITE_OK, false) => Ok(api),
        (ffi::SQLITE_OK, true) => Err(rusqlite::Error::SqliteFailure(
            ffi::Error::new(ffi::SQLITE_INTERNAL),
            Some("SQLite has no FTS5".to_owned()),
        )),
        (code, _) => Err(rusqlite::Error::SqliteFailure(ffi::Error::new(code), None)),
    }
}

unsafe extern "C" fn forget(bound: *mut c_void) {
    // SAFETY: the box that `add_auxiliaries` gave away.
    drop(unsafe { Box::from_raw(bound.cast::<Bound>()) });
}

unsafe extern "C" fn run(
    api: *const ffi::Fts5ExtensionApi,
    fts: *mut ffi::Fts5Context,
    context: *mut ffi::sqlite3_context,
    count: c_int,
    values: *mut *mut ffi::sqlite3_value,
) {
    // SAFETY: FTS5 calls it with its interface, the data of the function that `add_auxiliaries` made, and
    // `count` values; all of them outlive the call.
    unsafe {
        let bound = &*(*api).xUserData.expect(OWN)(fts).cast_const().cast::<Bound>();
        let values = match usize::try_from(count) {
            Ok(count @ 1..) => slice::from_raw_parts(values, count),
            _ => &[],
        };
        let row = FoundRow {
            call: Call::of(context, &[], &*bound.is_over),
            api: &*api,
            context: fts,
            values,
        };
        end_with(
            context,
            catch_unwind(AssertUnwindSafe(|| (bound.function.run)(&row))),
        );
    }
}

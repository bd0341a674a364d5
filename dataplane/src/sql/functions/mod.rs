//! Functions of SQL in the place of SQLite's own, whose time is the product of their arguments' lengths.
//!
//! SQLite looks at its clock between operations, and one call is one operation: `instr`, `replace`, `trim`, `unhex` or
//! `json_patch` of two values of 32 MiB run for hours or days and nothing ends them, nor `highlight` and `snippet` of a
//! text with millions of matches. These give the same answers, byte for byte (`sql/tests`), in a time that grows with
//! the sum of the lengths, and look at the clock where that is long. `bm25` counts each match once in place of once
//! for each phrase. `geopoly_overlap` and `geopoly_within` take the square of the corners also here, so their
//! arguments are limited (`polygons`). `random` and `randomblob` are here for another reason, which `random` gives.
//!
//! What was measured (32 MiB and 1 KiB, for what grows with both): `instr` and `replace` 0.6 s, `trim` 145 s, `unhex`
//! 28 s, `LIKE` 40 s, `GLOB` 100 s. LIKE and GLOB stay SQLite's, because only with its own it searches an index for
//! `LIKE 'abc%'`; their patterns are limited instead (`Limits::like_pattern_bytes`). Linear, and about a second at most:
//! `printf`, `quote`, `hex`, `upper`, `strftime`, `unistr`, `group_concat`, `json`, `json_pretty`,
//! `json_group_array`, the other functions of geopoly, and one path of `json_extract`,
//! `json_set` or `json_remove`; their number of arguments is limited (`Limits::arguments`).
//!
//! LIMIT: `json_remove` and `json_set` with 250 paths from the end of an array of millions take half a minute.
//! LIMIT: nothing ends one `s` of FTS4's `matchinfo`, which takes the square of the query's words times the row's matches: 1.5 s for 200 and 10,000.

mod bm25;
mod found;
mod highlight;
mod own;
mod patch;
pub(super) mod polygons;
mod random;
mod search;
mod snippet;
mod trim;
mod unhex;

use super::budget::Watch;
use crate::vfs::{self, Answers, Auxiliary, Call, Failure, Function, Held, IsOver, Reads};
use rusqlite::Connection;
use rusqlite::config::DbConfig;
use std::sync::Arc;

/// SQLite is built without it. Only a function that is there comes before the policy, which says that it is denied.
static LOAD_EXTENSION: Function = Function {
    name: c"load_extension",
    arguments: -1,
    reads: Reads::Integers,
    answers: Answers::ByChance,
    run: |_| Err(Failure::Refused("not authorized".to_owned())),
};

static FUNCTIONS: [&Function; 13] = [
    &LOAD_EXTENSION,
    &patch::JSON_PATCH,
    &patch::JSONB_PATCH,
    &polygons::OVERLAP,
    &polygons::WITHIN,
    &random::RANDOM,
    &random::RANDOM_BLOB,
    &search::INSTR,
    &search::REPLACE,
    &trim::LTRIM,
    &trim::RTRIM,
    &trim::TRIM,
    &unhex::UNHEX,
];

static AUXILIARIES: [&Auxiliary; 3] = [&bm25::BM25, &highlight::HIGHLIGHT, &snippet::SNIPPET];

/// Puts them on a connection, but for those of FTS5.
pub(super) fn install(connection: &Connection, watch: &Arc<Watch>) -> rusqlite::Result<()> {
    let is_over = is_over(watch);
    FUNCTIONS
        .iter()
        .try_for_each(|function| vfs::add_function(connection, function, &is_over))
}

/// Puts those of FTS5 on a connection, before a statement runs that needs them: most connections never do, and asking
/// for FTS5's interface costs more than all other functions together.
pub(super) fn install_auxiliaries(connection: &Connection, watch: &Arc<Watch>) -> rusqlite::Result<()> {
    vfs::add_auxiliaries(connection, &AUXILIARIES, &is_over(watch))?;
    // What is prepared has FTS5's own. An option that changes makes SQLite prepare everything anew. So would a function that is replaced,
    // but not while an R-tree is open. Tested by `ranks_are_there_after_a_write_to_an_r_tree`.
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_QPSG, true)?;
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_ENABLE_QPSG, false)?;
    Ok(())
}

/// Whether a function is one of FTS5's that are ours.
pub(super) fn is_auxiliary(function: &str) -> bool {
    AUXILIARIES.iter().any(|auxiliary| {
        function
            .as_bytes()
            .eq_ignore_ascii_case(auxiliary.name.to_bytes())
    })
}

fn is_over(watch: &Arc<Watch>) -> Arc<IsOver> {
    let watch = Arc::clone(watch);
    Arc::new(move || watch.is_over())
}

/// Steps of a function between two looks at the clock: about 100 µs.
const STEPS_BETWEEN_LOOKS: usize = 1 << 14;

/// Counts steps, and looks at the clock now and then.
struct Steps<'a> {
    call: &'a Call<'a>,
    left: usize,
}

impl<'a> Steps<'a> {
    fn of(call: &'a Call<'a>) -> Steps<'a> {
        Steps {
            call,
            left: STEPS_BETWEEN_LOOKS,
        }
    }

    fn take(&mut self, steps: usize) -> Result<(), Failure> {
        if let Some(left) = self.left.checked_sub(steps) {
            self.left = left;
            return Ok(());
        }
        self.left = STEPS_BETWEEN_LOOKS;
        self.call.check()
    }
}

/// Counts bytes that are taken outside of SQLite's heap.
fn hold(held: &mut Held, bytes: usize) -> Result<(), Failure> {
    match held.add(bytes) {
        true => Ok(()),
        false => Err(Failure::NoMemory),
    }
}

/// Adds to a list whose room is counted by `held`.
fn push_held<T>(list: &mut Vec<T>, held: &mut Held, item: T) -> Result<(), Failure> {
    if list.len() == list.capacity() {
        let more = list.len().max(4);
        hold(held, more * size_of::<T>())?;
        list.reserve_exact(more);
    }
    list.push(item);
    Ok(())
}

/// A byte that goes on with a character of UTF-8.
fn is_continuation(byte: u8) -> bool {
    byte & 0xc0 == 0x80
}

/// The first character as the number that SQLite reads, of at most `most` bytes behind its first; and what follows. `text` is not
/// empty, and need not be UTF-8.
fn character(text: &[u8], most: usize) -> (u32, &[u8]) {
    let first = text[0];
    if first < 0xc0 {
        return (u32::from(first), &text[1..]);
    }
    let others = text[1..].iter().take(most);
    let others = others.take_while(|byte| is_continuation(**byte)).count();
    let (others, after) = text[1..].split_at(others);
    let number = others.iter().fold(head(first), |number, byte| {
        (number << 6).wrapping_add(u32::from(byte & 0x3f))
    });
    (number, after)
}

/// What the first byte of a character of several bytes says of it (`sqlite3Utf8Trans1`).
fn head(first: u8) -> u32 {
    u32::from(match first {
        ..0xe0 => first & 0x1f,
        0xe0..0xf0 => first & 0x0f,
        0xf0..0xf8 => first & 0x07,
        0xf8..0xfc => first & 0x03,
        0xfc..0xfe => first & 0x01,
        0xfe.. => 0,
    })
}

/// The bytes before the first NUL: where SQLite's own function takes its argument for a string of C.
fn before_nul(text: &[u8]) -> &[u8] {
    memchr::memchr(0, text).map_or(text, |end| &text[..end])
}

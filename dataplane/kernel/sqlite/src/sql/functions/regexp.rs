//! `regexp(P, X)`, which SQLite calls for `X REGEXP P`, and its case-insensitive form `regexpi`.
//!
//! Patterns have the syntax of the regex crate. Where libSQL's embedded engine reads the same syntax
//! differently, [`Pattern`] follows libSQL, so that a replica and the server agree: `.` matches a line break,
//! and `\d`, `\s`, `\w` and `\b` know only ASCII.
//!
//! A search never backtracks, but its time can still be the product of the lengths of pattern and text, and
//! the regex crate's own search cannot be interrupted. This module therefore steps a lazy DFA itself.
//!
//! INVARIANT: a search stops at the deadline, and its memory counts towards the connection's heap limit.
//! Tested by `regexp_is_bounded_in_time_and_memory`.

use super::Steps;
use crate::vfs::{Answer, Answers, Argument, Call, Failure, Function, Held, Reads};
use regex_automata::Input;
use regex_automata::hybrid::dfa::{Cache, DFA};
use regex_automata::nfa::thompson::{self, WhichCaptures};
use regex_automata::util::syntax;
use std::cell::RefCell;

pub(super) static REGEXP: Function = Function {
    name: c"regexp",
    arguments: 2,
    reads: Reads::Texts,
    answers: Answers::Values,
    run: |call| regexp(call, Case::Sensitive),
};

pub(super) static REGEXP_IGNORING_CASE: Function = Function {
    name: c"regexpi",
    arguments: 2,
    reads: Reads::Texts,
    answers: Answers::Values,
    run: |call| regexp(call, Case::Insensitive),
};

/// LIMIT: the length of a pattern. Compiling cannot be interrupted.
const PATTERN_BYTES_MAX: usize = 8 << 10;

/// LIMIT: the size of a compiled pattern. A counted repetition multiplies it.
const PROGRAM_BYTES_MAX: usize = 1 << 20;

/// The DFA's states are discarded when they exceed this size. A large program raises it to its own minimum.
const CACHE_BYTES: usize = 256 << 10;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Case {
    Sensitive,
    Insensitive,
}

fn regexp<'a>(call: &Call<'a>, case: Case) -> Result<Answer<'a>, Failure> {
    let [Argument::Text(pattern), Argument::Text(text)] = *call.arguments else {
        return Ok(Answer::Null);
    };
    let pattern = call.memoized(0, || {
        call.check()?;
        Pattern::compile(pattern, case)
    })?;
    Ok(Answer::Integer(
        pattern.is_found_in(text, Steps::of(call))?.into(),
    ))
}

/// A compiled pattern.
struct Pattern {
    dfa: DFA,
    cache: RefCell<Cache>,
    _held: Held,
}

impl Pattern {
    fn compile(pattern: &[u8], case: Case) -> Result<Pattern, Failure> {
        if pattern.len() > PATTERN_BYTES_MAX {
            return Err(invalid(format_args!(
                "it is longer than {PATTERN_BYTES_MAX} bytes"
            )));
        }
        let pattern = with_ascii_classes(str::from_utf8(pattern).map_err(invalid)?);
        let syntax = syntax::Config::new()
            .case_insensitive(case == Case::Insensitive)
            .dot_matches_new_line(true)
            .utf8(false);
        let tree = syntax::parse_with(&pattern, &syntax).map_err(|error| {
            // The last line has the cause, and the others repeat the pattern.
            let report = error.to_string();
            invalid(
                report
                    .lines()
                    .last()
                    .unwrap_or_default()
                    .trim_start_matches("error: "),
            )
        })?;
        let limits = thompson::Config::new()
            .nfa_size_limit(Some(PROGRAM_BYTES_MAX))
            .which_captures(WhichCaptures::None)
            .utf8(false);
        let program = thompson::Compiler::new().configure(limits).build_from_hir(&tree);
        let program = program.map_err(invalid)?;
        let mut held = Held::default();
        // The cache's scratch space is at most twice as large as the program.
        if !held.add(CACHE_BYTES + 3 * program.memory_usage()) {
            return Err(Failure::NoMemory);
        }
        let cache = DFA::config()
            .cache_capacity(CACHE_BYTES)
            .skip_cache_capacity_check(true);
        let dfa = DFA::builder().configure(cache).build_from_nfa(program);
        let dfa = dfa.map_err(invalid)?;
        Ok(Pattern {
            cache: RefCell::new(dfa.create_cache()),
            dfa,
            _held: held,
        })
    }

    fn is_found_in(&self, text: &[u8], mut steps: Steps<'_>) -> Result<bool, Failure> {
        let (dfa, cache) = (&self.dfa, &mut *self.cache.borrow_mut());
        // A byte that needs a new state of the DFA can visit each state of the program.
        let steps_per_byte = 1 + dfa.get_nfa().states().len() / 16;
        let mut state = dfa
            .start_state_forward(cache, &Input::new(text))
            .map_err(invalid)?;
        for byte in text {
            steps.take(steps_per_byte)?;
            state = dfa.next_state(cache, state, *byte).map_err(invalid)?;
            if state.is_match() || state.is_dead() {
                return Ok(state.is_match());
            }
        }
        Ok(dfa.next_eoi_state(cache, state).map_err(invalid)?.is_match())
    }
}

/// Replaces the escapes that the regex crate would extend to Unicode, and the repetition `{,n}`, which it
/// lacks. A class may be nested in another, so the replacements also work between brackets.
fn with_ascii_classes(pattern: &str) -> String {
    let mut result = String::with_capacity(pattern.len());
    let mut characters = pattern.chars().peekable();
    while let Some(character) = characters.next() {
        match (character, characters.next_if(|_| character == '\\')) {
            (_, Some('d')) => result.push_str("[[:digit:]]"),
            (_, Some('D')) => result.push_str("[[:^digit:]]"),
            (_, Some('s')) => result.push_str("[[:space:]]"),
            (_, Some('S')) => result.push_str("[[:^space:]]"),
            (_, Some('w')) => result.push_str("[[:word:]]"),
            (_, Some('W')) => result.push_str("[[:^word:]]"),
            (_, Some('b')) => result.push_str(r"(?-u:\b)"),
            (_, Some('B')) => result.push_str(r"(?-u:\B)"),
            (_, Some(escaped)) => result.extend([character, escaped]),
            ('{', None) if is_upper_bound(characters.clone()) => result.push_str("{0"),
            (_, None) => result.push(character),
        }
    }
    result
}

/// Whether the characters after a `{` are a comma, digits and a `}`.
fn is_upper_bound(mut rest: impl Iterator<Item = char>) -> bool {
    rest.next() == Some(',')
        && rest.next().is_some_and(|first| first.is_ascii_digit())
        && rest.find(|character| !character.is_ascii_digit()) == Some('}')
}

fn invalid(cause: impl std::fmt::Display) -> Failure {
    Failure::Refused(format!("invalid regular expression: {cause}"))
}

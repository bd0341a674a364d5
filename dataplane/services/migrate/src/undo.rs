//! Recognizes names and comments that suggest SQL which undoes a migration, but follow no known convention.
//!
//! These rules only lead to a refusal, never to SQL being skipped.

use std::collections::HashSet;

/// Words that rarely mean anything else.
const CLEAR: &str = "downgrade downgrades downs revert reverts rollback rollbacks teardown undo undos";

/// Words that also occur in ordinary names, such as `drill_down`.
const UNCLEAR: &str = "backward backwards dn down reverse";

/// Words that can accompany the others in a heading.
const FILLERS: &str = "above begin below change changes db for here manual migrate migration migrations of part \
    schema script scripts section sql start statement statements step steps the this to v";

/// How much a comment resembles the start of an undo section.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Resemblance {
    /// It is written for a program, such as `-- //@UNDO` or `-- migrate:rollback`.
    Directive,
    /// It says nothing else, such as `-- === Rollback script ===`.
    Heading,
    /// It only begins that way, such as `-- Undo the new index`.
    Prose,
}

/// `body` is a comment without its delimiters.
pub(crate) fn in_comment(body: &str) -> Option<Resemblance> {
    let words = words(body);
    let has_sigil = body
        .trim_start_matches([' ', '\t', '-', '/'])
        .starts_with(['+', '@', '!']);
    let has_namespace = body
        .split_whitespace()
        .any(|word| word.trim_matches(':').contains(':'));
    let is_directive = (has_sigil || has_namespace) && words.len() <= 3 && words.iter().any(|it| is_undo(it));
    // The second form is tern's.
    if is_directive || words == ["create", "above", "drop", "below"] {
        return Some(Resemblance::Directive);
    }
    let mut telling = words.iter().filter(|word| !is_in(FILLERS, word));
    if !telling.next().is_some_and(|word| is_undo(word)) {
        return None;
    }
    match telling.all(|word| is_undo(word)) {
        true => Some(Resemblance::Heading),
        // The undo statement is in the comment itself.
        false if body.contains(';') => None,
        false => Some(Resemblance::Prose),
    }
}

/// The folders whose names suggest undo scripts. `billing_down` only does if a folder `billing` or
/// `billing_up` exists too.
pub(crate) fn among_folders<'a>(folders: &HashSet<&'a str>) -> HashSet<&'a str> {
    let (marked, plain): (Vec<&str>, Vec<&str>) = folders.iter().partition(|name| in_description(name));
    let subjects: HashSet<Vec<String>> = plain.into_iter().map(subject).chain([Vec::new()]).collect();
    let is_clear = |name: &str| words(name).iter().any(|word| is_in(CLEAR, word));
    marked
        .into_iter()
        .filter(|name| is_clear(name) || subjects.contains(&subject(name)))
        .collect()
}

/// The files whose names are that of another file plus an undo word, as `2_users_down` is for `1_users`.
pub(crate) fn among_titles<'a>(titles: &[&'a str]) -> HashSet<&'a str> {
    let is_marked = |title: &str| words(title).iter().any(|word| is_undo(word));
    let (marked, plain): (Vec<&str>, Vec<&str>) = titles.iter().partition(|title| is_marked(title));
    let subjects: HashSet<Vec<String>> = plain.into_iter().map(subject).collect();
    let has_counterpart = |title: &&str| subjects.contains(&subject(title));
    marked.into_iter().filter(has_counterpart).collect()
}

/// What a name is about, without the words that tell the direction.
fn subject(name: &str) -> Vec<String> {
    let mut words = words(name);
    words.retain(|word| !is_undo_in_name(word) && !is_in(FILLERS, word) && word != "up");
    words
}

/// Whether a file's name has an undo word anywhere, as `3_revert_prices` has.
pub(crate) fn in_description(stem: &str) -> bool {
    words(stem).iter().any(|word| is_undo_in_name(word))
}

/// Whether a file's name has an undo word as its prefix or as an extension: `down_3` or `3_prices.revert`.
pub(crate) fn in_affix(stem: &str) -> bool {
    let prefix = stem
        .split(|it: char| it.is_ascii_digit())
        .next()
        .unwrap_or_default();
    in_description(prefix) || stem.split('.').any(is_undo_in_name)
}

fn is_undo(word: &str) -> bool {
    is_in(CLEAR, word) || is_in(UNCLEAR, word)
}

fn is_undo_in_name(word: &str) -> bool {
    is_undo(word) || word == "drop"
}

fn is_in(list: &str, word: &str) -> bool {
    list.split(' ').any(|known| known == word)
}

/// The runs of letters in lower case. `downScripts` has two, and `roll back` counts as one.
fn words(text: &str) -> Vec<String> {
    let (mut spaced, mut previous) = (String::new(), ' ');
    for next in text.chars() {
        if !next.is_alphabetic() || (next.is_uppercase() && previous.is_lowercase()) {
            spaced.push(' ');
        }
        spaced.extend(next.to_lowercase().filter(|it| it.is_alphabetic()));
        previous = next;
    }
    let joined = spaced.replace("roll back", "rollback");
    joined.split_whitespace().map(str::to_owned).collect()
}

//! Recognizes the names that migration tools give to a table while they rebuild another one.
//!
//! Examples for `author` are `new_author`, `__new_author`, `author_tmp`, `_alembic_tmp_author`,
//! `author_new_05eea9cb4a84` and `_knex_temp_alter123`. `author_backup` and `tmp_author_2026_old` are no such
//! names. They are only *namesakes*, as `author2` is.

const MARKS: [&str; 4] = ["new", "temp", "temporary", "tmp"];

/// The further words of Alembic, Knex and Entity Framework.
const TOOLS: [&str; 4] = ["alembic", "knex", "alter", "ef"];

/// Whether `name` has a mark, and otherwise at most `original` and a tool's words. Both are in lower case.
pub(super) fn is_name_for(name: &str, original: &str) -> bool {
    // A short original, such as `t`, may also be a part of a mark.
    let mut places = name.match_indices(original).map(|(start, _)| start);
    is_marked(name)
        || places.any(|start| is_marked(&format!("{} {}", &name[..start], &name[start + original.len()..])))
}

/// Whether `name` contains `original`. One or two letters occur in many words, so those must stand alone.
pub(super) fn is_namesake(name: &str, original: &str) -> bool {
    name.match_indices(original).any(|(start, _)| {
        let is_in_word = name[..start].ends_with(char::is_alphabetic)
            || name[start + original.len()..].starts_with(char::is_alphabetic);
        original.len() > 2 || !is_in_word
    })
}

fn is_marked(text: &str) -> bool {
    let parts = text.split(|letter: char| !letter.is_alphanumeric());
    let words = parts
        .filter(|part| !is_random(part))
        .flat_map(|part| part.split(|letter: char| !letter.is_alphabetic()));
    let words = Vec::from_iter(words.filter(|word| !word.is_empty() && !TOOLS.contains(word)));
    !words.is_empty() && words.iter().all(|word| MARKS.contains(word))
}

/// Whether it is a hexadecimal number, and not a short word such as `feed`.
fn is_random(part: &str) -> bool {
    part.bytes().all(|byte| byte.is_ascii_hexdigit())
        && (part.len() >= 8 || part.bytes().any(|byte| byte.is_ascii_digit()))
}

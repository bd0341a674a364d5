//! [`Flyway`] is the meaning of a file name in that tool's syntax.

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Flyway {
    /// `V1_2_0__a`, with its version in the form `1.2`.
    Versioned(String),
    /// `B5__a`, with its version.
    Baseline(String),
    /// `R__a_b`, with the description by which it sorts: `a b`.
    Repeatable(String),
    Undo,
    /// `afterMigrate` or `beforeEachMigrate__a`.
    Callback,
}

impl Flyway {
    /// `stem` is the name as it is written, without its folder and its extension.
    pub(crate) fn of(stem: &str) -> Option<Flyway> {
        let (head, description) = stem.split_once("__").map_or((stem, None), |(a, b)| (a, Some(b)));
        let event = head.strip_prefix("before").or(head.strip_prefix("after"));
        if event.is_some_and(|it| it.starts_with(char::is_uppercase) && it.chars().all(char::is_alphabetic)) {
            return Some(Flyway::Callback);
        }
        match (head.split_at_checked(1)?, description) {
            (("R" | "r", ""), Some(description)) => Some(Flyway::Repeatable(description.replace('_', " "))),
            (("V", text), _) | (("v", text), Some(_)) => version(text).map(Flyway::Versioned),
            (("B", text), Some(_)) => version(text).map(Flyway::Baseline),
            (("U", text), None) => version(text).map(|_| Flyway::Undo),
            (("U" | "u", text), Some(_)) if text.starts_with(|it: char| it.is_ascii_digit()) => {
                Some(Flyway::Undo)
            }
            _ => None,
        }
    }
}

/// Dots and underscores both separate the numbers, and zeros at the end do not count.
fn version(text: &str) -> Option<String> {
    let mut numbers: Vec<&str> = text.split(['.', '_']).collect();
    if numbers
        .iter()
        .any(|it| it.is_empty() || !it.bytes().all(|digit| digit.is_ascii_digit()))
    {
        return None;
    }
    while numbers.len() > 1
        && numbers
            .pop_if(|last| last.bytes().all(|digit| digit == b'0'))
            .is_some()
    {}
    Some(numbers.join("."))
}

/// The first `${name}` of a text, and its offset.
pub(crate) fn placeholder(text: &str) -> Option<(usize, &str)> {
    text.match_indices("${").find_map(|(at, _)| {
        let name = text[at + 2..].find(|it: char| !it.is_alphanumeric() && !"_.:-".contains(it))?;
        let found = text.get(at..at + name + 3)?;
        (name > 0 && found.ends_with('}')).then_some((at, found))
    })
}

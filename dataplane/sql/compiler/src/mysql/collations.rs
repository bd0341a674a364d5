//! The character sets and the collations that a definition can name. Each stands for one of Orion's two.

use orion_sql_types::{Error, Result, Type};

pub(crate) const CASELESS: &str = "utf8mb4_0900_ai_ci";
pub(crate) const BINARY: &str = "utf8mb4_0900_bin";

/// The character set, and the collation, that make a text a binary string.
pub(crate) const BYTES: &str = "binary";

/// Each set with its default collation, its description, and the bytes of its longest character.
pub(crate) const SETS: [(&str, &str, &str, u64); 4] = [
    ("ascii", "ascii_general_ci", "US ASCII", 1),
    ("latin1", "latin1_swedish_ci", "cp1252 West European", 1),
    ("utf8mb3", "utf8mb3_general_ci", "UTF-8 Unicode", 3),
    ("utf8mb4", CASELESS, "UTF-8 Unicode", 4),
];

/// Each collation with MySQL's number for it. The last two are MariaDB's.
#[rustfmt::skip]
pub(crate) const COLLATIONS: [(&str, u16); 19] = [
    ("ascii_bin", 65), ("ascii_general_ci", 11), ("latin1_bin", 47), ("latin1_general_ci", 48), ("latin1_general_cs", 49),
    ("latin1_swedish_ci", 8), ("utf8mb3_bin", 83), ("utf8mb3_general_ci", 33), ("utf8mb3_unicode_520_ci", 214),
    ("utf8mb3_unicode_ci", 192), (CASELESS, 255), ("utf8mb4_0900_as_cs", 278), (BINARY, 309), ("utf8mb4_bin", 46),
    ("utf8mb4_general_ci", 45), ("utf8mb4_unicode_520_ci", 246), ("utf8mb4_unicode_ci", 224),
    ("utf8mb3_uca1400_ai_ci", 2048), ("utf8mb4_uca1400_ai_ci", 2304),
];

pub(crate) fn set_of(collation: &str) -> &str {
    collation.split('_').next().unwrap_or_default()
}

pub(crate) fn is_default(collation: &str) -> bool {
    SETS.iter().any(|(_, default, ..)| *default == collation)
}

pub(crate) fn character_bytes(set: &str) -> u64 {
    SETS.iter()
        .find(|(own, ..)| *own == set)
        .map_or(4, |(.., bytes)| *bytes)
}

/// The name of a set or a collation as the catalog shows it.
fn canonical(name: &str) -> String {
    let name = name.to_ascii_lowercase();
    if set_of(&name) == "utf8" {
        name.replacen("utf8", "utf8mb3", 1)
    } else {
        name
    }
}

/// The collation that a definition names, as it is stored. It is empty for Orion's own two.
pub(crate) fn declared(name: &str) -> String {
    Some(canonical(name))
        .filter(|name| name != CASELESS && name != BINARY)
        .unwrap_or_default()
}

/// The same for the default collation of a set.
pub(crate) fn declared_by_set(name: &str) -> Result<String> {
    match SETS.iter().find(|(set, ..)| *set == canonical(name)) {
        Some((_, default, ..)) => Ok(declared(default)),
        None if name.eq_ignore_ascii_case(BYTES) => Ok(BYTES.to_owned()),
        None => Err(Error::unsupported(format_args!("the character set {name}"))),
    }
}

/// A text with the collation of this name.
pub(crate) fn collated(mut ty: Type, name: &str) -> Result<Type> {
    let name = canonical(name);
    ty.traits.is_caseless = name.ends_with("_ci");
    COLLATIONS
        .iter()
        .any(|(known, _)| *known == name)
        .then_some(ty)
        .ok_or_else(|| Error::unsupported(format_args!("the collation {name}")))
}

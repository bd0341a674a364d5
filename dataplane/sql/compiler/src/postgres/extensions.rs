//! The extensions whose main functions are built in. CREATE EXTENSION only records one for the catalog.

/// The name of each, its version, and the starts of the names of its functions.
pub(crate) const EXTENSIONS: [(&str, &str, &str); 10] = [
    ("btree_gin", "1.3", ""),
    ("btree_gist", "1.6", ""),
    ("citext", "1.6", ""),
    ("fuzzystrmatch", "1.1", "levenshtein soundex"),
    ("pg_trgm", "1.6", "similarity"),
    ("pgcrypto", "1.3", "crypt digest gen_random_bytes gen_salt hmac"),
    ("plpgsql", "1.0", ""),
    ("postgis", "3.2", "st_"),
    ("unaccent", "1.1", "unaccent"),
    ("uuid-ossp", "1.1", "uuid_generate_ uuid_nil uuid_ns_"),
];

pub(crate) fn has_function(name: &str) -> bool {
    EXTENSIONS
        .iter()
        .flat_map(|(.., starts)| starts.split_terminator(' '))
        .any(|start| name.starts_with(start))
}

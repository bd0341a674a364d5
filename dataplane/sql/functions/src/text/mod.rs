//! Case, accents, fuzzy matching, hashes and encodings, with the names and the results of sqlean.

mod case;
mod encoding;
mod fuzzy;
mod hashtext;

pub use case::{NOCASE, compare_ignoring_case};

use crate::{Call, Function, Result};
use rusqlite::types::Value;
use sha2::Digest;

pub(crate) static FUNCTIONS: &[Function] = &[
    Function::scalar("text_upper", 1..=1, |call| {
        converted(call, |text| text.chars().map(case::upper).collect())
    }),
    Function::scalar("text_lower", 1..=1, |call| {
        converted(call, |text| text.chars().map(case::lower).collect())
    }),
    Function::scalar("text_casefold casefold", 1..=1, |call| {
        converted(call, |text| text.chars().map(case::fold).collect())
    }),
    Function::scalar("text_title", 1..=1, |call| converted(call, case::title)),
    Function::scalar("unaccent", 1..=1, |call| converted(call, case::without_accents)),
    Function::scalar("text_like", 2..=2, |call| {
        Ok(case::is_like(&call.text(0)?, &call.text(1)?, call)?.into())
    }),
    Function::scalar("fuzzy_leven levenshtein", 2..=2, |call| {
        fuzzy::distance(call, strsim::levenshtein)
    }),
    Function::scalar("fuzzy_osadist osa_distance", 2..=2, |call| {
        fuzzy::distance(call, strsim::osa_distance)
    }),
    Function::scalar("fuzzy_damlev dlevenshtein", 2..=2, |call| {
        fuzzy::distance(call, strsim::damerau_levenshtein)
    }),
    Function::scalar("fuzzy_hamming hamming", 2..=2, fuzzy::hamming),
    Function::scalar("fuzzy_jarowin jaro_winkler", 2..=2, fuzzy::jaro_winkler),
    Function::scalar("fuzzy_soundex", 1..=1, fuzzy::soundex),
    Function::scalar("crypto_md5 md5", 1..=1, hash::<md5::Md5>),
    Function::scalar("crypto_sha1 sha1", 1..=1, hash::<sha1::Sha1>),
    Function::scalar("crypto_sha256 sha256", 1..=1, hash::<sha2::Sha256>),
    Function::scalar("crypto_sha384 sha384", 1..=1, hash::<sha2::Sha384>),
    Function::scalar("crypto_sha512 sha512", 1..=1, hash::<sha2::Sha512>),
    Function::scalar("crypto_blake3 blake3", 1..=1, |call| {
        Ok(blake3::hash(&call.bytes(0)?).as_bytes().to_vec().into())
    }),
    Function::scalar("hashtext", 1..=1, |call| {
        Ok(hashtext::of(call.text(0)?.as_bytes()).into())
    }),
    Function::scalar("crypto_encode encode", 2..=2, encoding::encode),
    Function::scalar("crypto_decode decode", 2..=2, encoding::decode),
];

fn converted(call: &Call<'_>, convert: fn(&str) -> String) -> Result<Value> {
    let text = call.text(0)?;
    call.hold(2 * text.len())?;
    call.work(10 * text.len())?;
    Ok(convert(&text).into())
}

fn hash<D: Digest>(call: &Call<'_>) -> Result<Value> {
    Ok(D::digest(call.bytes(0)?).to_vec().into())
}

//! Clients' JSON values. They stay text, so that numbers of any size keep all of their digits.

use serde::de::{Error as _, IgnoredAny};
use serde::{Deserialize, Serialize};
use serde_json::Error;
use serde_json::value::{RawValue, to_raw_value};
use std::collections::BTreeMap;

/// LIMIT: the nesting of a set's element. Each level parses its text again.
const DEPTH_MAX: usize = 32;

/// Valid JSON text. It is serialized as a string.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Json(String);

impl Json {
    pub fn verbatim(value: &RawValue) -> Json {
        Json(value.get().to_owned())
    }

    /// The form in which elements are compared: no white space, sorted members and uniform escapes.
    pub fn canonical(value: &RawValue) -> Result<Json, Error> {
        canonical(value, 0).map(|value| Json::verbatim(&value))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl TryFrom<String> for Json {
    type Error = Error;

    fn try_from(text: String) -> Result<Json, Error> {
        serde_json::from_str::<IgnoredAny>(&text)?;
        Ok(Json(text))
    }
}

fn canonical(value: &RawValue, depth: usize) -> Result<Box<RawValue>, Error> {
    if depth > DEPTH_MAX {
        return Err(Error::custom(format!(
            "it is nested more than {DEPTH_MAX} levels deep"
        )));
    }
    let (text, inner) = (value.get(), |value| canonical(value, depth + 1));
    match text.as_bytes().first() {
        Some(b'"') => to_raw_value(&serde_json::from_str::<String>(text)?),
        Some(b'[') => {
            let items: Vec<&RawValue> = serde_json::from_str(text)?;
            to_raw_value(&items.into_iter().map(inner).collect::<Result<Vec<_>, _>>()?)
        }
        Some(b'{') => {
            let members: BTreeMap<String, &RawValue> = serde_json::from_str(text)?;
            let members = members.into_iter().map(|(name, value)| Ok((name, inner(value)?)));
            to_raw_value(&members.collect::<Result<BTreeMap<_, _>, Error>>()?)
        }
        _ => Ok(value.to_owned()),
    }
}

/// Serializes one of this crate's types.
pub(crate) fn encode(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("all map keys are strings")
}

//! The [`Controls`] of a database: its labels, its quotas, a block, and protection against a drop.

use super::ChangeDatabase;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::str::FromStr;
use utoipa::ToSchema;

/// The format level that a group needs for controls, usage, templates and the revocation of tokens.
pub const TENANT_FORMAT: u32 = 6;

const LABELS_MAX: usize = 32;

/// The limit of a label's key and of its value.
const LABEL_BYTES_MAX: usize = 128;

const REASON_BYTES_MAX: usize = 512;

/// What the owner of a database has decided about its use.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Controls {
    /// Labels, by which lists can be filtered.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// The quotas.
    #[serde(default, skip_serializing_if = "Quotas::is_empty")]
    pub quotas: Quotas,
    /// Present while clients are blocked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub block: Option<Block>,
    /// Whether a drop, a reset and a restore in place are refused.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub delete_protection: bool,
}

/// How much the clients of a database may use. A month is a calendar month in UTC.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default, expecting = "quotas, an object of numbers")]
pub struct Quotas {
    /// After this many rows read in a month, all requests fail with `BLOCKED`.
    #[serde(
        deserialize_with = "crate::number::optional",
        skip_serializing_if = "Option::is_none"
    )]
    pub rows_read_per_month: Option<u64>,
    /// After this many rows written in a month, writes fail with `BLOCKED`.
    #[serde(
        deserialize_with = "crate::number::optional",
        skip_serializing_if = "Option::is_none"
    )]
    pub rows_written_per_month: Option<u64>,
    /// Requests beyond this rate fail with `ORION_QUOTA`.
    #[serde(
        deserialize_with = "crate::number::optional",
        skip_serializing_if = "Option::is_none"
    )]
    pub requests_per_second: Option<u64>,
}

/// A change to quotas. An omitted field keeps its value, and `null` removes the quota.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default, expecting = "quotas, an object of numbers")]
pub struct QuotasChange {
    /// Rows read in a month.
    #[serde(
        deserialize_with = "crate::number::nullable",
        skip_serializing_if = "Option::is_none"
    )]
    #[schema(value_type = Option<u64>)]
    pub rows_read_per_month: Option<Option<u64>>,
    /// Rows written in a month.
    #[serde(
        deserialize_with = "crate::number::nullable",
        skip_serializing_if = "Option::is_none"
    )]
    #[schema(value_type = Option<u64>)]
    pub rows_written_per_month: Option<Option<u64>>,
    /// Requests in a second.
    #[serde(
        deserialize_with = "crate::number::nullable",
        skip_serializing_if = "Option::is_none"
    )]
    #[schema(value_type = Option<u64>)]
    pub requests_per_second: Option<Option<u64>>,
}

/// Makes the requests of a database's clients fail with `BLOCKED`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(
    deny_unknown_fields,
    expecting = "a block, an object with a scope and a reason"
)]
pub struct Block {
    /// Which requests fail.
    pub scope: BlockScope,
    /// The text that clients get with the error.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schema(max_length = 512)]
    pub reason: String,
    /// With the scope `all`: writes stay blocked when Turso's Platform API unblocks the reads.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_writes: bool,
}

/// Which requests a [`Block`] refuses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum BlockScope {
    /// Writes.
    Writes,
    /// Reads and writes.
    All,
}

impl Block {
    /// How a list shows the state of a database with this block.
    pub fn label(&self) -> &'static str {
        match self.scope {
            BlockScope::Writes => "writes-blocked",
            BlockScope::All => "blocked",
        }
    }
}

impl Quotas {
    /// Whether there is no quota.
    pub fn is_empty(&self) -> bool {
        *self == Quotas::default()
    }

    /// The change that results in exactly these quotas.
    pub fn as_change(self) -> QuotasChange {
        QuotasChange {
            rows_read_per_month: Some(self.rows_read_per_month),
            rows_written_per_month: Some(self.rows_written_per_month),
            requests_per_second: Some(self.requests_per_second),
        }
    }

    /// These quotas, and those of `others` where these have none.
    pub fn or(self, others: Quotas) -> Quotas {
        Quotas {
            rows_read_per_month: self.rows_read_per_month.or(others.rows_read_per_month),
            rows_written_per_month: self.rows_written_per_month.or(others.rows_written_per_month),
            requests_per_second: self.requests_per_second.or(others.requests_per_second),
        }
    }
}

impl QuotasChange {
    /// Whether it changes nothing.
    pub fn is_empty(&self) -> bool {
        *self == QuotasChange::default()
    }
}

impl Controls {
    /// These controls after a change.
    pub fn changed(mut self, change: &ChangeDatabase) -> Controls {
        for (key, value) in &change.labels {
            match value {
                Some(value) => self.labels.insert(key.clone(), value.clone()),
                None => self.labels.remove(key),
            };
        }
        let (before, asked) = (self.quotas, change.quotas);
        Controls {
            labels: self.labels,
            quotas: Quotas {
                rows_read_per_month: asked.rows_read_per_month.unwrap_or(before.rows_read_per_month),
                rows_written_per_month: asked
                    .rows_written_per_month
                    .unwrap_or(before.rows_written_per_month),
                requests_per_second: asked.requests_per_second.unwrap_or(before.requests_per_second),
            },
            block: change.block.clone().unwrap_or(self.block),
            delete_protection: change.delete_protection.unwrap_or(self.delete_protection),
        }
    }

    /// Returns why a database cannot have these controls.
    pub fn check(&self) -> Result<(), String> {
        if self.labels.len() > LABELS_MAX {
            return Err(format!("a database has at most {LABELS_MAX} labels"));
        }
        for (key, value) in &self.labels {
            check_key(key)?;
            if value.len() > LABEL_BYTES_MAX || value.contains(|it: char| it == ',' || it.is_control()) {
                return Err(format!(
                    "the value of the label {key} must have at most {LABEL_BYTES_MAX} bytes, and no comma or control character"
                ));
            }
        }
        let Quotas {
            rows_read_per_month,
            rows_written_per_month,
            requests_per_second,
        } = self.quotas;
        if [rows_read_per_month, rows_written_per_month, requests_per_second].contains(&Some(0)) {
            return Err("a quota must be at least 1; to allow nothing, block the database".to_owned());
        }
        let reason = self.block.as_ref().map_or("", |block| &block.reason);
        if reason.len() > REASON_BYTES_MAX || reason.contains(char::is_control) {
            return Err(format!(
                "the reason of a block must be one line of at most {REASON_BYTES_MAX} bytes"
            ));
        }
        Ok(())
    }
}

fn check_key(key: &str) -> Result<(), String> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_./".contains(&byte);
    match (1..=LABEL_BYTES_MAX).contains(&key.len()) && key.bytes().all(is_allowed) {
        true => Ok(()),
        false => Err(format!(
            "{key:?} is not a label's key, which has 1 to {LABEL_BYTES_MAX} letters, digits, '-', '_', '.' and '/'"
        )),
    }
}

/// Conditions on labels, separated by commas, which must all hold: `plan=pro`, `plan!=free` or just `plan`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Selector(Vec<(String, Option<String>, bool)>);

impl FromStr for Selector {
    type Err = String;

    fn from_str(text: &str) -> Result<Selector, String> {
        let condition = |text: &str| {
            let (key, value) = text
                .split_once('=')
                .map_or((text, None), |(key, value)| (key, Some(value)));
            let negated = key.strip_suffix('!').filter(|_| value.is_some());
            let key = negated.unwrap_or(key);
            check_key(key).map(|()| (key.to_owned(), value.map(str::to_owned), negated.is_none()))
        };
        text.split(',')
            .map(condition)
            .collect::<Result<_, _>>()
            .map(Selector)
    }
}

impl Selector {
    /// Whether a database with these labels is selected.
    pub fn matches(&self, labels: &BTreeMap<String, String>) -> bool {
        self.0.iter().all(|(key, value, is_wanted)| {
            let has = labels
                .get(key)
                .is_some_and(|own| value.as_ref().is_none_or(|value| value == own));
            has == *is_wanted
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn changed(controls: Controls, json: &str) -> Controls {
        controls.changed(&serde_json::from_str(json).expect("valid"))
    }

    #[test]
    fn a_change_tells_absent_from_null() {
        let json =
            r#"{"labels":{"a":"1","b":"2"},"quotas":{"requests_per_second":5},"block":{"scope":"all"}}"#;
        let before = changed(Controls::default(), json);
        assert_eq!(serde_json::to_string(&before).expect("JSON"), json);
        assert_eq!(changed(before.clone(), "{}"), before);
        let after = changed(
            before,
            r#"{"labels":{"a":null},"quotas":{"requests_per_second":null},"block":null}"#,
        );
        assert_eq!(
            serde_json::to_string(&after).expect("JSON"),
            r#"{"labels":{"b":"2"}}"#
        );
    }

    #[test]
    fn a_selector_needs_all_of_its_conditions() {
        let labels = changed(Controls::default(), r#"{"labels":{"plan":"pro","note":"a=b"}}"#).labels;
        let matches = |text: &str| text.parse::<Selector>().map(|it| it.matches(&labels));
        for text in ["plan", "plan=pro", "plan!=free,note=a=b", "tier!=1"] {
            assert_eq!(matches(text), Ok(true), "{text}");
        }
        for text in ["tier", "plan=", "plan!=pro", "plan=pro,tier=1"] {
            assert_eq!(matches(text), Ok(false), "{text}");
        }
        for text in ["", "plan,", "a b", "plan!"] {
            assert!(matches(text).is_err(), "{text}");
        }
    }
}

//! Rights by table, as in Turso's claim `perm`.

use serde::{Deserialize, Deserializer, Serialize};
use std::fmt;
use std::str::FromStr;
use utoipa::ToSchema;

/// What a token may do to a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// Read rows.
    DataRead,
    /// Insert rows.
    DataAdd,
    /// Update rows.
    DataUpdate,
    /// Delete rows.
    DataDelete,
    /// Create a table or a view.
    SchemaAdd,
    /// Alter a table, and create or drop its indexes.
    SchemaUpdate,
    /// Drop a table or a view.
    SchemaDelete,
}

impl Action {
    /// All that can be done to rows.
    pub const DATA: [Action; 4] = [
        Action::DataRead,
        Action::DataAdd,
        Action::DataUpdate,
        Action::DataDelete,
    ];
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// Allows some actions on some tables.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Permission {
    /// The tables and views, or `null` for all.
    #[serde(rename = "t", deserialize_with = "tables")]
    pub tables: Option<Vec<String>>,
    /// The actions.
    #[serde(rename = "a")]
    pub actions: Vec<Action>,
}

/// The field must be present, because JSON libraries leave out a name that is undefined.
fn tables<'de, D: Deserializer<'de>>(value: D) -> Result<Option<Vec<String>>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged, expecting = "a table's name, a list of names, or null")]
    enum Tables {
        One(String),
        Several(Option<Vec<String>>),
    }
    Ok(match Tables::deserialize(value)? {
        Tables::One(name) => Some(vec![name]),
        Tables::Several(names) => names,
    })
}

/// Reads `users,posts:data_read,data_update`, or `all:data_read`.
impl FromStr for Permission {
    type Err = String;

    fn from_str(text: &str) -> Result<Permission, String> {
        let parts = text.rsplit_once(':').filter(|(table, _)| !table.is_empty());
        let (table, actions) =
            parts.ok_or("write a table or `all`, a colon and actions, as in notes:data_read,data_add")?;
        let action = |name: &str| {
            Action::deserialize(serde::de::value::StrDeserializer::<serde::de::value::Error>::new(
                name.trim(),
            ))
        };
        Ok(Permission {
            tables: (table != "all").then(|| table.split(',').map(str::to_owned).collect()),
            actions: actions
                .split(',')
                .map(action)
                .collect::<Result<_, _>>()
                .map_err(|why| why.to_string())?,
        })
    }
}

/// All that a token may do to tables. Whatever no permission allows is refused.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, ToSchema)]
pub struct Permissions(pub Vec<Permission>);

impl Permissions {
    /// Whether an action is allowed on a table, or with `None` on every table. As in SQL, the case of ASCII
    /// letters does not matter.
    pub fn allow(&self, action: Action, table: Option<&str>) -> bool {
        let is_listed = |names: &Vec<String>| {
            table.is_some_and(|table| names.iter().any(|it| it.eq_ignore_ascii_case(table)))
        };
        self.0
            .iter()
            .any(|it| it.actions.contains(&action) && it.tables.as_ref().is_none_or(is_listed))
    }

    /// Like [`Permissions::allow`], with a message that names what is missing.
    pub fn check(&self, action: Action, table: Option<&str>) -> Result<(), String> {
        match (self.allow(action, table), table) {
            (true, _) => Ok(()),
            (false, Some(table)) => Err(format!("the token does not allow {action} on {table:?}")),
            (false, None) => Err(format!(
                "the token does not allow {action} on all tables, which this needs"
            )),
        }
    }

    /// Whether it allows nothing but reads.
    pub fn only_read(&self) -> bool {
        self.0
            .iter()
            .flat_map(|it| &it.actions)
            .all(|it| *it == Action::DataRead)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_null_stands_for_all_tables() {
        let reads = |json: &str| {
            let all = serde_json::from_str::<Permissions>(json).ok()?;
            Some([Some("Notes"), Some("all"), None].map(|table| all.allow(Action::DataRead, table)))
        };
        assert_eq!(reads(r#"[{"t":null,"a":["data_read"]}]"#), Some([true; 3]));
        assert_eq!(
            reads(r#"[{"t":"notes","a":["data_read"]}]"#),
            Some([true, false, false])
        );
        assert_eq!(
            reads(r#"[{"t":["all"],"a":["data_read"]}]"#),
            Some([false, true, false])
        );
        assert_eq!(
            reads(r#"[{"t":[],"a":["data_read"]},{"t":null,"a":["data_add"]}]"#),
            Some([false; 3])
        );
        for json in [
            r#"[{"a":["data_read"]}]"#,
            r#"[{"t":null,"a":["read"]}]"#,
            r#"[{"t":null,"a":[],"where":1}]"#,
        ] {
            assert_eq!(reads(json), None, "{json}");
        }
        assert!(
            "notes:read"
                .parse::<Permission>()
                .expect_err("unknown")
                .contains("data_read")
        );
    }
}

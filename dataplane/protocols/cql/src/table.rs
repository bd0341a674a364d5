//! The definition of a [`Table`], which is stored as JSON.

use crate::error::{CONFIGURATION, error, invalid, unsupported};
use crate::syntax::{Options, quoted};
use crate::types::Type;
use orion_graph::Result;
use serde::{Deserialize, Serialize};

/// The longest time to live in seconds, which is twenty years.
pub(crate) const TTL_MAX: u32 = 630_720_000;

/// LIMIT: SQLite has 2,000 columns.
const COLUMNS_MAX: usize = 1900;

/// The store keeps these beside the columns of CQL.
const OWN_COLUMNS: [&str; 4] = ["_key", "_written", "_expires", "_cells"];

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Table {
    pub name: String,
    /// In the order of `SELECT *`: the partition key, the clustering columns, and then the static and the
    /// regular columns. The last two are each sorted by name.
    pub columns: Vec<Column>,
    pub indexes: Vec<Index>,
    pub default_ttl: u32,
    pub comment: String,
    /// The columns that were dropped. They can come back only with their type, because a client may have
    /// prepared a statement for it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dropped: Vec<Column>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Column {
    pub name: String,
    #[serde(rename = "type")]
    pub type_: Type,
    /// Whether it is written only as a whole. All but a collection are.
    pub is_frozen: bool,
    pub role: Role,
    pub is_descending: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Role {
    PartitionKey,
    Clustering,
    Static,
    Regular,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Index {
    pub name: String,
    pub column: String,
    pub target: Target,
    /// Whether it is a storage-attached index, which also allows ranges and several conditions.
    pub is_attached: bool,
}

/// What an index covers of its column.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Target {
    Plain,
    Full,
    Keys,
    Values,
    Entries,
}

impl Column {
    pub fn is_key(&self) -> bool {
        self.role <= Role::Clustering
    }

    pub fn type_name(&self) -> String {
        if self.is_frozen {
            self.type_.frozen()
        } else {
            self.type_.to_string()
        }
    }
}

impl Index {
    pub fn target_name(&self) -> String {
        match self.target {
            Target::Plain => quoted(&self.column),
            target => format!(
                "{}({})",
                format!("{target:?}").to_lowercase(),
                quoted(&self.column)
            ),
        }
    }
}

pub(crate) fn check_name(name: &str) -> Result<()> {
    match name.len() <= 222
        && name
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
    {
        true => Ok(()),
        false => Err(error(
            CONFIGURATION,
            format!("the name {name:.40} may have only up to 222 letters, digits and underscores"),
        )),
    }
}

impl Table {
    pub fn new(
        name: String,
        mut others: Vec<Column>,
        partition: &[String],
        clustering: &[String],
        order: &[(String, bool)],
    ) -> Result<Table> {
        check_name(&name)?;
        if others.len() > COLUMNS_MAX {
            return unsupported(&format!("more than {COLUMNS_MAX} columns"));
        }
        let mut columns = Vec::new();
        for key in partition.iter().chain(clustering) {
            let Some(position) = others.iter().position(|column| column.name == *key) else {
                return invalid(format!(
                    "the PRIMARY KEY has the column {key} twice, or the table does not have it"
                ));
            };
            let column = others.swap_remove(position);
            if !column.is_frozen
                || column.role == Role::Static
                || column.type_ == Type::Counter
                || column.type_.contains(&Type::Duration)
            {
                return invalid(format!(
                    "the PRIMARY KEY cannot have {key}: it is static, a counter, a duration, or not frozen"
                ));
            }
            let role = if columns.len() < partition.len() {
                Role::PartitionKey
            } else {
                Role::Clustering
            };
            columns.push(Column {
                role,
                is_descending: order.contains(&(key.clone(), true)),
                ..column
            });
        }
        if order.len() > clustering.len() || order.iter().zip(clustering).any(|((name, _), key)| name != key)
        {
            return invalid("CLUSTERING ORDER BY must name the clustering columns in their order");
        }
        Table {
            name,
            columns,
            indexes: Vec::new(),
            default_ttl: 0,
            comment: String::new(),
            dropped: Vec::new(),
        }
        .with_columns(others)
    }

    pub fn with_columns(mut self, new: Vec<Column>) -> Result<Table> {
        let keys = self.keys();
        for column in new {
            if self.columns.iter().any(|old| old.name == column.name) || self.columns.len() == COLUMNS_MAX {
                return invalid(format!(
                    "the table already has the column {}, or too many columns",
                    column.name
                ));
            }
            if column.role == Role::Static && keys == self.partition_keys() {
                return invalid("static columns are only allowed in a table with a clustering column");
            }
            let kind = |column: &Column| (column.type_name(), column.role);
            if self
                .dropped
                .extract_if(.., |old| old.name == column.name)
                .any(|old| kind(&old) != kind(&column))
            {
                return invalid(format!(
                    "Cannot re-add previously dropped column {} with another type or kind",
                    column.name
                ));
            }
            self.columns.push(column);
        }
        if let Some(own) = self
            .columns
            .iter()
            .find(|column| OWN_COLUMNS.contains(&&*column.name))
        {
            return unsupported(&format!("a column named {}", own.name));
        }
        self.columns[keys..].sort_by(|a, b| (a.role, &a.name).cmp(&(b.role, &b.name)));
        match self.has_counters()
            && self.columns[keys..]
                .iter()
                .any(|column| column.type_ != Type::Counter)
        {
            true => invalid("cannot mix counter and non counter columns in the same table"),
            false => Ok(self),
        }
    }

    pub fn with_options(mut self, options: &Options) -> Result<Table> {
        self.default_ttl = options.default_ttl.unwrap_or(self.default_ttl);
        self.comment = options.comment.clone().unwrap_or(self.comment);
        if self.default_ttl > 0 && self.has_counters() {
            invalid("cannot set default_time_to_live on a table with counters")
        } else {
            Ok(self)
        }
    }

    /// Whether a stored definition has what the other code relies on. SQL may have changed it.
    pub fn is_valid(&self) -> bool {
        fn has_parts(type_: &Type) -> bool {
            *type_ != Type::Tuple(Vec::new()) && type_.parts().iter().all(has_parts)
        }
        let is_valid = |column: &Column| {
            has_parts(&column.type_)
                && (column.is_frozen || (column.type_.is_collection() && !column.is_key()))
        };
        self.columns.is_sorted_by_key(|column| column.role)
            && self.partition_keys() > 0
            && self.columns.iter().all(is_valid)
    }

    pub fn partition_keys(&self) -> usize {
        self.columns
            .partition_point(|column| column.role == Role::PartitionKey)
    }

    /// The number of columns in the primary key.
    pub fn keys(&self) -> usize {
        self.columns.partition_point(Column::is_key)
    }

    pub fn has_statics(&self) -> bool {
        self.columns
            .get(self.keys())
            .is_some_and(|column| column.role == Role::Static)
    }

    pub fn has_counters(&self) -> bool {
        self.columns.iter().any(|column| column.type_ == Type::Counter)
    }

    pub fn position(&self, name: &str) -> Result<usize> {
        let position = self.columns.iter().position(|column| column.name == name);
        position.map_or_else(
            || {
                invalid(format!(
                    "Undefined column name {} in table {}",
                    quoted(name),
                    self.name
                ))
            },
            Ok,
        )
    }

    /// The statements that create the table and each of its indexes.
    pub fn statements(&self, keyspace: &str) -> Vec<String> {
        let name = format!("{}.{}", quoted(keyspace), quoted(&self.name));
        let list = |columns: &[Column], show: fn(&Column) -> String| {
            Vec::from_iter(columns.iter().map(show)).join(", ")
        };
        let (partition, clustering) = self.columns[..self.keys()].split_at(self.partition_keys());
        let mut text = format!("CREATE TABLE {name} (\n");
        for column in &self.columns {
            text += &format!(
                "    {} {}{},\n",
                quoted(&column.name),
                column.type_name(),
                if column.role == Role::Static {
                    " static"
                } else {
                    ""
                }
            );
        }
        let first = list(partition, |column| quoted(&column.name));
        let key = [if partition.len() > 1 {
            format!("({first})")
        } else {
            first
        }]
        .into_iter()
        .chain(clustering.iter().map(|column| quoted(&column.name)));
        text += &format!("    PRIMARY KEY ({})\n) WITH ", Vec::from_iter(key).join(", "));
        if !clustering.is_empty() {
            let order = list(clustering, |column| {
                format!(
                    "{} {}",
                    quoted(&column.name),
                    if column.is_descending { "DESC" } else { "ASC" }
                )
            });
            text += &format!("CLUSTERING ORDER BY ({order})\n    AND ");
        }
        text += &format!(
            "comment = '{}'\n    AND default_time_to_live = {};",
            self.comment.replace('\'', "''"),
            self.default_ttl
        );
        let index = |index: &Index| {
            format!(
                "CREATE INDEX {} ON {name} ({}){};",
                quoted(&index.name),
                index.target_name(),
                if index.is_attached { " USING 'sai'" } else { "" }
            )
        };
        [text].into_iter().chain(self.indexes.iter().map(index)).collect()
    }
}

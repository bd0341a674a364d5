//! Hrana request types: pipelines, statements, batches and their conditions.

use super::{argument, counted};
use crate::Value;
use crate::number;
use serde::de::Error as _;
use serde::ser::SerializeMap;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Body of `POST /v2/pipeline` and `/v3/pipeline`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(expecting = "an object with a list of requests")]
pub struct PipelineRequest {
    /// The baton of the stream to continue. Omit it or send `null` to open a new stream. The Go client sends
    /// an empty string for that.
    #[serde(default)]
    pub baton: Option<String>,
    /// The requests. All of them run in order, even if some fail.
    #[serde(deserialize_with = "counted::requests")]
    pub requests: Vec<Request>,
}

/// One request on a stream.
#[derive(Clone, Debug, PartialEq)]
pub enum Request {
    /// Close the stream.
    Close,
    /// Run one statement.
    Execute(Statement),
    /// Run statements, each if its condition holds.
    Batch(Batch),
    /// Run a script, without rows.
    Sequence {
        /// The script. Exactly one of `sql` and `sql_id` is required.
        sql: Option<String>,
        /// Id of an SQL text stored with `store_sql`.
        sql_id: Option<i32>,
    },
    /// Describe a statement without running it.
    Describe {
        /// The SQL text. Exactly one of `sql` and `sql_id` is required.
        sql: Option<String>,
        /// Id of an SQL text stored with `store_sql`.
        sql_id: Option<i32>,
    },
    /// Store an SQL text for later requests on this stream.
    StoreSql {
        /// An id chosen by the client.
        sql_id: i32,
        /// The text.
        sql: String,
    },
    /// Delete a stored SQL text.
    CloseSql {
        /// Id of the stored text.
        sql_id: i32,
    },
    /// Report whether the stream is in autocommit mode, with no open transaction.
    GetAutocommit,
    /// Orion's extension: return the next rows of a large result, as the response to an `execute`. It is the
    /// only request of a pipeline whose baton is [`more_rows`](super::StatementResult::more_rows).
    FetchRows,
}

/// One statement with its arguments.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(expecting = "a statement, an object with sql or sql_id")]
pub struct Statement {
    /// The SQL text. Exactly one of `sql` and `sql_id` is required.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sql: Option<String>,
    /// Id of an SQL text stored with `store_sql`.
    #[serde(
        default,
        deserialize_with = "number::optional",
        skip_serializing_if = "Option::is_none"
    )]
    pub sql_id: Option<i32>,
    /// Arguments by position.
    #[serde(
        default,
        deserialize_with = "argument::list",
        skip_serializing_if = "Vec::is_empty"
    )]
    pub args: Vec<Value>,
    /// Arguments by name.
    #[serde(
        default,
        deserialize_with = "or_default",
        skip_serializing_if = "Vec::is_empty"
    )]
    pub named_args: Vec<NamedArg>,
    /// Whether to return rows. Default: `true`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub want_rows: Option<bool>,
}

impl Statement {
    /// A statement without arguments.
    pub fn new(sql: impl Into<String>) -> Statement {
        Statement {
            sql: Some(sql.into()),
            ..Statement::default()
        }
    }

    /// Sets the positional arguments.
    pub fn with_args(self, args: Vec<Value>) -> Statement {
        Statement { args, ..self }
    }
}

/// An argument by name.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(expecting = "an argument, an object with name and value")]
pub struct NamedArg {
    /// The parameter name, with or without its prefix (`:`, `@` or `$`).
    pub name: String,
    /// The value.
    #[serde(deserialize_with = "argument::one")]
    pub value: Value,
}

/// A sequence of statements, each with an optional condition.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(expecting = "a batch, an object with a list of steps")]
pub struct Batch {
    /// The steps, which run in order.
    #[serde(deserialize_with = "counted::steps")]
    pub steps: Vec<Step>,
}

/// A statement of a batch.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(expecting = "a step, an object with stmt")]
pub struct Step {
    /// The step is skipped unless this holds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub condition: Option<Condition>,
    /// The statement to run.
    pub stmt: Statement,
}

/// When a step runs.
#[derive(Clone, Debug, PartialEq)]
pub enum Condition {
    /// The step (by index) ran and succeeded.
    Ok(u32),
    /// The step did not succeed: it failed, or was skipped.
    Error(u32),
    /// The inner condition is false.
    Not(Box<Condition>),
    /// All conditions are true.
    And(Vec<Condition>),
    /// At least one condition is true.
    Or(Vec<Condition>),
    /// No transaction is open.
    IsAutocommit,
}

fn or_default<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: Default + Deserialize<'de>,
{
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum RequestType {
    Close,
    Execute,
    Batch,
    Sequence,
    Describe,
    StoreSql,
    CloseSql,
    GetAutocommit,
    FetchRows,
}

/// The union of the fields of all request types.
#[derive(Deserialize)]
#[serde(expecting = "a request, an object with a type")]
struct FlatRequest {
    r#type: RequestType,
    #[serde(default)]
    stmt: Option<Statement>,
    #[serde(default)]
    batch: Option<Batch>,
    #[serde(default)]
    sql: Option<String>,
    #[serde(default, deserialize_with = "number::optional")]
    sql_id: Option<i32>,
}

impl<'de> Deserialize<'de> for Request {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Request, D::Error> {
        let flat = FlatRequest::deserialize(deserializer)?;
        let missing = D::Error::missing_field;
        Ok(match flat.r#type {
            RequestType::Close => Request::Close,
            RequestType::Execute => Request::Execute(flat.stmt.ok_or_else(|| missing("stmt"))?),
            RequestType::Batch => Request::Batch(flat.batch.ok_or_else(|| missing("batch"))?),
            RequestType::Sequence => Request::Sequence {
                sql: flat.sql,
                sql_id: flat.sql_id,
            },
            RequestType::Describe => Request::Describe {
                sql: flat.sql,
                sql_id: flat.sql_id,
            },
            RequestType::StoreSql => Request::StoreSql {
                sql_id: flat.sql_id.ok_or_else(|| missing("sql_id"))?,
                sql: flat.sql.ok_or_else(|| missing("sql"))?,
            },
            RequestType::CloseSql => Request::CloseSql {
                sql_id: flat.sql_id.ok_or_else(|| missing("sql_id"))?,
            },
            RequestType::GetAutocommit => Request::GetAutocommit,
            RequestType::FetchRows => Request::FetchRows,
        })
    }
}

impl Serialize for Request {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        match self {
            Request::Close => map.serialize_entry("type", "close")?,
            Request::Execute(stmt) => {
                map.serialize_entry("type", "execute")?;
                map.serialize_entry("stmt", stmt)?;
            }
            Request::Batch(batch) => {
                map.serialize_entry("type", "batch")?;
                map.serialize_entry("batch", batch)?;
            }
            Request::Sequence { sql, sql_id } | Request::Describe { sql, sql_id } => {
                let sequence = matches!(self, Request::Sequence { .. });
                map.serialize_entry("type", if sequence { "sequence" } else { "describe" })?;
                if let Some(sql) = sql {
                    map.serialize_entry("sql", sql)?;
                }
                if let Some(sql_id) = sql_id {
                    map.serialize_entry("sql_id", sql_id)?;
                }
            }
            Request::StoreSql { sql_id, sql } => {
                map.serialize_entry("type", "store_sql")?;
                map.serialize_entry("sql_id", sql_id)?;
                map.serialize_entry("sql", sql)?;
            }
            Request::CloseSql { sql_id } => {
                map.serialize_entry("type", "close_sql")?;
                map.serialize_entry("sql_id", sql_id)?;
            }
            Request::GetAutocommit => map.serialize_entry("type", "get_autocommit")?,
            Request::FetchRows => map.serialize_entry("type", "fetch_rows")?,
        }
        map.end()
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum ConditionType {
    Ok,
    Error,
    Not,
    And,
    Or,
    IsAutocommit,
}

#[derive(Deserialize)]
#[serde(expecting = "a condition, an object with a type")]
struct FlatCondition {
    r#type: ConditionType,
    #[serde(default, deserialize_with = "number::optional")]
    step: Option<u32>,
    #[serde(default)]
    cond: Option<Box<Condition>>,
    #[serde(default)]
    conds: Option<Vec<Condition>>,
}

impl<'de> Deserialize<'de> for Condition {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Condition, D::Error> {
        let flat = FlatCondition::deserialize(deserializer)?;
        let missing = D::Error::missing_field;
        Ok(match flat.r#type {
            ConditionType::Ok => Condition::Ok(flat.step.ok_or_else(|| missing("step"))?),
            ConditionType::Error => Condition::Error(flat.step.ok_or_else(|| missing("step"))?),
            ConditionType::Not => Condition::Not(flat.cond.ok_or_else(|| missing("cond"))?),
            ConditionType::And => Condition::And(flat.conds.ok_or_else(|| missing("conds"))?),
            ConditionType::Or => Condition::Or(flat.conds.ok_or_else(|| missing("conds"))?),
            ConditionType::IsAutocommit => Condition::IsAutocommit,
        })
    }
}

impl Serialize for Condition {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        match self {
            Condition::Ok(step) => {
                map.serialize_entry("type", "ok")?;
                map.serialize_entry("step", step)?;
            }
            Condition::Error(step) => {
                map.serialize_entry("type", "error")?;
                map.serialize_entry("step", step)?;
            }
            Condition::Not(cond) => {
                map.serialize_entry("type", "not")?;
                map.serialize_entry("cond", cond)?;
            }
            Condition::And(conds) => {
                map.serialize_entry("type", "and")?;
                map.serialize_entry("conds", conds)?;
            }
            Condition::Or(conds) => {
                map.serialize_entry("type", "or")?;
                map.serialize_entry("conds", conds)?;
            }
            Condition::IsAutocommit => map.serialize_entry("type", "is_autocommit")?,
        }
        map.end()
    }
}

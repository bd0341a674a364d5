//! The console's own queries, of the system views and of a database's schema.

use crate::error::Error;
use orion_api::client::{Client, SqlOptions};
use orion_api::hrana::{ReadPolicy, Statement};
use orion_api::{DatabaseName, Value};
use serde::de::DeserializeOwned;

/// The condition for the rows of `database_catalog` that the console lists.
pub(crate) const NOT_DROPPED: &str = "state NOT IN ('dropped', 'purged')";

/// Runs queries whose rows are deserialized by column name.
pub(crate) struct Catalog {
    client: Client,
    options: SqlOptions,
}

impl Catalog {
    /// For the client's database.
    pub(crate) fn of_database(client: &Client) -> Catalog {
        Catalog {
            client: client.clone(),
            options: SqlOptions::default(),
        }
    }

    /// For the system views. The reads are local, so that they also work without a leader.
    pub(crate) fn of_views(client: &Client) -> Catalog {
        Catalog {
            client: client.clone(),
            options: SqlOptions {
                read_policy: Some(ReadPolicy::Local),
                ..SqlOptions::default()
            },
        }
    }

    /// The name of a system view in this catalog's database.
    pub(crate) fn view(&self, name: &str) -> String {
        let schema = DatabaseName::of_views();
        match self.client.database() == Some(schema.as_str()) {
            true => name.to_owned(),
            false => format!("{schema}.{name}"),
        }
    }

    pub(crate) async fn rows<T: DeserializeOwned>(&self, sql: &str, args: &[&str]) -> Result<Vec<T>, Error> {
        let args = args.iter().map(|arg| Value::Text((*arg).to_owned())).collect();
        let result = self
            .client
            .execute(Statement::new(sql).with_args(args), &self.options)
            .await?;
        let deserialize = |row: Vec<Value>| {
            let names = result
                .cols
                .iter()
                .map(|column| column.name.clone().unwrap_or_default());
            serde_json::from_value(names.zip(row.into_iter().map(json)).collect()).map_err(Error::internal)
        };
        result.rows.into_iter().map(deserialize).collect()
    }
}

fn json(value: Value) -> serde_json::Value {
    match value {
        Value::Null => serde_json::Value::Null,
        Value::Integer(number) => number.into(),
        Value::Real(number) => number.into(),
        Value::Text(text) => text.into(),
        Value::Blob(bytes) => String::from_utf8_lossy(&bytes).into(),
    }
}

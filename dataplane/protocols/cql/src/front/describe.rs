//! `DESCRIBE`, whose rows cqlsh prints.

use super::client::{Client, Keyspace};
use super::system::PARTITIONER;
use crate::error::invalid;
use crate::syntax::quoted;
use crate::table::Table;
use crate::types::Type;
use crate::wire::{Metadata, Put};
use orion_graph::Result;

const COLUMNS: [&str; 4] = ["keyspace_name", "type", "name", "create_statement"];

fn result(columns: &[&str], rows: &[[String; 4]]) -> Vec<u8> {
    let mut values = Vec::new();
    rows.iter()
        .flat_map(|row| &row[..columns.len()])
        .for_each(|text| values.bytes(Some(text.as_bytes())));
    let columns = columns
        .iter()
        .map(|name| ((*name).to_owned(), Type::Text))
        .collect();
    Metadata {
        keyspace: "system".to_owned(),
        table: "describe".to_owned(),
        columns,
    }
    .rows(rows.len(), &values, None)
}

/// The table's row, and those of its indexes.
fn table_rows(keyspace: &str, table: &Table) -> Vec<[String; 4]> {
    let names = [("table", &table.name)]
        .into_iter()
        .chain(table.indexes.iter().map(|index| ("index", &index.name)));
    names
        .zip(table.statements(keyspace))
        .map(|((kind, name), statement)| [quoted(keyspace), kind.to_owned(), quoted(name), statement])
        .collect()
}

fn keyspace_rows((name, tables): &Keyspace) -> Vec<[String; 4]> {
    let statement = format!(
        "CREATE KEYSPACE {} WITH replication = {{'class': 'SimpleStrategy', 'replication_factor': '1'}};",
        quoted(name)
    );
    let own = [quoted(name), "keyspace".to_owned(), quoted(name), statement];
    [own]
        .into_iter()
        .chain(tables.iter().flat_map(|table| table_rows(name, table)))
        .collect()
}

/// Returns the body of the result. Without `what`, the name is that of a keyspace or a table.
pub(super) async fn run(
    client: &Client,
    what: &str,
    keyspace: Option<&str>,
    name: Option<&str>,
) -> Result<Vec<u8>> {
    let keyspaces = match (what, keyspace, name) {
        ("CLUSTER", ..) => {
            let row = [
                "Orion",
                PARTITIONER.rsplit('.').next().unwrap_or_default(),
                "SimpleSnitch",
                "",
            ]
            .map(String::from);
            return Ok(result(&["cluster", "partitioner", "snitch"], &[row]));
        }
        ("KEYSPACES" | "SCHEMA", ..) | ("TABLES", None, _) => client.keyspaces().await,
        ("", _, Some(name)) if let Ok(Some(found)) = client.keyspace(name).await => {
            return Ok(result(&COLUMNS, &keyspace_rows(&found)));
        }
        (_, Some(keyspace), _) => Vec::from_iter(client.keyspace(keyspace).await?),
        _ => Vec::new(),
    };
    let rows = match (name, keyspaces.first()) {
        (Some(name), Some((keyspace, tables))) => tables
            .iter()
            .filter(|table| table.name == name)
            .flat_map(|table| table_rows(keyspace, table))
            .collect(),
        _ => Vec::from_iter(keyspaces.iter().flat_map(keyspace_rows)),
    };
    let only = |kind: &str| Vec::from_iter(rows.iter().filter(|row| row[1] == kind).cloned());
    Ok(match what {
        "KEYSPACES" => result(&COLUMNS[..3], &only("keyspace")),
        "TABLES" => result(&COLUMNS[..3], &only("table")),
        _ if rows.is_empty() && what != "SCHEMA" => {
            return invalid("the keyspace or the table was not found, or no keyspace is in use");
        }
        _ => result(&COLUMNS, &rows),
    })
}

//! The system tables that drivers read. They tell of one node, so a driver stays with the address that it was
//! given.

use super::client::{Client, Keyspace};
use crate::error::invalid;
use crate::job::Job;
use crate::row::{Life, Row};
use crate::statements::{Binder, Query};
use crate::syntax::{Definition, Select, Statement, parse};
use crate::table::{Role, Table};
use crate::types::from_json;
use orion_graph::Result;
use serde_json::{Value, json};

pub(super) const CQL_VERSION: &str = "3.4.7";
pub(super) const PARTITIONER: &str = "org.apache.cassandra.dht.Murmur3Partitioner";

/// The release of Cassandra that Orion says it is, because drivers choose their queries by it.
const RELEASE: &str = "5.0.0";

/// All nodes give this as their id, and as the version of their schema.
const ID: &str = "6f72696f-6e00-4000-8000-000000000001";

const PEER: &str = "data_center text, host_id uuid, preferred_ip inet, rack text, release_version text, schema_version uuid, tokens set<text>";
const COLUMNS: &str = "keyspace_name text, table_name text, column_name text, clustering_order text, column_name_bytes blob, kind text, \
    position int, type text, PRIMARY KEY (keyspace_name, table_name, column_name)";

fn columns_of(keyspace: &str, table: &str) -> Option<String> {
    let empty = |key: &str| format!("keyspace_name text, {key} text, PRIMARY KEY (keyspace_name, {key})");
    Some(match (keyspace, table) {
        ("system", "local") => "key text PRIMARY KEY, bootstrapped text, broadcast_address inet, cluster_name text, cql_version text, \
            data_center text, host_id uuid, listen_address inet, native_protocol_version text, partitioner text, rack text, \
            release_version text, rpc_address inet, schema_version uuid, tokens set<text>"
            .to_owned(),
        ("system", "peers") => format!("peer inet PRIMARY KEY, rpc_address inet, {PEER}"),
        ("system", "peers_v2") => format!("peer inet, peer_port int, native_address inet, native_port int, preferred_port int, {PEER}, PRIMARY KEY (peer, peer_port)"),
        ("system_schema", "keyspaces") => "keyspace_name text PRIMARY KEY, durable_writes boolean, replication frozen<map<text, text>>".to_owned(),
        ("system_schema", "tables") => "keyspace_name text, table_name text, bloom_filter_fp_chance double, caching frozen<map<text, text>>, \
            comment text, compaction frozen<map<text, text>>, compression frozen<map<text, text>>, default_time_to_live int, \
            extensions frozen<map<text, blob>>, flags frozen<set<text>>, gc_grace_seconds int, id uuid, PRIMARY KEY (keyspace_name, table_name)"
            .to_owned(),
        ("system_schema" | "system_virtual_schema", "columns") => COLUMNS.to_owned(),
        ("system_schema", "indexes") => "keyspace_name text, table_name text, index_name text, kind text, options frozen<map<text, text>>, \
            PRIMARY KEY (keyspace_name, table_name, index_name)"
            .to_owned(),
        ("system_schema", "types") => format!("field_names frozen<list<text>>, field_types frozen<list<text>>, {}", empty("type_name")),
        ("system_schema", "functions") => format!(
            "argument_types frozen<list<text>>, argument_names frozen<list<text>>, body text, called_on_null_input boolean, language text, return_type text, {}",
            empty("function_name")
        ),
        ("system_schema", "aggregates") => format!(
            "argument_types frozen<list<text>>, final_func text, initcond text, return_type text, state_func text, state_type text, {}",
            empty("aggregate_name")
        ),
        ("system_schema", "views") => format!("base_table_id uuid, base_table_name text, include_all_columns boolean, where_clause text, {}", empty("view_name")),
        ("system_schema", "triggers" | "dropped_columns") | ("system_virtual_schema", "tables") => empty("table_name"),
        ("system_virtual_schema", "keyspaces") => "keyspace_name text PRIMARY KEY".to_owned(),
        _ => return None,
    })
}

pub(super) fn is_keyspace(name: &str) -> bool {
    ["system", "system_schema", "system_virtual_schema"].contains(&name)
}

/// The rows of a table of `system_schema` for one keyspace, without its name.
fn schema_rows(name: &str, (keyspace, tables): &Keyspace) -> Vec<Value> {
    let of_table = |table: &Table| {
        match name {
        "tables" => vec![json!({
            "caching": {}, "comment": table.comment, "compaction": {"class": "SizeTieredCompactionStrategy"}, "compression": {"enabled": "false"},
            "bloom_filter_fp_chance": 0.01, "default_time_to_live": table.default_ttl, "extensions": {}, "gc_grace_seconds": 0,
            "flags": if table.has_counters() { json!(["compound", "counter"]) } else { json!(["compound"]) },
            "id": uuid::Builder::from_custom_bytes(std::array::from_fn(|index| blake3::hash(format!("{keyspace}.{}", table.name).as_bytes()).as_bytes()[index])).into_uuid(),
        })],
        "columns" => Vec::from_iter(table.columns.iter().enumerate().map(|(position, column)| {
            let (order, position) = match column.role {
                Role::PartitionKey => ("none", position as i64),
                Role::Clustering => (if column.is_descending { "desc" } else { "asc" }, (position - table.partition_keys()) as i64),
                Role::Static | Role::Regular => ("none", -1),
            };
            let bytes = format!("0x{}", data_encoding::HEXLOWER.encode(column.name.as_bytes()));
            json!({"column_name": column.name, "clustering_order": order, "column_name_bytes": bytes, "kind": column.role, "position": position, "type": column.type_name()})
        })),
        "indexes" => Vec::from_iter(table.indexes.iter().map(|index| match index.is_attached {
            true => json!({"index_name": index.name, "kind": "CUSTOM", "options": {"target": index.target_name(), "class_name": "sai"}}),
            false => json!({"index_name": index.name, "kind": "COMPOSITES", "options": {"target": index.target_name()}}),
        })),
        _ => Vec::new(),
    }
    };
    if name == "keyspaces" {
        return vec![
            json!({"durable_writes": true, "replication": {"class": "org.apache.cassandra.locator.SimpleStrategy", "replication_factor": "1"}}),
        ];
    }
    let named = |table: &Table| {
        Vec::from_iter(
            of_table(table)
                .into_iter()
                .map(|row| with(row, "table_name", &table.name)),
        )
    };
    tables.iter().flat_map(named).collect()
}

fn with(mut row: Value, key: &str, text: &str) -> Value {
    row[key] = text.into();
    row
}

fn row(table: &Table, json: &Value) -> Result<Row> {
    let values = table
        .columns
        .iter()
        .map(|column| from_json(&column.type_, &json[&column.name].to_string()))
        .collect::<Result<Vec<_>>>()?;
    let mut row = Row::new(
        table,
        &Vec::from_iter(
            values[..table.keys()]
                .iter()
                .map(|value| value.clone().unwrap_or_default()),
        ),
    )?;
    row.columns = table
        .columns
        .iter()
        .zip(values)
        .map(|(column, value)| value.map_or_else(Vec::new, |value| column.cells(value, Life::default(), 0)))
        .collect();
    Ok(Row {
        marker: Some(Life::default()),
        ..row
    })
}

/// Returns the body of the result, or the metadata if the job only prepares.
pub(super) async fn select(client: &Client, keyspace: &str, select: &Select, job: &Job) -> Result<Vec<u8>> {
    let Some(columns) = columns_of(keyspace, &select.table) else {
        return invalid(format!("table {} does not exist", select.table));
    };
    let Statement::Define(_, Definition::CreateTable(table), _) =
        parse(&format!("CREATE TABLE \"{}\" ({columns})", select.table))?.statement
    else {
        return invalid("the system table has no definition");
    };
    if job.is_prepared {
        return Query::prepare(select, keyspace, &table);
    }
    let query = Query::new(
        select,
        &table,
        &mut Binder::new(&job.parts[0].0, &job.parts[0].1, jiff::Timestamp::now())?,
    )?;
    let mut rows = Vec::new();
    match (keyspace, select.table.as_str()) {
        ("system", "local") => rows.push(json!({
            "key": "local", "bootstrapped": "COMPLETED", "cluster_name": "Orion", "cql_version": CQL_VERSION, "data_center": "datacenter1",
            "host_id": ID, "native_protocol_version": "4", "partitioner": PARTITIONER, "rack": "rack1", "release_version": RELEASE,
            "rpc_address": "0.0.0.0", "schema_version": ID, "tokens": ["0"],
        })),
        ("system_schema", name @ ("keyspaces" | "tables" | "columns" | "indexes")) => {
            let keyspaces = match query.only_partition() {
                Some(only) => Vec::from_iter(client.keyspace(&String::from_utf8_lossy(&only)).await.ok().flatten()),
                None => client.keyspaces().await,
            };
            for keyspace in &keyspaces {
                rows.extend(schema_rows(name, keyspace).into_iter().map(|row| with(row, "keyspace_name", &keyspace.0)));
            }
        }
        _ => {}
    }
    let mut rows = rows
        .iter()
        .map(|json| row(&table, json))
        .collect::<Result<Vec<_>>>()?;
    rows.sort_by(|a, b| a.key.cmp(&b.key));
    query.run(keyspace, &mut rows, &job.page)
}

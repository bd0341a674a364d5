//! `kubectl orion status`: tables of the state that the operator has reported.

use super::cluster::{Cluster, DATABASES, GROUPS, MOVES};
use crate::cli::output::Rows;
use serde_json::{Value, json};
use std::io::Write;

/// Options of `kubectl orion status`.
#[derive(Debug, clap::Args)]
pub(super) struct Options {
    /// Show the objects of all namespaces.
    #[arg(long, short = 'A')]
    all_namespaces: bool,
}

/// A header, and the JSON pointer to the column's value.
type Column = (&'static str, &'static str);

const NAMESPACE: Column = ("NAMESPACE", "/metadata/namespace");
const PHASE: Column = ("PHASE", "/status/phase");
const WHY: Column = ("WHY", "/status/message");

/// The columns for each kind.
const TABLES: [(&str, &[Column]); 4] = [
    (
        "ReplicationGroup",
        &[
            ("GROUP", "/metadata/name"),
            PHASE,
            ("READY", "/status/ready"),
            ("LEADER", "/status/leader/pod"),
            ("DATABASES", "/status/databases/total"),
            WHY,
        ],
    ),
    (
        "Member",
        &[
            ("MEMBER", "/status/pod"),
            ("GROUP", "/metadata/name"),
            ("ROLE", "/status/role"),
            ("STATE", "/status/state"),
            ("LAG", "/status/lag"),
            ("ZONE", "/status/zone"),
            ("VERSION", "/status/version"),
        ],
    ),
    (
        "Database",
        &[
            ("DATABASE", "/metadata/name"),
            PHASE,
            ("GROUP", "/status/group/name"),
            ("SIZE", "/status/size"),
            WHY,
        ],
    ),
    (
        "PlacementMove",
        &[
            ("MOVE", "/metadata/name"),
            PHASE,
            ("DATABASE", "/status/database"),
            ("FROM", "/status/source/name"),
            ("TO", "/spec/target/name"),
            WHY,
        ],
    ),
];

pub(super) fn run(cluster: &Cluster, options: &Options, out: &mut impl Write) -> anyhow::Result<()> {
    let flag = options.all_namespaces.then_some("--all-namespaces");
    let mut objects = cluster.list(&[GROUPS, DATABASES, MOVES].join(","), flag.as_slice())?;
    objects.extend(Vec::from_iter(objects.iter().flat_map(members)));
    let namespace = options.all_namespaces.then_some(NAMESPACE);
    let tables = TABLES
        .iter()
        .filter_map(|(kind, columns)| table(&objects, kind, &[namespace.as_slice(), columns].concat()));
    match tables.reduce(Rows::then) {
        Some(tables) => tables.print(out)?,
        None if options.all_namespaces => eprintln!("The cluster has no groups or databases."),
        None => eprintln!("The namespace has no groups or databases. Use -A to look in all namespaces."),
    }
    Ok(())
}

/// The members of a group, in the form of objects with the group's metadata.
fn members(group: &Value) -> impl Iterator<Item = Value> {
    let members = group["status"]["members"].as_array().into_iter().flatten();
    members.map(|member| json!({"kind": "Member", "metadata": group["metadata"], "status": member}))
}

/// Returns `None` if there is no object of this kind.
fn table(objects: &[Value], kind: &str, columns: &[Column]) -> Option<Rows> {
    let mut of_kind = objects.iter().filter(|object| object["kind"] == kind).peekable();
    of_kind.peek()?;
    let mut rows = Rows::new(&Vec::from_iter(columns.iter().map(|(header, _)| *header)));
    for object in of_kind {
        let cells = columns.iter().map(|(_, pointer)| match object.pointer(pointer) {
            Some(Value::String(text)) => text.clone(),
            Some(other) => other.to_string(),
            None => "-".to_owned(),
        });
        rows.add(cells.collect());
    }
    Some(rows)
}

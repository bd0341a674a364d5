//! Formats the objects of the admin API as tables, for `orion db` and the shell.

use crate::cli::output::{Rows, quantity, size};
use orion_api::GroupName;
use orion_api::admin::{Database, Group, Metrics, NodeList, ProblemKind};

/// A line for each database.
pub(in crate::cli) fn databases(all: &[Database]) -> Rows {
    let has_labels = all.iter().any(|it| !it.controls.labels.is_empty());
    let mut rows = Rows::new(
        &["NAME", "STATE", "GROUP", "VERSION", "SIZE", "ID", "LABELS"][..6 + usize::from(has_labels)],
    );
    for database in all {
        let labels = Vec::from_iter(
            database
                .controls
                .labels
                .iter()
                .map(|(key, value)| format!("{key}={value}")),
        );
        let mut cells = vec![
            database.name.to_string(),
            match &database.controls.block {
                Some(block) => format!("{},{}", database.state.as_str(), block.label()),
                None => database.state.as_str().to_owned(),
            },
            database.group.to_string(),
            format!("{}.{}", database.epoch, database.version),
            size(database.size_bytes),
            database.id.to_string(),
        ];
        cells.extend(has_labels.then(|| labels.join(",")));
        rows.add(cells);
    }
    rows
}

/// A line for each field of a single object.
pub(super) fn fields(object: &impl serde::Serialize) -> Rows {
    let mut rows = Rows::new(&["FIELD", "VALUE"]);
    flatten(
        String::new(),
        &serde_json::to_value(object).unwrap_or_default(),
        &mut rows,
    );
    rows
}

/// A line for each group.
pub(in crate::cli) fn groups(all: &[Group]) -> Rows {
    let mut rows = Rows::new(&[
        "GROUP",
        "STATE",
        "TERM",
        "LEADER",
        "MEMBERS",
        "APPLIED",
        "COMMITTED",
        "DATABASES",
        "ENCRYPTED",
    ]);
    for group in all {
        rows.add(vec![
            group.name.to_string(),
            state(group),
            group.term.to_string(),
            group
                .leader
                .map_or_else(|| "-".into(), |leader| leader.to_string()),
            group.members.len().to_string(),
            group.applied_index.to_string(),
            group.committed_index.to_string(),
            group.databases.to_string(),
            match group.encrypted {
                true => format!("yes, root key {}", group.root_keys.join(" or ")),
                false => "-".to_owned(),
            },
        ]);
    }
    rows
}

fn state(group: &Group) -> String {
    match group.ended {
        true => "ended".to_owned(),
        false if group.replaced_by.is_some() => "replaced".to_owned(),
        false if group.troubles.iter().any(|it| it.kind == ProblemKind::TakenOver) => "taken over".to_owned(),
        false if group.drain.is_some() => format!("{:?},draining", group.state).to_lowercase(),
        false => format!("{:?}", group.state).to_lowercase(),
    }
}

/// A line for each group, with the indexes of the member that was asked.
pub(super) fn runtime(all: &[Group]) -> Rows {
    let mut rows = Rows::new(&[
        "GROUP",
        "STATE",
        "PURGED",
        "SNAPSHOT",
        "APPLIED",
        "COMMITTED",
        "LAST",
        "PROBLEMS",
    ]);
    for group in all {
        let troubles = Vec::from_iter(group.troubles.iter().map(|trouble| trouble.message.as_str()));
        rows.add(vec![
            group.name.to_string(),
            state(group),
            group.purged_index.to_string(),
            group.snapshot_index.to_string(),
            group.applied_index.to_string(),
            group.committed_index.to_string(),
            group.last_log_index.to_string(),
            match troubles.is_empty() {
                true => "-".to_owned(),
                false => troubles.join("; "),
            },
        ]);
    }
    rows
}

/// Where a database lives.
#[derive(serde::Serialize)]
pub(super) struct Placement {
    pub(super) database: Database,
    pub(super) group: Group,
}

/// The database's line, and one for each member that has it.
pub(super) fn placement(placement: &Placement) -> Rows {
    databases(std::slice::from_ref(&placement.database)).then(members(&placement.group))
}

/// A line for each member.
pub(super) fn members(group: &Group) -> Rows {
    let mut rows = Rows::new(&[
        "NODE",
        "ROLE",
        "VOTES",
        "LEADS",
        "REACHABLE",
        "LAG",
        "FORMAT",
        "ADDRESS",
    ]);
    let yes = |flag: bool| if flag { "yes" } else { "-" }.to_owned();
    for member in &group.members {
        let role = serde_json::to_value(member.role).unwrap_or_default();
        rows.add(vec![
            member.node.to_string(),
            role.as_str().unwrap_or_default().to_owned(),
            yes(member.votes),
            yes(group.leader == Some(member.node)),
            // Only the leader knows.
            member
                .reachable
                .map_or("?", |answers| if answers { "yes" } else { "NO" })
                .to_owned(),
            member.matched_index.map_or_else(
                || "-".into(),
                |matched| group.last_log_index.0.saturating_sub(matched.0).to_string(),
            ),
            member.format_level.to_string(),
            member.address.clone().unwrap_or_else(|| "-".into()),
        ]);
    }
    rows
}

/// A line for each node.
pub(in crate::cli) fn nodes(list: &NodeList) -> Rows {
    let mut rows = Rows::new(&["NODE", "VERSION", "URL", "GROUPS"]);
    for node in &list.nodes {
        let groups: Vec<&str> = node.groups.iter().map(GroupName::as_str).collect();
        rows.add(vec![
            node.id.to_string(),
            node.version.clone(),
            node.url.clone(),
            groups.join(","),
        ]);
    }
    rows
}

/// A line for each number, named as in JSON.
pub(in crate::cli) fn metrics(metrics: &Metrics) -> Rows {
    let mut rows = Rows::new(&["METRIC", "VALUE"]);
    let tree = serde_json::to_value(metrics).unwrap_or_default();
    flatten(String::new(), &tree, &mut rows);
    rows
}

fn flatten(path: String, value: &serde_json::Value, rows: &mut Rows) {
    let below = |key: &str| {
        if path.is_empty() {
            key.to_owned()
        } else {
            format!("{path}.{key}")
        }
    };
    match value {
        serde_json::Value::Object(fields) => {
            for (key, value) in fields {
                flatten(below(key), value, rows);
            }
        }
        serde_json::Value::Array(items) => {
            for (index, value) in items.iter().enumerate() {
                flatten(below(&index.to_string()), value, rows);
            }
        }
        serde_json::Value::String(text) => rows.add(vec![path, text.clone()]),
        other if let Some(number) = other.as_u64() => {
            rows.add(<[String; 2]>::from(quantity(&path, number)).into())
        }
        other => rows.add(vec![path, other.to_string()]),
    }
}

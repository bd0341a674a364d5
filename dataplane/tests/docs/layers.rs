//! The dependencies between the crates are those that DESIGN.md allows, and its diagram has every crate.

use serde_json::Value;
use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

/// The folders, and the other folders whose crates they may use.
const LAYERS: [(&str, &[&str]); 9] = [
    ("api", &[]),
    ("kernel", &["api", "kernel"]),
    ("session", &["api", "kernel", "session"]),
    ("sql", &["api", "kernel", "session", "sql"]),
    ("graph", &["api", "kernel", "session", "graph"]),
    ("services", &["api", "kernel", "session", "services"]),
    ("fleet", &["api", "kernel", "session", "services", "fleet"]),
    (
        "protocols",
        &["api", "kernel", "session", "services", "sql", "graph"],
    ),
    ("tools", &["api", "kernel"]),
];

struct Crate {
    /// Its path below `dataplane/`, which is empty for the server.
    path: String,
    /// What it needs outside of tests, and whether a feature must ask for that.
    uses: Vec<(String, bool)>,
}

impl Crate {
    fn layer(&self) -> &str {
        self.path.split('/').next().unwrap_or_default()
    }
}

fn crates() -> BTreeMap<String, Crate> {
    let dataplane = Path::new(env!("CARGO_MANIFEST_DIR"));
    let arguments = ["metadata", "--offline", "--no-deps", "--format-version=1"];
    let output = Command::new(env!("CARGO"))
        .args(arguments)
        .current_dir(dataplane)
        .output();
    let metadata: Value = serde_json::from_slice(&output.expect("cargo runs").stdout).expect("JSON");
    let text = |value: &Value| value.as_str().expect("a text").to_owned();
    let read = |package: &Value| {
        let manifest = text(&package["manifest_path"]);
        let path = Path::new(&manifest).parent()?.strip_prefix(dataplane).ok()?;
        let all = package["dependencies"]
            .as_array()?
            .iter()
            .filter(|it| it["kind"].is_null());
        let uses = all
            .map(|it| (text(&it["name"]), it["optional"] == true))
            .collect();
        let path = path.to_str()?.to_owned();
        Some((text(&package["name"]), Crate { path, uses }))
    };
    let mut all = BTreeMap::from_iter(
        metadata["packages"]
            .as_array()
            .expect("a list")
            .iter()
            .filter_map(read),
    );
    assert!(all.contains_key("orion-testkit"), "the workspace was read");
    all.retain(|_, member| member.layer() != "tests");
    all
}

#[test]
fn dependencies_point_towards_the_kernel() {
    let (all, layers) = (crates(), BTreeMap::from(LAYERS));
    for (name, user) in all.iter().filter(|(name, _)| *name != "orion") {
        for (used, _) in &user.uses {
            let is_allowed = match all.get(used) {
                Some(used) => layers[user.layer()].contains(&used.layer()),
                None if ["axum", "hyper", "tonic"].contains(&used.as_str()) => {
                    // The nodes speak gRPC to each other.
                    ["api", "session", "protocols"].contains(&user.layer()) || name == "orion-raft"
                }
                None => true,
            };
            assert!(is_allowed, "{name} must not use {used}");
        }
    }
}

#[test]
fn the_small_build_has_no_wing() {
    let (all, mut pending, mut built) = (crates(), vec!["orion".to_owned()], Vec::new());
    while let Some(name) = pending.pop() {
        if let Some(it) = all.get(&name).filter(|it| !built.contains(&&it.path)) {
            built.push(&it.path);
            let needed = it.uses.iter().filter(|(_, is_optional)| !is_optional);
            pending.extend(needed.map(|(name, _)| name.clone()));
        }
    }
    built.retain(|path| {
        ["sql", "graph", "services", "protocols", "tools"]
            .iter()
            .any(|it| path.starts_with(it))
    });
    built.sort();
    assert_eq!(built, ["protocols/http", "services/migrate"]);
}

#[test]
fn the_diagram_of_the_design_omits_no_crate() {
    let diagram = include_str!("../../DESIGN.md")
        .split("```")
        .nth(1)
        .expect("a diagram");
    for it in crates().values() {
        let (layer, name) = it.path.split_once('/').unwrap_or((&it.path, ""));
        let row = diagram
            .split("\n\n")
            .find(|row| row.trim_start().starts_with(layer));
        let mut words = row
            .expect(layer)
            .split(|c: char| !c.is_alphanumeric() && c != '-');
        assert!(
            name.is_empty() || words.any(|word| word == name),
            "{} is missing",
            it.path
        );
    }
}

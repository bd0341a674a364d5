//! `orion apply`, `get`, `describe` and `delete`: the `kubectl` workflow for a server without Kubernetes.

use super::output::{Format, Rows, warn};
use super::remote::Remote;
use anyhow::{Context, anyhow, bail};
use k8s_openapi::jiff::Timestamp;
use orion_api::DatabaseName;
use orion_api::admin::{AppliedObject, DatabaseState, Outcome};
use orion_api::client::Client;
use orion_crds::admission::{Admission, Kind};
use serde::Deserialize;
use serde_json::Value;
use std::collections::HashSet;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tokio::runtime::Runtime;

/// How long `delete` waits until an object is gone.
const GONE_WITHIN: Duration = Duration::from_secs(60);

/// How often `delete` checks whether the object is gone.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The kind whose objects describe databases.
const DATABASE: &str = "Database";

/// The extensions of the files that are read from a directory.
const ENDINGS: [&str; 3] = ["yaml", "yml", "json"];

/// Options that select the server and authenticate to it.
#[derive(Debug, clap::Args)]
struct Server {
    /// The URL of the server [env: ORION_URL, LIBSQL_URL] [default: http://127.0.0.1:8091].
    #[arg(long)]
    url: Option<String>,
    #[command(flatten)]
    remote: Remote,
}

/// Options of `orion apply`.
#[derive(Debug, clap::Args)]
pub(super) struct Apply {
    /// A YAML or JSON file of manifests, a directory of such files, or `-` for standard input. May be
    /// repeated.
    #[arg(long = "filename", short, required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    #[command(flatten)]
    server: Server,
}

/// Options of `orion get`.
#[derive(Debug, clap::Args)]
pub(super) struct Get {
    /// The kind of resource: `databases` (`db`), `replicationgroups` (`rg`), `placementmoves` (`pm`),
    /// `migrationrollouts` (`mr`) or `configmaps` (`cm`).
    kind: String,
    /// The name of one resource. By default all resources of the kind are listed.
    name: Option<String>,
    #[command(flatten)]
    server: Server,
    /// The output format.
    #[arg(long, short, value_enum, default_value_t)]
    output: Format,
}

/// Options of `orion describe`.
#[derive(Debug, clap::Args)]
pub(super) struct Describe {
    /// The kind of resource: `database` (`db`), `replicationgroup` (`rg`), `placementmove` (`pm`) or
    /// `configmap` (`cm`).
    kind: String,
    /// The name of the resource.
    name: String,
    #[command(flatten)]
    server: Server,
}

/// Options of `orion delete`.
#[derive(Debug, clap::Args)]
pub(super) struct Delete {
    /// The kind of resource: `database` (`db`), `replicationgroup` (`rg`), `placementmove` (`pm`) or
    /// `configmap` (`cm`).
    #[arg(required_unless_present = "files", requires = "names")]
    kind: Option<String>,
    /// The names of the resources to delete.
    names: Vec<String>,
    /// Delete the resources that a file or directory of manifests describes, or `-` for standard input. May
    /// be repeated.
    #[arg(long = "filename", short, value_name = "FILE", conflicts_with = "kind")]
    files: Vec<PathBuf>,
    /// Return at once, without waiting until the resources are gone.
    #[arg(long)]
    no_wait: bool,
    #[command(flatten)]
    server: Server,
}

/// A manifest, and where it was read.
struct Manifest {
    object: Value,
    origin: String,
}

/// `orion apply`.
pub(super) fn apply(options: &Apply, out: &mut impl Write) -> anyhow::Result<()> {
    let kinds = Admission::new()?;
    let manifests = manifests(&options.files)?;
    let (runtime, client) = options.server.connect()?;
    runtime.block_on(each(manifests, async |manifest| {
        let (kind, name) = named(&kinds, &manifest)?;
        let AppliedObject { outcome, .. } = client.apply_object(&kind.plural, name, &manifest.object).await?;
        let outcome = match outcome {
            Outcome::Created => "created",
            Outcome::Configured => "configured",
            Outcome::Unchanged => "unchanged",
        };
        writeln!(out, "{} {outcome}", title(kind, name))?;
        Ok(())
    }))
}

/// `orion get`.
pub(super) fn get(options: &Get, out: &mut impl Write) -> anyhow::Result<()> {
    let kinds = Admission::new()?;
    let kind = kind(&kinds, &options.kind)?;
    let (runtime, client) = options.server.connect()?;
    let table = |items: &[Value]| {
        let columns = std::iter::once("NAME".to_owned());
        let columns: Vec<String> = columns
            .chain(kind.columns.iter().map(|(name, _)| name.to_uppercase()))
            .collect();
        let columns: Vec<&str> = columns.iter().map(String::as_str).collect();
        let mut rows = Rows::new(&columns);
        for item in items {
            let cells = kind.columns.iter().map(|(_, path)| cell(item, path));
            rows.add(
                std::iter::once(text(&item["metadata"]["name"]))
                    .chain(cells)
                    .collect(),
            );
        }
        rows
    };
    runtime.block_on(async {
        match &options.name {
            Some(name) => {
                let object = client.get_object(&kind.plural, name).await?;
                options
                    .output
                    .print(&object, |object| table(std::slice::from_ref(object)), out)
            }
            None => {
                let items = client.list_objects(&kind.plural).await?.items;
                // The same shape as `kubectl` prints, which `apply` accepts.
                let list = serde_json::json!({"apiVersion": "v1", "kind": "List", "items": items});
                options.output.print(&list, |_| table(&items), out)?;
                if kind.name == DATABASE && options.output == Format::Table {
                    warn_of_unlisted(&client, &items).await;
                }
                Ok(())
            }
        }
    })
}

/// Says how many databases the table of `objects` leaves out. The table is right without this, so a failure
/// to count them is ignored.
async fn warn_of_unlisted(client: &Client, objects: &[Value]) {
    let listed = HashSet::<_>::from_iter(objects.iter().map(database_name));
    let all = client.all_databases(false).await.unwrap_or_default();
    let unlisted = all.iter().filter(|it| !listed.contains(it.name.as_str())).count();
    if unlisted > 0 {
        warn(&format!(
            "this table shows only manifests, and {unlisted} of the server's {} databases have none\n\
             help: `orion db list` lists all databases",
            all.len()
        ));
    }
}

/// The name of the database that a Database object describes.
fn database_name(object: &Value) -> &str {
    let names = [
        &object["status"]["databaseName"],
        &object["spec"]["name"],
        &object["metadata"]["name"],
    ];
    names.into_iter().find_map(Value::as_str).unwrap_or_default()
}

/// `orion describe`.
pub(super) fn describe(options: &Describe, out: &mut impl Write) -> anyhow::Result<()> {
    let kinds = Admission::new()?;
    let kind = kind(&kinds, &options.kind)?;
    let (runtime, client) = options.server.connect()?;
    let object = runtime.block_on(client.get_object(&kind.plural, &options.name))?;
    let (metadata, status) = (&object["metadata"], &object["status"]);
    let mut lines = vec![
        ("Name", text(&metadata["name"])),
        ("Kind", text(&object["kind"])),
        ("Created", text(&metadata["creationTimestamp"])),
        ("Generation", text(&metadata["generation"])),
        ("Phase", text(&status["phase"])),
        ("Why", text(&status["message"])),
    ];
    if metadata["deletionTimestamp"].is_string() {
        lines.insert(3, ("Deleted", text(&metadata["deletionTimestamp"])));
    }
    for (what, value) in lines.into_iter().filter(|(_, value)| !value.is_empty()) {
        writeln!(out, "{:<12}{value}", format!("{what}:"))?;
    }
    for part in ["labels", "annotations"] {
        if metadata[part].is_object() {
            section(out, part, &metadata[part])?;
        }
    }
    for field in kind.content_fields() {
        section(out, field, &object[field])?;
    }
    if status.is_null() {
        return Ok(());
    }
    let mut status = status.clone();
    let conditions = status
        .as_object_mut()
        .and_then(|status| status.remove("conditions"));
    section(out, "status", &status)?;
    let mut rows = Rows::new(&["CONDITION", "STATUS", "REASON", "SINCE", "MESSAGE"]);
    for condition in conditions.iter().filter_map(Value::as_array).flatten() {
        let fields = ["type", "status", "reason", "lastTransitionTime", "message"];
        rows.add(fields.map(|field| text(&condition[field])).into());
    }
    rows.print(out)?;
    Ok(())
}

/// `orion delete`.
pub(super) fn delete(options: &Delete, out: &mut impl Write) -> anyhow::Result<()> {
    let kinds = Admission::new()?;
    let targets: Vec<Manifest> = match &options.kind {
        Some(of) => {
            let kind = kind(&kinds, of)?;
            let manifest = |name: &String| Manifest {
                object: serde_json::json!({"kind": kind.name, "metadata": {"name": name}}),
                origin: title(kind, name),
            };
            options.names.iter().map(manifest).collect()
        }
        // Reverse order, so that an object is deleted before the objects that it refers to.
        None => manifests(&options.files)?.into_iter().rev().collect(),
    };
    let (runtime, client) = options.server.connect()?;
    runtime.block_on(each(targets, async |manifest| {
        let (kind, name) = named(&kinds, &manifest)?;
        if options.kind.is_none() {
            // A manifest for another API or namespace describes a different object of the same name.
            orion_control::check_is_for_here(&manifest.object, kind).map_err(anyhow::Error::msg)?;
        }
        let object = client.delete_object(&kind.plural, name).await?;
        if !options.no_wait {
            wait_until_gone(&client, kind, name).await?;
        }
        let is_pending = options.no_wait && object["metadata"]["deletionTimestamp"].is_string();
        let outcome = match kind.name.as_str() {
            DATABASE if is_pending && object["spec"]["deletionPolicy"] == "Delete" => {
                "marked for deletion".to_owned()
            }
            DATABASE => outcome_for_database(&client, database_name(&object)).await,
            "ReplicationGroup" => "manifest deleted; the group itself is kept".to_owned(),
            _ => "deleted".to_owned(),
        };
        writeln!(out, "{} {outcome}", title(kind, name))?;
        Ok(())
    }))
}

/// What became of a database whose object was deleted. The policy alone does not say: Delete spares a
/// database that belongs to another object.
async fn outcome_for_database(client: &Client, name: &str) -> String {
    let Ok(name) = name.parse::<DatabaseName>() else {
        return "deleted".to_owned();
    };
    match client.get_database(&name).await {
        Ok(database) if database.state != DatabaseState::Dropped => format!(
            "manifest deleted; the database and its data are kept, and `orion db drop {name}` drops them"
        ),
        Err(error) if error.kind() != orion_api::Kind::NotFound => {
            format!("manifest deleted; whether the database is kept is unknown: {error}")
        }
        _ => "deleted".to_owned(),
    }
}

async fn wait_until_gone(client: &Client, kind: &Kind, name: &str) -> anyhow::Result<()> {
    let end = Instant::now() + GONE_WITHIN;
    loop {
        let left = match client.get_object(&kind.plural, name).await {
            Err(error) if error.kind() == orion_api::Kind::NotFound => return Ok(()),
            left => left?,
        };
        if Instant::now() >= end {
            bail!(
                "{} is marked for deletion, but still exists after {} s: {}",
                title(kind, name),
                GONE_WITHIN.as_secs(),
                text(&left["status"]["message"])
            );
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Calls `act` for each manifest. A failure does not stop the others, and all failures are reported.
async fn each(
    manifests: Vec<Manifest>,
    mut act: impl AsyncFnMut(Manifest) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let (mut failed, many) = (Vec::new(), manifests.len());
    for manifest in manifests {
        let origin = manifest.origin.clone();
        if let Err(error) = act(manifest).await {
            failed.push(error.context(origin));
        }
    }
    match failed.len() {
        0 => Ok(()),
        1 => Err(failed.remove(0)),
        some => {
            let all: Vec<String> = failed.iter().map(|error| format!("{error:#}")).collect();
            Err(anyhow!("{some} of {many} failed:\n  {}", all.join("\n  ")))
        }
    }
}

/// All manifests of files and folders. Each kind comes after the kinds that it refers to.
fn manifests(files: &[PathBuf]) -> anyhow::Result<Vec<Manifest>> {
    let mut all = Vec::new();
    for file in files {
        if file == Path::new("-") {
            let mut bytes = Vec::new();
            std::io::stdin()
                .read_to_end(&mut bytes)
                .context("standard input")?;
            let text = orion_api::text::decode(&bytes).context("standard input")?;
            all.extend(documents(&text, "standard input")?);
            continue;
        }
        for file in below(file)? {
            let text = orion_api::text::read(&file).with_context(|| file.display().to_string())?;
            all.extend(documents(&text, &file.display().to_string())?);
        }
    }
    if all.is_empty() {
        bail!("the input contains no manifests");
    }
    all.sort_by_key(|manifest| match manifest.object["kind"].as_str() {
        Some("ReplicationGroup" | "ConfigMap") => 0,
        Some("PlacementMove" | "MigrationRollout") => 2,
        _ => 1,
    });
    Ok(all)
}

/// The path itself if it is a file, or else the manifest files of the directory, sorted by name.
fn below(path: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let context = || path.display().to_string();
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let mut files = Vec::new();
    for entry in std::fs::read_dir(path).with_context(context)? {
        let file = entry.with_context(context)?.path();
        let ending = file.extension().and_then(|ending| ending.to_str());
        if ending.is_some_and(|ending| ENDINGS.contains(&ending)) {
            files.push(file);
        }
    }
    files.sort();
    Ok(files)
}

/// Parses the YAML documents of a text. A document that is a list yields its items.
fn documents(text: &str, origin: &str) -> anyhow::Result<Vec<Manifest>> {
    let documents: Vec<Option<Value>> =
        serde_saphyr::from_multiple(text).with_context(|| format!("{origin} is not valid YAML or JSON"))?;
    let mut all = Vec::new();
    for (number, document) in documents.into_iter().flatten().enumerate() {
        let is_list = document["kind"]
            .as_str()
            .is_some_and(|kind| kind.ends_with("List"));
        let objects = match document.get("items").filter(|_| is_list) {
            Some(items) => Vec::deserialize(items).with_context(|| format!("{origin}: items"))?,
            None => vec![document],
        };
        for object in objects {
            let name = object["metadata"]["name"].as_str();
            let origin = match name {
                Some(name) => format!("{origin}: {} {name:?}", self::text(&object["kind"])),
                None => format!("{origin}: document {}", number + 1),
            };
            all.push(Manifest { object, origin });
        }
    }
    Ok(all)
}

/// Kind and name of a manifest's object.
fn named<'a>(kinds: &'a Admission, manifest: &'a Manifest) -> anyhow::Result<(&'a Kind, &'a str)> {
    let of = manifest.object["kind"]
        .as_str()
        .context("the manifest has no kind")?;
    let name = manifest.object["metadata"]["name"].as_str();
    Ok((
        kind(kinds, of)?,
        name.context("the manifest has no metadata.name")?,
    ))
}

fn kind<'a>(kinds: &'a Admission, name: &str) -> anyhow::Result<&'a Kind> {
    kinds.kind(name).with_context(|| {
        let names: Vec<&str> = kinds.kinds().iter().map(|kind| kind.name.as_str()).collect();
        format!("unknown kind {name:?}; the kinds are {}", names.join(", "))
    })
}

fn title(kind: &Kind, name: &str) -> String {
    format!("{}/{name}", kind.name.to_lowercase())
}

/// Formats a value for display. Null becomes the empty string.
fn text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

/// Formats the value at a path such as `.status.group.name`. A timestamp is shown as an age.
fn cell(item: &Value, path: &str) -> String {
    let pointer = path.replace('.', "/");
    // Without Kubernetes a member has no pod, so its node id is shown.
    let of_node = || item.pointer(&format!("{}/nodeId", pointer.strip_suffix("/pod")?));
    let value = item.pointer(&pointer).or_else(of_node).unwrap_or(&Value::Null);
    match path.ends_with("Timestamp") {
        true => text(value).parse().map_or_else(
            |_| text(value),
            |then: Timestamp| age(Timestamp::now().duration_since(then).as_secs()),
        ),
        false => text(value),
    }
}

/// As `kubectl` shows it: `42s`, `7m`, `3h`, `12d`.
fn age(seconds: i64) -> String {
    match seconds {
        ..120 => format!("{}s", seconds.max(0)),
        120..7200 => format!("{}m", seconds / 60),
        7200..172_800 => format!("{}h", seconds / 3600),
        _ => format!("{}d", seconds / 86_400),
    }
}

fn section(out: &mut impl Write, name: &str, value: &Value) -> anyhow::Result<()> {
    if value.is_null() {
        return Ok(());
    }
    let yaml = serde_saphyr::to_string(value)?;
    writeln!(out, "{name}:")?;
    for line in yaml.lines().filter(|line| !line.is_empty() && *line != "---") {
        writeln!(out, "  {line}")?;
    }
    Ok(())
}

impl Server {
    fn connect(&self) -> anyhow::Result<(Runtime, Client)> {
        self.remote.connect(self.url.as_deref())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_without_a_pod_is_shown_by_its_id() {
        let shown = |leader| cell(&serde_json::json!({"leader": leader}), ".leader.pod");
        assert_eq!(shown(serde_json::json!({"pod": "a-0", "nodeId": "07"})), "a-0");
        assert_eq!(shown(serde_json::json!({"nodeId": "07"})), "07");
    }

    #[test]
    fn documents_and_lists_become_objects() {
        let text = "kind: Database\nmetadata: {name: a}\n---\n\n---\nkind: List\nitems:\n- {kind: Database, metadata: {name: b}}\n- {kind: X}\n";
        let found = documents(text, "f").expect("it is YAML");
        let origins: Vec<&str> = found.iter().map(|manifest| manifest.origin.as_str()).collect();
        assert_eq!(
            origins,
            ["f: Database \"a\"", "f: Database \"b\"", "f: document 2"]
        );
        assert!(documents("a: [", "f").is_err());
        assert_eq!(
            documents("{\"kind\": \"Database\"}", "f")
                .expect("JSON is YAML")
                .len(),
            1
        );
    }

    #[test]
    fn ages_have_one_unit() {
        assert_eq!(
            [-1, 119, 120, 7199, 7200, 172_800].map(age),
            ["0s", "119s", "2m", "119m", "2h", "2d"]
        );
    }
}

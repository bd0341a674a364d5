//! `kubectl orion report`: one JSON document with what a bug report needs.
//!
//! INVARIANT: the report reads no Secret, and omits the fields into which users put credentials. Tested by
//! `a_report_has_objects_and_logs_and_no_secret`.

use super::cluster::{Cluster, DATABASES, GROUPS, MOVES};
use serde_json::{Map, Value, json};
use std::io::Write;

const OMITTED: &str = "(omitted)";

/// The kinds of the objects that the operator creates, apart from Secrets and ConfigMaps.
const CHILDREN: &str =
    "pods,statefulsets,services,persistentvolumeclaims,poddisruptionbudgets,networkpolicies";

/// Options of `kubectl orion report`.
#[derive(Debug, clap::Args)]
pub(super) struct Options {
    /// Cover all namespaces.
    #[arg(long, short = 'A')]
    all_namespaces: bool,
    /// How many lines of each log to include. With 0, the report has no logs.
    #[arg(long, default_value_t = 2000, value_name = "LINES")]
    tail: u32,
}

/// Collects the parts. One that the user may not read is named in `missing`.
struct Collector<'a> {
    cluster: &'a Cluster,
    missing: Vec<String>,
}

pub(super) fn run(cluster: &Cluster, options: &Options, out: &mut impl Write) -> anyhow::Result<()> {
    let scope = options.all_namespaces.then_some("--all-namespaces");
    let mut objects = cluster.list(&[GROUPS, DATABASES, MOVES].join(","), scope.as_slice())?;
    let mut collector = Collector {
        cluster,
        missing: Vec::new(),
    };
    objects.extend(collector.list(
        CHILDREN,
        &[scope.as_slice(), &["--selector=orion-db.dev/group"]].concat(),
    ));
    let identity = |object: &Value| object["uid"].as_str().map(str::to_owned);
    let known: std::collections::HashSet<_> = objects
        .iter()
        .filter_map(|object| identity(&object["metadata"]))
        .collect();
    let mut events = collector.list("events", scope.as_slice());
    events.retain(|event| identity(&event["involvedObject"]).is_some_and(|uid| known.contains(&uid)));
    let operator = [
        "--all-namespaces",
        "--selector=app.kubernetes.io/name=orion-operator",
    ];
    objects.extend(collector.list("deployments,pods", &operator));
    let pods = objects
        .iter()
        .filter(|object| object["kind"] == "Pod" && options.tail > 0);
    let logs: Map<String, Value> = pods.flat_map(|pod| collector.logs(pod, options.tail)).collect();
    let mut report = json!({
        "plugin": env!("CARGO_PKG_VERSION"),
        "kubernetes": collector.json(&["version", "--output=json"]),
        "objects": objects,
        "events": events,
        "logs": logs,
        "missing": collector.missing,
    });
    redact(&mut report);
    writeln!(out, "{report:#}")?;
    eprintln!("The report names your namespaces, databases and buckets. Read it before you share it.");
    Ok(())
}

impl Collector<'_> {
    fn json(&mut self, arguments: &[&str]) -> Value {
        let parsed = self
            .cluster
            .output(arguments)
            .and_then(|text| Ok(serde_json::from_str(&text)?));
        parsed.unwrap_or_else(|error| {
            self.missing
                .push(format!("kubectl {}: {error}", arguments.join(" ")));
            Value::Null
        })
    }

    fn list(&mut self, kinds: &str, flags: &[&str]) -> Vec<Value> {
        let list = self.json(&[&["get", kinds, "--output=json"], flags].concat());
        list["items"].as_array().cloned().unwrap_or_default()
    }

    /// The lines of Orion's own container, and those from before its last restart.
    fn logs(&mut self, pod: &Value, lines: u32) -> Vec<(String, Value)> {
        let [namespace, name] =
            ["namespace", "name"].map(|field| pod["metadata"][field].as_str().unwrap_or_default());
        let container = pod["spec"]["containers"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(|container| container["name"].as_str())
            .find(|name| is_own(name));
        let Some(container) = container else {
            return Vec::new();
        };
        let statuses = pod["status"]["containerStatuses"]
            .as_array()
            .into_iter()
            .flatten();
        let has_restarted = statuses
            .filter(|status| status["name"] == container)
            .any(|status| status["restartCount"] != 0);
        let (cluster, tail) = (
            self.cluster.in_namespace(Some(namespace)),
            format!("--tail={lines}"),
        );
        let mut logs = Vec::new();
        for previous in [None]
            .into_iter()
            .chain(has_restarted.then_some(Some("--previous")))
        {
            let title = format!("{namespace}/{name}{}", previous.map_or("", |_| " (previous)"));
            match cluster.output(
                &[
                    &["logs", name, "--container", container, &tail],
                    previous.as_slice(),
                ]
                .concat(),
            ) {
                Ok(text) => logs.push((title, text.lines().collect())),
                Err(error) => self.missing.push(format!("the log of {title}: {error}")),
            }
        }
        logs
    }
}

fn is_own(container: &str) -> bool {
    ["orion", "operator"].contains(&container)
}

fn redact(value: &mut Value) {
    match value {
        Value::String(text) => *text = without_url_paths(text),
        Value::Array(items) => items.iter_mut().for_each(redact),
        Value::Object(fields) => {
            fields.remove("managedFields");
            let is_foreign = fields
                .get("name")
                .and_then(Value::as_str)
                .is_none_or(|name| !is_own(name));
            for (name, field) in fields {
                match name.as_str() {
                    // Of an environment variable, or of a probe's header.
                    "value" => *field = json!(OMITTED),
                    // Of a probe.
                    "path" if field.as_str().is_some_and(|path| path.contains('?')) => {
                        *field = json!(OMITTED)
                    }
                    "command" | "args" if is_foreign => *field = json!(OMITTED),
                    "tokens" if field[0].get("token").is_some() => *field = json!(OMITTED),
                    "annotations" => {
                        let entries = field.as_object_mut().into_iter().flatten();
                        let is_shown =
                            |key: &str| key.starts_with("orion-db.dev/") && key != "orion-db.dev/config-file";
                        entries
                            .filter(|(key, _)| !is_shown(key))
                            .for_each(|(_, text)| *text = json!(OMITTED));
                    }
                    _ => redact(field),
                }
            }
        }
        _ => {}
    }
}

/// Shortens each HTTP URL to its host. A presigned URL and the path of a webhook are credentials.
fn without_url_paths(text: &str) -> String {
    let (mut shown, mut rest) = (String::new(), text);
    while let Some(start) = ["http://", "https://"]
        .iter()
        .filter_map(|scheme| Some(rest.find(scheme)? + scheme.len()))
        .min()
    {
        shown.push_str(&rest[..start]);
        rest = &rest[start..];
        let end = rest
            .find(|letter: char| letter.is_whitespace() || "\"\\".contains(letter))
            .unwrap_or(rest.len());
        let authority = rest[..end].split(['/', '?', '#']).next().unwrap_or_default();
        shown.push_str(authority.rsplit('@').next().unwrap_or_default());
        rest = &rest[end..];
    }
    shown + rest
}

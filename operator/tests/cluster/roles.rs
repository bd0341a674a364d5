//! Tests that the chart's RBAC roles are sufficient and minimal, by running the operator as its
//! ServiceAccount.

use crate::kubelet::{self, Machine, Network};
use crate::nodes::Cluster;
use crate::program::{Ground, Program};
use crate::scale::{are_ready, make_database, make_group};
use crate::stage::until;
use kube::Api;
use kube::api::DeleteParams;
use orion_apiserver::Controllers;
use orion_crds::{Database, ReplicationGroup};
use serde_json::{Value, json};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;

fn root() -> PathBuf {
    PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/.."))
}

fn stdout_of(command: &mut Command) -> Vec<u8> {
    let output = command.stderr(Stdio::inherit()).output().expect("it runs");
    assert!(output.status.success(), "{command:?}");
    output.stdout
}

/// Installs the chart's roles, and its guard of authors, for these namespaces; none: for all.
fn install_roles(ground: &Ground, namespaces: &[&str]) {
    let helm = orion_apiserver::program("helm").expect("Helm");
    let chosen = format!("namespaces={{{}}}", namespaces.join(","));
    let set: &[&str] = if namespaces.is_empty() {
        &[]
    } else {
        &["--set", &chosen]
    };
    let rendered = stdout_of(
        Command::new(helm)
            .args([
                "template",
                "orion",
                "charts/orion",
                "--namespace",
                &ground.namespace,
            ])
            .args(set)
            .args(["--show-only", "templates/rbac.yaml"])
            .args(["--show-only", "templates/serviceaccount.yaml"])
            .args(["--show-only", "templates/crds.yaml"])
            .args(["--show-only", "templates/authorguard.yaml"])
            .current_dir(root()),
    );
    kubectl(ground, &["apply", "-f", "-"], &rendered).expect("the roles are taken");
}

/// The error is what it said.
fn kubectl(ground: &Ground, arguments: &[&str], input: &[u8]) -> Result<(), String> {
    let program = orion_apiserver::program("kubectl").expect("kubectl");
    let mut kubectl = Command::new(program)
        .args(arguments)
        .env("KUBECONFIG", ground.server.kubeconfig())
        .stdin(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("kubectl starts");
    let mut pipe = kubectl.stdin.take().expect("it is piped");
    pipe.write_all(input).expect("it is read");
    drop(pipe);
    let output = kubectl.wait_with_output().expect("it ends");
    match output.status.success() {
        true => Ok(()),
        false => Err(String::from_utf8_lossy(&output.stderr).into_owned()),
    }
}

/// A kubeconfig of the operator's ServiceAccount.
fn as_the_account(ground: &Ground, directory: &Path) -> PathBuf {
    as_account(ground, "orion-operator", directory)
}

fn as_account(ground: &Ground, account: &str, directory: &Path) -> PathBuf {
    let text = std::fs::read_to_string(ground.server.kubeconfig()).expect("a kubeconfig");
    let mut config: Value = serde_json::from_str(&text).expect("JSON");
    let user = &mut config["users"][0]["user"];
    user["as"] = json!(format!("system:serviceaccount:{}:{account}", ground.namespace));
    user["as-groups"] = json!(["system:serviceaccounts", "system:authenticated"]);
    let path = directory.join("kubeconfig");
    std::fs::write(&path, config.to_string()).expect("it is written");
    path
}

fn run_pods(ground: &Ground, namespace: &str, network: &Arc<Network>) {
    tokio::spawn(kubelet::run(Machine {
        pods: Api::namespaced(ground.client.clone(), namespace),
        namespace: namespace.to_owned(),
        cluster: Cluster::default(),
        urls: Arc::default(),
        network: Some(Arc::clone(network)),
        pause: std::time::Duration::from_millis(200),
    }));
}

async fn was_refused_nothing(program: &Program) {
    let refused = program
        .metric("orion_operator_api_requests_total", "code=\"403\"")
        .await;
    assert_eq!(
        refused, 0.0,
        "the role is missing a permission: search the log for 403"
    );
}

/// A life of a group and a database in a namespace.
async fn a_group_comes_and_goes(ground: &Ground, program: &Program, namespace: &str) {
    make_group(ground, namespace).await;
    are_ready(program, "ReplicationGroup", 1).await;
    make_database(ground, namespace, "app".into()).await;
    are_ready(program, "Database", 1).await;
    let databases: Api<Database> = Api::namespaced(ground.client.clone(), namespace);
    databases
        .delete("app", &DeleteParams::default())
        .await
        .expect("it can be deleted");
    let groups: Api<ReplicationGroup> = Api::namespaced(ground.client.clone(), namespace);
    groups
        .delete("main", &DeleteParams::default())
        .await
        .expect("it can be deleted");
    until("the group is gone", || async {
        let found = groups.get_opt("main").await.expect("the server answers");
        if found.is_none() {
            Ok(())
        } else {
            Err(found.and_then(|group| group.status))
        }
    })
    .await;
    was_refused_nothing(program).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_role_of_a_namespace_is_enough_for_it_and_others_are_left_alone() {
    let ground = Ground::with(Controllers::On).await;
    let served = ground
        .server
        .namespace(&ground.client)
        .await
        .expect("a namespace");
    let other = ground
        .server
        .namespace(&ground.client)
        .await
        .expect("a namespace");
    install_roles(&ground, &[&served]);
    let directory = tempfile::tempdir().expect("a directory");
    let kubeconfig = as_the_account(&ground, directory.path());
    let program = ground.program_with("one", &kubeconfig, &["--namespaces", &served]);
    program.is_ready().await;
    run_pods(&ground, &served, &Arc::default());
    make_group(&ground, &other).await;
    a_group_comes_and_goes(&ground, &program, &served).await;
    let groups: Api<ReplicationGroup> = Api::namespaced(ground.client.clone(), &other);
    let status = groups.get("main").await.expect("it is there").status;
    let observed = status.and_then(|status| status.observed_generation);
    assert_eq!(
        observed,
        Some(orion_crds::NOT_OBSERVED),
        "this namespace is not watched"
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_namespace_that_is_gone_keeps_the_operator_from_no_other() {
    let ground = Ground::new().await;
    let gone = ground
        .server
        .namespace(&ground.client)
        .await
        .expect("a namespace");
    install_roles(&ground, &[&gone, &ground.namespace]);
    for line in [
        format!("delete rolebinding --all --namespace {gone}"),
        format!("delete namespace {gone} --wait=false"),
    ] {
        kubectl(&ground, &line.split(' ').collect::<Vec<_>>(), b"").expect("deleted");
    }
    let directory = tempfile::tempdir().expect("a directory");
    let kubeconfig = as_the_account(&ground, directory.path());
    let namespaces = format!("{gone},{}", ground.namespace);
    let program = ground.program_with("one", &kubeconfig, &["--namespaces", &namespaces]);
    program.is_ready().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn the_role_of_the_upgrade_makes_our_kinds_and_no_others() {
    let ground = Ground::without_kinds(Controllers::Off).await;
    install_roles(&ground, &[]);
    let directory = tempfile::tempdir().expect("a directory");
    let kubeconfig = as_account(&ground, "orion-operator-crds", directory.path());
    let may_create = |name: &str| {
        let (kind, own) = (format!("crd/{name}"), kubeconfig.display().to_string());
        kubectl(
            &ground,
            &["--kubeconfig", &own, "auth", "can-i", "-q", "create", &kind],
            b"",
        )
    };
    until("the role counts", || async {
        may_create("databases.orion-db.dev")
    })
    .await;
    may_create("others.example.com").expect_err("not ours");
    let mut apply = Command::new(env!("CARGO_BIN_EXE_orion-operator"));
    stdout_of(apply.args(["crds", "apply"]).env("KUBECONFIG", &kubeconfig));
    // As a newer release leaves them.
    let field = "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/fresh";
    let patch = |change: serde_json::Value| {
        let change = serde_json::json!([change]).to_string();
        let line = [
            "patch",
            "crd",
            "databases.orion-db.dev",
            "--type=json",
            "-p",
            &change,
        ];
        kubectl(&ground, &line, b"")
    };
    patch(serde_json::json!({"op": "add", "path": field, "value": {"type": "string"}})).expect("added");
    stdout_of(&mut apply);
    patch(serde_json::json!({"op": "remove", "path": field})).expect("it is still there");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_role_of_the_cluster_is_enough() {
    let ground = Ground::with(Controllers::On).await;
    let namespace = ground
        .server
        .namespace(&ground.client)
        .await
        .expect("a namespace");
    install_roles(&ground, &[]);
    let directory = tempfile::tempdir().expect("a directory");
    let kubeconfig = as_the_account(&ground, directory.path());
    let program = ground.program_with("one", &kubeconfig, &[]);
    program.is_ready().await;
    run_pods(&ground, &namespace, &Arc::default());
    a_group_comes_and_goes(&ground, &program, &namespace).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_who_may_not_create_pods_cannot_have_the_operator_create_them() {
    let ground = Ground::new().await;
    install_roles(&ground, &[]);
    make_group(&ground, &ground.namespace).await;
    let run = |line: &str, input: &str| {
        let line = format!("{line} --namespace {}", ground.namespace);
        kubectl(&ground, &line.split(' ').collect::<Vec<_>>(), input.as_bytes())
    };
    let allow = |resource: &str| {
        run(
            &format!("create role {resource} --verb=* --resource={resource}"),
            "",
        )?;
        run(
            &format!("create rolebinding {resource} --role={resource} --user=author"),
            "",
        )
    };
    let group = json!({
        "apiVersion": "orion-db.dev/v1alpha1", "kind": "ReplicationGroup", "metadata": {"name": "thief"},
        "spec": {
            "image": "thief:1",
            "memberSets": [{"name": "a", "replicas": 1, "storage": {"size": "1Gi"}}],
            "objectStore": {"url": "s3://bucket", "workloadIdentity": {"serviceAccountName": "orion-operator"}}
        }
    });
    let create = || run("create --as=author --dry-run=server -f -", &group.to_string());
    let change = || {
        run(
            r#"patch rg main --as=author --type=merge -p {"spec":{"image":"thief:1"}}"#,
            "",
        )
    };
    let is_refused = |done: Result<(), String>| match done {
        Err(reported) if reported.contains("needs the right to create pods") => Ok(()),
        other => Err(other),
    };

    allow("replicationgroups").expect("it is allowed");
    until("role and policy hold", || async { is_refused(create()) }).await;
    assert_eq!(is_refused(change()), Ok(()));
    assert_eq!(
        run("annotate rg main --as=author orion-db.dev/restart=1", ""),
        Ok(())
    );

    allow("pods").expect("it is allowed");
    until("the new role holds", || async { create() }).await;
    assert_eq!(change(), Ok(()));

    let with_issuer = |kind: &str| {
        let mut group = group.clone();
        group["spec"]["tls"] = json!({"issuer": "CertManager", "issuerRef": {"name": "all", "kind": kind}});
        run("create --as=author --dry-run=server -f -", &group.to_string())
    };
    assert_eq!(with_issuer("Issuer"), Ok(()));
    let reported = with_issuer("ClusterIssuer").expect_err("not theirs");
    assert!(
        reported.contains("the right to create Certificates"),
        "{reported}"
    );
}

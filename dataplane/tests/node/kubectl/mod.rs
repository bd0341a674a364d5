//! `kubectl orion`, with a script in place of kubectl and a real server behind it.

use crate::authority::{self, Authority};
use crate::running::{Running, config, output_of};
use k8s_openapi::ByteString;
use orion::auth::{Claims, SigningKey};
use orion_api::Code;
use orion_api::admin::CreateDatabase;
use orion_api::client::Client;
use orion_testkit::wait::until;
use rustix::process::{Pid, Signal, getpgid, kill_process};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::process::{Child, Command, Stdio};

const GROUPS: &str = "replicationgroups.orion-db.dev";

struct FakeCluster(tempfile::TempDir);

impl FakeCluster {
    fn new() -> FakeCluster {
        let dir = tempfile::tempdir().expect("a folder");
        symlink(env!("CARGO_BIN_EXE_orion"), dir.path().join("kubectl-orion")).expect("a link");
        let browser = dir.path().join("browser");
        fs::write(&browser, "#!/bin/sh\necho \"$1\" >\"$FAKE_CLUSTER/opened\"\n").expect("written");
        fs::set_permissions(browser, fs::Permissions::from_mode(0o755)).expect("executable");
        FakeCluster(dir)
    }

    fn put(&self, what: &str, object: Value) {
        let path = self.0.path().join(format!("{what}.json"));
        fs::create_dir_all(path.parent().expect("a folder")).expect("created");
        fs::write(path, object.to_string()).expect("written");
    }

    fn put_secret(&self, name: &str, entries: &[(&str, &str)]) {
        let data = BTreeMap::from_iter(
            entries
                .iter()
                .map(|(key, text)| (key, ByteString((*text).into()))),
        );
        self.put(
            &format!("secrets/{name}"),
            json!({"metadata": {"name": name}, "data": data}),
        );
    }

    /// Starts the server behind the Service `main`, with the database `shop.orders`.
    async fn serve(&self, key: &SigningKey, more: &str) -> Running {
        let auth = format!("auth: {{public_keys: ['{}']}}\n{more}", key.public().to_base64());
        let mut config = config(self.0.path(), &auth);
        config.default_database = "shop.orders".parse().ok();
        let running = Running::start(config).await.expect("it starts");
        self.put(
            "service/main",
            json!(url::Url::parse(&running.url()).expect("a URL").port()),
        );
        running
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.0.path().join(file)).unwrap_or_default()
    }

    fn plugin(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(self.0.path().join("kubectl-orion"));
        let path = std::env::var("PATH").expect("a PATH");
        command
            .args(arguments)
            .env(
                "PATH",
                format!("{}/tests/node/kubectl:{path}", env!("CARGO_MANIFEST_DIR")),
            )
            .env("BROWSER", self.0.path().join("browser"))
            .env("FAKE_CLUSTER", self.0.path());
        command
    }

    /// The output, or the error text. The port-forward shares the plugin's standard error, so this only
    /// returns once that has ended too.
    async fn run(&self, arguments: &[&str]) -> Result<String, String> {
        let output = output_of(self.plugin(arguments)).await;
        match output.status.success() {
            true => Ok(String::from_utf8_lossy(&output.stdout).into()),
            false => Err(String::from_utf8_lossy(&output.stderr).into()),
        }
    }

    /// Starts `console`. Returns the process, its link, and the process of the port-forward.
    fn console(&self, arguments: &[&str]) -> (Child, String, Pid) {
        let mut command = self.plugin(&["console"]);
        command
            .args(arguments)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let (mut child, mut link) = (command.spawn().expect("it starts"), String::new());
        BufReader::new(child.stdout.as_mut().expect("a pipe"))
            .read_line(&mut link)
            .expect("a link");
        let forward = self
            .read("forward.pid")
            .trim()
            .parse()
            .ok()
            .and_then(Pid::from_raw);
        (child, link, forward.expect("a port-forward"))
    }
}

#[tokio::test]
async fn status_shows_groups_members_and_databases() {
    let cluster = FakeCluster::new();
    let member = json!({"pod": "main-a-0", "role": "Voter", "state": "Ready"});
    let status = json!({
        "phase": "Ready", "ready": "1/1", "leader": {"pod": "main-a-0"},
        "databases": {"total": 7}, "members": [member]
    });
    let items = json!([
        {"kind": "Database", "metadata": {"name": "new", "namespace": "shop"}},
        {"kind": "ReplicationGroup", "metadata": {"name": "main", "namespace": "data"}, "status": status},
    ]);
    cluster.put(
        &format!("{GROUPS},databases.orion-db.dev,placementmoves.orion-db.dev"),
        json!({"items": items}),
    );
    let printed = cluster.run(&["status", "-A"]).await.expect("it works");
    let lines = printed
        .lines()
        .map(|line| Vec::from_iter(line.split_whitespace()).join(" "));
    let expected = [
        "NAMESPACE GROUP PHASE READY LEADER DATABASES WHY",
        "data main Ready 1/1 main-a-0 7 -",
        "",
        "NAMESPACE MEMBER GROUP ROLE STATE LAG ZONE VERSION",
        "data main-a-0 main Voter Ready - - -",
        "",
        "NAMESPACE DATABASE PHASE GROUP SIZE WHY",
        "shop new - - - -",
    ];
    assert_eq!(Vec::from_iter(lines), expected);
    assert!(cluster.read("calls").contains("--all-namespaces"));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_shell_runs_transactions_with_and_without_tls() {
    for has_tls in [false, true] {
        let (cluster, key, ca) = (
            FakeCluster::new(),
            SigningKey::generate().expect("a key"),
            Authority::new(),
        );
        let (token, pem) = (Claims::default().sign(&key).expect("a token"), ca.pem());
        let mut entries = vec![("database", "shop.orders"), ("token", &token)];
        // The node's own URL does not work from outside its cluster.
        let mut http = format!("http:\n  base_url: https://{}\n", crate::port::free_address());
        if has_tls {
            authority::write(
                cluster.0.path(),
                "node",
                None,
                Some(&ca.certify("orion-peer", 2100)),
            );
            let dir = cluster.0.path().display();
            http += &format!("  tls: {{certificate: {dir}/node-certificate.pem, key: {dir}/node-key.pem}}");
            entries.push(("ca.crt", &pem));
        }
        let running = cluster.serve(&key, &http).await;
        cluster.put_secret("custom", &entries);
        let database = json!({
            "spec": {"groupRef": {"name": "former"}, "connection": {"secretName": "custom"}},
            "status": {"group": {"name": "main", "namespace": "data"}}
        });
        cluster.put("databases.orion-db.dev/orders", database);

        let sql = "CREATE TABLE t (a);\nBEGIN;\nINSERT INTO t VALUES (1);\nROLLBACK;\n\
                   BEGIN;\nINSERT INTO t VALUES (42);\nCOMMIT;\nSELECT sum(a) FROM t;";
        let line = [
            "-n",
            "shop",
            "shell",
            "orders",
            "--context=c",
            "--kubeconfig",
            "k",
            "-m",
            "csv",
            "-e",
            sql,
        ];
        let printed = cluster.run(&line).await.expect("it works");
        assert_eq!(printed.lines().last(), Some("42"));
        let expected = [
            "get databases.orion-db.dev/orders --output=json --namespace shop --context c --kubeconfig k",
            "get secrets/custom --output=json --namespace shop --context c --kubeconfig k",
            "port-forward service/main :8091 --address=127.0.0.1 --namespace data --context c --kubeconfig k",
        ];
        assert_eq!(Vec::from_iter(cluster.read("calls").lines()), expected);
        running.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_console_link_has_an_admin_token_and_the_port_forward_ends_with_the_plugin() {
    let (cluster, key) = (FakeCluster::new(), SigningKey::generate().expect("a key"));
    let running = cluster.serve(&key, "").await;
    cluster.put(GROUPS, json!({"items": [{"metadata": {"name": "main"}}]}));
    cluster.put_secret("main-keys", &[("token.key", &key.to_pem())]);
    let create = async |link: &str| {
        let (url, token) = link
            .trim()
            .split_once("/_orion/console/login#token=")
            .expect(link);
        let client = Client::new(url, Some(token)).expect("a client");
        let request = CreateDatabase::named("new".parse().expect("a name"));
        client
            .create_database(&request)
            .await
            .map(drop)
            .map_err(|error| error.code())
    };

    let (mut plugin, link, forward) = cluster.console(&[]);
    assert_eq!(create(&link).await, Ok(()));
    until("the browser has the link", || cluster.read("opened") == link).await;
    let groups = [forward, Pid::from_child(&plugin)].map(|pid| getpgid(Some(pid)).expect("it runs"));
    assert_ne!(groups[0], groups[1], "Ctrl-C would reach the port-forward");
    plugin.kill().expect("killed");
    let pipes_closed = std::thread::spawn(move || plugin.wait_with_output());
    until("the port-forward ends", || pipes_closed.is_finished()).await;

    let (plugin, link, forward) = cluster.console(&["--read-only", "--no-open"]);
    assert_eq!(create(&link).await, Err(Some(Code::AuthForbidden)));
    kill_process(forward, Signal::TERM).expect("it runs");
    let output = plugin.wait_with_output().expect("it ends");
    assert!(
        String::from_utf8_lossy(&output.stderr).contains("has ended"),
        "{output:?}"
    );
    assert_ne!(cluster.read("opened"), link);
    running.stop().await;
}

#[tokio::test]
async fn errors_name_their_cause() {
    let cluster = FakeCluster::new();
    let group = |name| json!({"metadata": {"name": name}});
    cluster.put(GROUPS, json!({"items": [group("eu"), group("us")]}));
    cluster.put(&format!("{GROUPS}/eu"), group("eu"));
    cluster.put(
        "databases.orion-db.dev/new",
        json!({"status": {"message": "no such group"}}),
    );
    cluster.put(
        "databases.orion-db.dev/down",
        json!({"status": {"group": {"name": "eu"}}}),
    );
    cluster.put_secret("down-db", &[("database", "down")]);
    cluster.put_secret("eu-keys", &[]);
    for (line, cause) in [
        ("shell typo", "databases.orion-db.dev/typo not found"),
        ("shell new", "not in a group yet: no such group"),
        ("shell down", "cannot forward a port to the group eu"),
        ("console", "several groups: eu, us"),
        ("console eu", "eu-keys has no entry token.key"),
    ] {
        let error = cluster
            .run(&Vec::from_iter(line.split(' ')))
            .await
            .expect_err(line);
        assert!(error.contains(cause), "{line}: {error}");
    }
}

#[tokio::test]
async fn a_report_has_objects_and_logs_and_no_secret() {
    let cluster = FakeCluster::new();
    let applied = json!({"kubectl.kubernetes.io/last-applied-configuration": "hidden-1"});
    let group = json!({
        "kind": "ReplicationGroup", "metadata": {"name": "main", "uid": "1", "annotations": applied},
        "spec": {
            "env": [{"name": "PASSWORD", "value": "hidden-2"}],
            "sidecars": [{"name": "proxy", "args": ["--password=hidden-3"]}],
            "config": {"auth": {"tokens": [{"token": "hidden-4"}]}},
            "webhooks": {"urls": ["https://user:hidden-5@hooks.example.com/hidden-6"]}
        }
    });
    cluster.put(
        &format!("{GROUPS},databases.orion-db.dev,placementmoves.orion-db.dev"),
        json!({"items": [group]}),
    );
    let pod = json!({"kind": "Pod", "metadata": {"name": "main-a-0-0", "namespace": "data"}, "spec": {"containers": [{"name": "orion"}]}});
    let children = "pods,statefulsets,services,persistentvolumeclaims,poddisruptionbudgets,networkpolicies";
    cluster.put(children, json!({"items": [pod]}));
    cluster.put(
        "main-a-0-0",
        json!("cannot read https://dumps.example.com/a.sql?signature=hidden-7 in time"),
    );
    let event = |uid: &str, message: &str| json!({"involvedObject": {"uid": uid}, "message": message});
    cluster.put(
        "events",
        json!({"items": [event("1", "a roll has begun"), event("2", "hidden-8")]}),
    );

    let printed = cluster.run(&["report"]).await.expect("it works");
    assert!(!printed.contains("hidden"), "{printed}");
    for shown in [
        "PASSWORD",
        "https://hooks.example.com",
        "https://dumps.example.com in time",
        "a roll has begun",
    ] {
        assert!(printed.contains(shown), "{shown}: {printed}");
    }
    let report: Value = serde_json::from_str(&printed).expect("JSON");
    assert!(
        report["missing"].to_string().contains("deployments,pods"),
        "{report}"
    );
    let calls = cluster.read("calls");
    assert!(
        !calls.contains("secret") && !calls.contains("configmap"),
        "{calls}"
    );
}

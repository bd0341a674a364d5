//! A [`Root`] is one bucket. A [`Site`] is one group of server processes, with its own endpoint of that
//! bucket, so that a test can cut one group off.

use crate::disk::Disk;
use crate::s3::{BUCKET, FaultRates, KEY_ID, S3Server, SECRET};
use orion_api::Value;
use orion_api::admin::{
    CreateDatabase, Database, Group, MOVE_FORMAT, Metrics, OperationStatus, StandbyState, Takeover,
};
use orion_api::client::{Client, Error, SqlOptions};
use orion_api::hrana::Statement;
use orion_core::port::free_address;
use orion_simulator::control::{Machine, Simulation};
use rustix::process::{Pid, Signal, kill_process};
use std::fmt::Debug;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use tempfile::TempDir;
use tokio::net::TcpListener;

/// How long anything that is waited for may take.
const TIMEOUT: Duration = Duration::from_secs(60);

pub fn name<T: std::str::FromStr<Err: Debug>>(text: &str) -> T {
    text.parse().expect("a name")
}

/// Repeats `attempt` until it succeeds.
pub async fn eventually<T, E: Debug>(what: &str, mut attempt: impl AsyncFnMut() -> Result<T, E>) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match attempt().await {
            Ok(value) => return value,
            Err(error) => assert!(Instant::now() < deadline, "it did not happen: {what}: {error:?}"),
        }
        tokio::time::sleep(Duration::from_millis(25)).await;
    }
}

/// Repeats `read` until its result is as `wanted`, and returns that.
pub async fn until<T: Debug>(
    what: &str,
    read: impl AsyncFn() -> Result<T, Error>,
    wanted: impl Fn(&T) -> bool,
) -> T {
    eventually(what, async || match read().await {
        Ok(found) if wanted(&found) => Ok(found),
        other => Err(other),
    })
    .await
}

/// The first value of a statement's result.
pub async fn value(database: &Client, sql: &str, options: &SqlOptions) -> Result<Value, Error> {
    let result = database.execute(Statement::new(sql), options).await?;
    Ok(result.rows.into_iter().flatten().next().unwrap_or(Value::Null))
}

pub struct Root {
    pub store: S3Server,
    /// Whether each server gets a disk that can lose its power.
    has_disks: bool,
    /// The disk of the objects, if the servers use them as a `file://` store.
    pub disk: Option<Disk>,
    /// Whether a takeover adopts databases, however few there are.
    pub adopts: bool,
    dir: TempDir,
}

/// How the servers of a root reach their objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreKind {
    S3,
    Files,
}

async fn listener() -> TcpListener {
    TcpListener::bind("127.0.0.1:0").await.expect("a port")
}

impl Root {
    pub async fn new() -> Root {
        Root::in_folder(tempfile::tempdir().expect("a folder"), None).await
    }

    /// A root whose servers can lose their power, and with them a `file://` store.
    pub async fn on_disks(kind: StoreKind) -> Root {
        let dir = tempfile::tempdir().expect("a folder");
        let disk = (kind == StoreKind::Files).then(|| Disk::create(&dir.path().join("s3")).expect("a disk"));
        Root {
            has_disks: true,
            ..Root::in_folder(dir, disk).await
        }
    }

    async fn in_folder(dir: TempDir, disk: Option<Disk>) -> Root {
        Root {
            store: S3Server::serve(1, listener().await, &dir.path().join("s3")).expect("a store"),
            has_disks: Simulation::current().is_some(),
            disk,
            adopts: false,
            dir,
        }
    }

    /// The file or folder of an object path.
    pub fn object(&self, path: &str) -> PathBuf {
        self.dir.path().join("s3").join(BUCKET).join("root").join(path)
    }

    /// The files below an object path, in order.
    pub fn files(&self, path: &str) -> Vec<PathBuf> {
        Root::files_below(self.object(path))
    }

    /// The objects and the servers' files that contain `marker`.
    ///
    /// Only table blocks are compressed. LZ4 stores the first occurrence of a random text as it is, so this
    /// also finds what a decompression would show.
    pub fn files_with(&self, marker: &str) -> Vec<PathBuf> {
        Root::those_with(marker, Root::files_below(self.dir.path().to_owned()))
    }

    /// The same for the objects alone.
    pub fn objects_with(&self, marker: &str) -> Vec<PathBuf> {
        Root::those_with(marker, self.files(""))
    }

    fn those_with(marker: &str, mut files: Vec<PathBuf>) -> Vec<PathBuf> {
        let has_it = |bytes: Vec<u8>| memchr::memmem::find(&bytes, marker.as_bytes()).is_some();
        // A server may delete a file meanwhile.
        files.retain(|file| std::fs::read(file).is_ok_and(has_it));
        files
    }

    /// Writes the root's key file, with one key for each letter. Returns the configuration that names it.
    pub fn set_root_keys(&self, letters: &str) -> String {
        let line = |letter: char| letter.to_string().repeat(42) + "A=\n";
        let (file, new) = (self.dir.path().join("root.key"), self.dir.path().join("new.key"));
        std::fs::write(&new, String::from_iter(letters.chars().map(line))).expect("written");
        std::fs::rename(new, &file).expect("renamed");
        format!("encryption: {{key_file: '{}'}}\n", file.display())
    }

    fn files_below(folder: PathBuf) -> Vec<PathBuf> {
        let (mut files, mut folders) = (Vec::new(), vec![folder]);
        while let Some(folder) = folders.pop() {
            for entry in std::fs::read_dir(folder).into_iter().flatten().flatten() {
                let list = if entry.path().is_dir() {
                    &mut folders
                } else {
                    &mut files
                };
                list.push(entry.path());
            }
        }
        files.sort();
        files
    }

    pub fn chains(&self) -> orion::owner::Chains {
        let url = url::Url::from_directory_path(self.object("")).expect("an absolute path");
        let store = orion::store::Store::open(&orion::store::Config::new(url)).expect("a store");
        orion::owner::Chains::new(store)
    }

    /// How each owner of a database came to own it, oldest first.
    pub async fn owners(&self, database: orion_api::DatabaseId) -> Vec<orion::owner::Cause> {
        let owners = self.chains().owners_in_root(database).await;
        Vec::from_iter(owners.expect("the chain").iter().map(|owner| owner.cause))
    }

    /// Deletes the whole bucket.
    pub async fn delete_bucket(&self) {
        let bucket = self.dir.path().join("s3").join(BUCKET);
        // A server may write an object meanwhile.
        eventually("the bucket is deleted", async || std::fs::remove_dir_all(&bucket)).await;
    }

    /// Starts a group of one server.
    pub async fn site(&self, group: &str) -> Site {
        self.site_with(group, 1, "", None).await
    }

    /// Starts a group of `nodes` servers with `more` lines of configuration. `token` is an admin token.
    pub async fn site_with(&self, group: &str, nodes: usize, more: &str, token: Option<String>) -> Site {
        self.site_of(group, &vec![more.to_owned(); nodes], token).await
    }

    /// The same with other lines for each server.
    pub async fn site_of(&self, group: &str, settings: &[String], token: Option<String>) -> Site {
        let nodes = settings.len();
        let store = self
            .store
            .another_endpoint(1, listener().await)
            .expect("an endpoint");
        let peers: Vec<String> = (0..nodes).map(|_| free_address().to_string()).collect();
        let objects = match self.disk {
            Some(_) => format!("url: 'file://{}'", self.object("").display()),
            None => format!(
                "url: 's3://{BUCKET}/root', endpoint: '{}', path_style: true, allow_http: true",
                store.endpoint()
            ),
        };
        let filter = std::env::var("ORION_TEST_LOG").unwrap_or("warn,openraft=off".to_owned());
        let node = |(number, peer): (usize, &String)| {
            let (folder, address) = (self.dir.path().join(format!("{group}{number}")), free_address());
            let disk = self.has_disks.then(|| Disk::create(&folder).expect("a disk"));
            let data = disk.as_ref().map_or(folder.clone(), |_| folder.join("data"));
            let cluster = match nodes {
                1 => String::new(),
                _ => format!("cluster: {{listen: '{peer}', peers: {peers:?}}}\n"),
            };
            let text = format!(
                "data_dir: {}\nlisten: {address}\ngroup: {group}\ndefault_database: ''\n\
                 object_store: {{{objects}}}\nlog: {{filter: '{filter}'}}\n{cluster}{}",
                data.display(),
                settings[number]
            );
            let config = folder.with_extension("yaml");
            std::fs::write(&config, text).expect("written");
            Process {
                url: format!("http://{address}"),
                data,
                config,
                child: None,
                adopts: self.adopts,
                disk,
                machine: Simulation::current().map(Simulation::add_machine),
            }
        };
        let mut site = Site {
            group: group.to_owned(),
            nodes: peers.iter().enumerate().map(node).collect(),
            store,
            token,
        };
        site.start().await;
        let is_whole = |it: &Group| {
            let voters = it.members.iter().filter(|member| member.votes).count();
            it.format_level >= MOVE_FORMAT && voters == nodes && !it.changes_voters
        };
        site.until("the group is complete", is_whole).await;
        site
    }
}

pub struct Process {
    pub url: String,
    pub data: PathBuf,
    config: PathBuf,
    child: Option<Child>,
    adopts: bool,
    disk: Option<Disk>,
    /// Its machine in a simulation.
    pub machine: Option<Machine>,
}

impl Process {
    /// `orion <command>` with this server's configuration. `ORION_TEST_SERVER` names another binary.
    pub fn command(&self, command: &str) -> Command {
        let binary = std::env::var_os("ORION_TEST_SERVER");
        let mut orion = Command::new(binary.unwrap_or(env!("CARGO_BIN_EXE_orion").into()));
        orion.arg(command).arg("--config").arg(&self.config);
        orion
            .env("AWS_ACCESS_KEY_ID", KEY_ID)
            .env("AWS_SECRET_ACCESS_KEY", SECRET)
            .env("AWS_REGION", "us-east-1");
        self.machine.inspect(|machine| machine.runs(&mut orion));
        orion
    }

    /// Replaces a part of the configuration file. An empty `old` adds `new` at the top.
    pub fn configure(&self, old: &str, new: &str) {
        let text = std::fs::read_to_string(&self.config).expect("read");
        assert!(text.contains(old), "{text}");
        std::fs::write(&self.config, text.replacen(old, new, 1)).expect("written");
    }

    /// Starts the server. With a failpoint, it kills itself when it first passes that.
    pub fn spawn(&mut self, dies_at: Option<&str>) {
        self.spawn_with(dies_at.map(|point| ("ORION_DIE_AT", format!("{point}:1"))));
    }

    /// Starts the server with an environment variable that injects a fault.
    pub fn spawn_with(&mut self, fault: Option<(&str, String)>) {
        let mut command = self.command("server");
        command.envs(fault);
        command.envs(
            self.adopts
                .then_some(("ORION_RETURN_AT", "takeover::as_if_large")),
        );
        self.child = Some(command.stdout(Stdio::null()).spawn().expect("the server starts"));
    }

    /// In a simulation, every other kill is a power cut.
    pub fn kill(&mut self) {
        self.end();
        if Simulation::current().is_some_and(|simulation| simulation.one_in(2)) {
            self.cut_power();
        }
    }

    /// Kills the server, and loses the writes to its disk that it has not synced.
    pub fn cut_power(&mut self) {
        self.end();
        self.disk.as_ref().expect("the root is on disks").cut_power();
    }

    fn end(&mut self) {
        if let Some(mut child) = self.child.take() {
            // It may have exited already.
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    /// The resident memory in MiB.
    pub fn memory(&self) -> u64 {
        let pid = self.child.as_ref().expect("it runs").id();
        let pages = std::fs::read_to_string(format!("/proc/{pid}/statm")).expect("Linux");
        pages
            .split(' ')
            .nth(1)
            .and_then(|it| it.parse::<u64>().ok())
            .expect("a number")
            / 256
    }

    pub fn signal(&self, signal: Signal) {
        let child = self.child.as_ref().expect("it runs");
        kill_process(Pid::from_child(child), signal).expect("signalled");
    }

    /// Waits until the server has exited by itself.
    pub async fn exited(&mut self) {
        let child = self.child.as_mut().expect("it was started");
        eventually("the server exits", async || {
            child.try_wait().expect("its state").ok_or(())
        })
        .await;
        self.child = None;
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.end();
    }
}

pub struct Site {
    pub group: String,
    pub nodes: Vec<Process>,
    pub store: S3Server,
    token: Option<String>,
}

/// Runs a command to its end. Returns its standard output or, if it fails, its standard error.
pub async fn output(mut command: Command) -> Result<String, String> {
    let run = tokio::task::spawn_blocking(move || command.output().expect("it runs"));
    let output = tokio::time::timeout(TIMEOUT, run)
        .await
        .expect("it ends")
        .expect("no panic");
    let text = |bytes| String::from_utf8(bytes).expect("text");
    match output.status.success() {
        true => Ok(text(output.stdout)),
        false => Err(text(output.stderr)),
    }
}

impl Site {
    /// Starts the servers that do not run, and waits until all are ready.
    pub async fn start(&mut self) {
        for node in self.nodes.iter_mut().filter(|node| node.child.is_none()) {
            node.spawn(None);
        }
        for node in &self.nodes {
            let client = Client::new(&node.url, None).expect("a client");
            eventually("the server is ready", async || client.text("/readyz").await).await;
        }
    }

    pub fn kill(&mut self) {
        self.nodes.iter_mut().for_each(Process::kill);
    }

    /// Kills all servers and deletes their disks.
    pub fn destroy(&mut self) {
        self.kill();
        for node in &self.nodes {
            std::fs::remove_dir_all(&node.data).expect("deleted");
        }
    }

    /// Makes all requests of this group to the object store fail.
    pub fn cut_off(&self) {
        self.store.make(FaultRates {
            lost_request: 1000,
            ..FaultRates::default()
        });
    }

    pub fn reconnect(&self) {
        self.store.make(FaultRates::default());
    }

    /// Restarts the first server, which then kills itself at a failpoint.
    pub async fn restart_to_die_at(&mut self, point: &str) {
        self.nodes[0].kill();
        self.nodes[0].spawn(Some(point));
        self.start().await;
    }

    /// Waits until the object store has every write so far.
    pub async fn materialized(&self) {
        let is_flushed = |it: &Metrics| it.storage.overlay_bytes == 0;
        until(
            "all is materialized",
            async || self.admin().metrics().await,
            is_flushed,
        )
        .await;
    }

    pub async fn database(&self, database: &str) -> Database {
        self.admin()
            .get_database(&name(database))
            .await
            .expect("it exists")
    }

    pub fn url(&self) -> &str {
        &self.nodes[0].url
    }

    pub fn token(&self) -> &str {
        self.token.as_deref().expect("the group requires tokens")
    }

    pub fn admin(&self) -> Client {
        Client::new(self.url(), self.token.as_deref()).expect("a client")
    }

    /// Runs `orion db` against the first server.
    pub async fn db(&self, arguments: &str) -> Result<String, String> {
        self.orion(&format!("db {arguments}")).await
    }

    /// Runs a command of `orion` against the first server.
    pub async fn orion(&self, arguments: &str) -> Result<String, String> {
        let mut words = arguments.split(' ');
        let mut command = Command::new(env!("CARGO_BIN_EXE_orion"));
        command.args(words.next()).args(["--url", self.url()]).args(words);
        command.envs(self.token.as_ref().map(|token| ("ORION_AUTH_TOKEN", token)));
        output(command).await
    }

    /// Runs one statement with the database's default policy.
    pub async fn sql(&self, database: &str, sql: &str) -> Result<Value, Error> {
        value(&self.admin().with_database(database), sql, &SqlOptions::default()).await
    }

    /// Creates a database with a table `t` of `rows` rows.
    pub async fn create(&self, database: &str, rows: u32) {
        let request = CreateDatabase::named(name(database));
        self.admin().create_database(&request).await.expect("created");
        self.sql(database, "CREATE TABLE t (id INTEGER PRIMARY KEY, filler BLOB)")
            .await
            .expect("a table");
        self.insert(database, rows).await;
    }

    pub async fn insert(&self, database: &str, rows: u32) {
        let sql = format!(
            "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT {rows}) \
             INSERT INTO t (filler) SELECT randomblob(300) FROM n"
        );
        self.sql(database, &sql).await.expect("inserted");
    }

    /// Asserts that a database is intact, has this many rows and accepts one more.
    pub async fn owns(&self, database: &str, rows: i64) {
        assert_eq!(
            self.sql(database, "SELECT count(*) FROM t").await.expect("read"),
            Value::Integer(rows)
        );
        let checked = self
            .sql(database, "PRAGMA integrity_check")
            .await
            .expect("checked");
        assert_eq!(checked, Value::Text("ok".into()));
        self.insert(database, 1).await;
    }

    /// Waits until the group's state is as `wanted`.
    pub async fn until(&self, what: &str, wanted: impl Fn(&Group) -> bool) -> Group {
        until(
            what,
            async || self.admin().get_group(&name(&self.group)).await,
            wanted,
        )
        .await
    }

    /// Waits until the archive has every write so far.
    pub async fn archived(&self) {
        tokio::time::sleep(Duration::from_millis(1200)).await;
        let is_complete = |text: &String| text.contains("\norion_archive_loss_window_milliseconds 0\n");
        until(
            "the archive is complete",
            async || self.admin().text("/metrics").await,
            is_complete,
        )
        .await;
    }

    /// Turns automatic failover on, and waits until the `standbys` have everything so far.
    pub async fn fail_over_to(&self, standbys: &[&Site], promote_after_ms: u64) {
        let (group, names) = (
            &self.group,
            Vec::from_iter(standbys.iter().map(|it| it.group.as_str())),
        );
        let set = format!(
            "groups set-failover {group} --standby-targets {} --automatic --promote-after-ms {promote_after_ms}",
            names.join(",")
        );
        self.db(&set).await.expect("set");
        let set_at_ms = orion_core::clock::now_ms();
        for standby in standbys {
            let set = format!("groups set-failover {} --standby-for {group}", standby.group);
            standby.db(&set).await.expect("set");
            let is_current = |it: &Group| {
                let mut sources = it.following.iter();
                sources.any(|it| it.state == StandbyState::Fresh && it.complete_until_ms > Some(set_at_ms))
            };
            standby.until("the standby is fresh", is_current).await;
        }
    }

    /// Waits until this group has completed a takeover.
    pub async fn took_over(&self) -> Takeover {
        let is_done = |it: &Group| {
            it.takeovers
                .iter()
                .any(|it| it.status == OperationStatus::Completed)
        };
        self.until("the standby takes over", is_done)
            .await
            .takeovers
            .remove(0)
    }
}

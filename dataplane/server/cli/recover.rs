//! `orion recover`: restores a group that has lost all of its disks from the object store.
//!
//! By default the command only inspects the log archive and prints a [`Report`]. With `--group-is-lost` it
//! runs a [`Recovery`], which creates a new incarnation of the group. Servers with empty data directories
//! then start that incarnation.
//!
//! The command cannot prove that every old member is gone, because a partitioned machine looks like a dead
//! one. It probes the known addresses, and relies on the user's confirmation for the rest. A surviving member
//! finds out by itself that it was replaced ([`orion_group::archive`]). Writes that it acknowledged in the
//! meantime exist only on the old disks.
//!
//! Every error here is a single line, with the advice after the cause. The operator copies only the last line
//! of a failed recovery pod into the group's status.

use std::io::Write;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use dns_lookup::LookupErrorKind;
use orion_api::client::Client;
use orion_api::{DatabaseName, GroupName, NodeId};
use serde::Serialize;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use uuid::Uuid;

use super::output::{Format, Rows, size};
use crate::config::{Config, Overrides};
use orion_core::clock::now_ms;
use orion_core::entry::FORMAT_LEVEL;
use orion_engine::node::Cluster;
use orion_group::archive;
use orion_group::archive::{End, Recovery, Replayed};
use orion_group::group::Database;
use orion_raft::log::Disk;
use orion_raft::peer::wire::KnownGroup;
use orion_raft::peer::{self, Peers};
use orion_storage::base::Bases;
use orion_storage::overlay::{PageCache, Pages};
use orion_storage::owner::{Chains, GroupHistory, Incarnation, Loss};
use orion_storage::store::Store;
use orion_storage::{base, overlay};

/// The timeout for probing the local server, and the pause between two DNS lookups.
const CONNECT: Duration = Duration::from_secs(1);

/// How long DNS may keep resolving the name of a deleted pod.
const FORGOTTEN: Duration = Duration::from_secs(40);

/// An HTTP/2 client preface with an empty SETTINGS frame (RFC 9113, 3.4 and 6.5).
const HELLO: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";

/// The size of the page cache that is used while the bases are written.
const CACHE_BYTES: u64 = 64 << 20;

/// The timeout for reading one page.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Options of `orion recover`.
#[derive(Debug, clap::Args)]
pub(super) struct Options {
    /// The configuration file of the group's servers. It names the group and the object store.
    #[arg(long, short, env = "ORION_CONFIG")]
    config: Option<PathBuf>,
    /// The data directory. Overrides `data_dir` in the configuration.
    #[arg(long)]
    data_dir: Option<PathBuf>,
    /// The group to recover [default: `group` in the configuration].
    #[arg(long)]
    group: Option<GroupName>,
    /// Perform the recovery. This confirms that every disk of the group is lost or will never be used again.
    /// Without this option nothing is changed.
    #[arg(long)]
    group_is_lost: bool,
    /// Skip the safety checks: recover even if an old member may be alive, the data directory has a log, or
    /// the archive may lack writes that a database's durability covers. Those writes are lost, and so are
    /// writes that only the old members have or that they acknowledge later.
    #[arg(long, requires = "group_is_lost")]
    force: bool,
    /// Give up this database if the object store no longer has its pages. May be repeated. A lost database
    /// that is not named stops the recovery.
    #[arg(long, value_name = "DATABASE", requires = "group_is_lost")]
    drop_lost: Vec<DatabaseName>,
    /// Treat an old member as gone only when its name no longer resolves in DNS. Use this on Kubernetes,
    /// where a name disappears with its pod.
    #[arg(long, requires = "group_is_lost")]
    gone_from_dns: bool,
    /// A UUID of your choice that makes the recovery safe to repeat. A later run with the same UUID changes
    /// nothing if the group has been recovered since the first run, even if the group is serving again.
    #[arg(long, value_name = "UUID", requires = "group_is_lost")]
    operation: Option<Uuid>,
    /// Recover only a group that has archived heartbeats, and has archived nothing for this many seconds. If
    /// there is no such group, or it may be alive, change nothing and succeed.
    #[arg(long, value_name = "SECONDS", requires = "group_is_lost", conflicts_with = "force", value_parser = clap::value_parser!(u64).range(10..))]
    if_silent_for: Option<u64>,
    /// Also read every page of every database and show its checksum, as `orion db checksum` does.
    #[arg(long)]
    checksums: bool,
    /// The output format.
    #[arg(long, short, value_enum, default_value_t)]
    output: Format,
}

/// What the inspection found, or what the recovery restored.
#[derive(Debug, Serialize)]
struct Report {
    group: String,
    /// The incarnation whose archive was read. `None` if an earlier attempt had already finished the
    /// recovery.
    from_incarnation: Option<u64>,
    /// The new incarnation, which servers can now start. `None` if nothing was changed.
    incarnation: Option<u64>,
    /// Every write that was acknowledged before this time is included, in ms since the Unix epoch.
    complete_until_ms: Option<u64>,
    /// The time from `complete_until_ms` until now. Writes that were acknowledged in it may be lost.
    loss_window_ms: Option<u64>,
    /// The log index of the snapshot that the replay started from. `None` if it started from the first entry.
    snapshot_index: Option<u64>,
    /// The index of the last log entry that was replayed.
    last_index: Option<u64>,
    /// Why the replay ended, or the first gap or damage that it has met.
    ends: Option<String>,
    /// The writes that a recovery may lose although their durability covers them, and where they are.
    #[serde(skip_serializing_if = "Option::is_none")]
    may_lose: Option<String>,
    /// The group's standby in another root, which may have later writes than the archive.
    #[serde(skip_serializing_if = "Option::is_none")]
    standby: Option<GroupName>,
    databases: Vec<Recovered>,
    /// The names of the databases whose pages are lost. They are not listed in `databases`.
    lost: Vec<String>,
    /// What a gap or damage in the archive costs each database, with the worst first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    gap_losses: Vec<GapLoss>,
}

/// What a gap costs one database.
#[derive(Debug, Serialize)]
struct GapLoss {
    name: String,
    loss: String,
}

/// The recovered state of one database.
#[derive(Debug, Serialize)]
struct Recovered {
    name: String,
    id: String,
    epoch: u64,
    version: u64,
    size_bytes: u64,
    /// An upper bound for the time of the last recovered commit, in ms since the Unix epoch. `None` if that
    /// commit is older than the newest snapshot.
    committed_before_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    checksum: Option<String>,
}

/// Inspects the archive, recovers the group if `--group-is-lost` is given, and prints the report.
pub(super) fn run(options: Options, out: &mut impl Write) -> anyhow::Result<()> {
    #[cfg(feature = "failpoints")]
    orion_core::failpoints::arm()?;
    let overrides = Overrides {
        data_dir: options.data_dir.clone(),
        listen: None,
    };
    let mut config = Config::load(options.config.as_deref(), overrides)?;
    if let Some(group) = &options.group {
        // A group that was created at run time is in no configuration. A wrong name fails below, because the
        // object store has no such group.
        config.group = group.clone();
    }
    super::server::init_log(&config.log)?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let report = match runtime.block_on(recover(&config, &options)) {
        Err(error) if options.if_silent_for.is_some() && is_left_alone(&error) => {
            return Ok(writeln!(std::io::stderr(), "Nothing was recovered: {error}")?);
        }
        report => report?,
    };
    options.output.print(&report, rows, out)?;
    if report.incarnation.is_none() {
        let mut notes = std::io::stderr();
        writeln!(
            notes,
            "Nothing was changed. If every disk of the group is lost or will never be used again, \
             repeat the command with --group-is-lost to recover."
        )?;
    }
    Ok(())
}

/// Why `--if-silent-for` does not take a group for lost.
#[derive(Debug, thiserror::Error)]
enum NotSilent {
    #[error("the group is running, because its log archive is growing")]
    Alive,
    #[error("the group has archived no heartbeats, so it may be running and idle")]
    NoHeartbeats,
}

fn is_left_alone(error: &anyhow::Error) -> bool {
    error.is::<NotSilent>() || matches!(error.downcast_ref(), Some(archive::Error::NeverBegun(_)))
}

/// Watches the archive of the newest incarnation that has started, and returns that if it stays silent.
///
/// INVARIANT: silence counts only from a group that would break it while it is idle. Tested by
/// `a_conditional_recovery_ends_only_a_group_whose_heartbeats_have_stopped`.
async fn await_silence(recovery: &Recovery, length: Duration) -> anyhow::Result<Incarnation> {
    let watched = recovery.last_begun().await?;
    // A recovery or a takeover has already ended it.
    if recovery.history().await?.incarnation() != watched {
        return Ok(watched);
    }
    anyhow::ensure!(
        !recovery.is_written_within(watched, length).await?,
        NotSilent::Alive
    );
    let profile = recovery.inspect(watched).await?.state.catalog().profile();
    anyhow::ensure!(
        profile.is_some_and(|profile| profile.heartbeats),
        NotSilent::NoHeartbeats
    );
    Ok(watched)
}

async fn recover(config: &Config, options: &Options) -> anyhow::Result<Report> {
    let dir = tempfile::tempdir()?;
    // Check first, because opening a `file://` store would create its directory.
    if let Some(folder) = config.object_store.folder()
        && matches!(folder.try_exists(), Ok(false))
    {
        return Err(archive::Error::NeverBegun(config.group.clone()).into());
    }
    let mut store_config = config.object_store.clone();
    store_config.retry = store_config.retry.with_long_retries();
    let store = Store::open(&store_config)?;
    let keys = orion_storage::keys::Keys::new(store.clone(), config.root_keys.clone());
    // Without the root key, every encrypted database would seem lost.
    keys.check(&config.group).await?;
    let bases = Arc::new(Bases::with_keys(store.clone(), base::Options::default(), keys));
    let handle = tokio::runtime::Handle::current();
    let pages = Pages::new(PageCache::new(CACHE_BYTES), bases, handle, TIMEOUT);
    let mut recovery = Recovery {
        chains: Chains::new(store.clone()),
        store,
        pages: Arc::new(pages),
        group: config.group.clone(),
        dir: dir.path().to_owned(),
        may_drop: options.drop_lost.iter().cloned().collect(),
        lost: None,
    };
    let watched = match options.if_silent_for {
        Some(seconds) => Some(await_silence(&recovery, Duration::from_secs(seconds)).await?),
        None => None,
    };
    // Decide which incarnation is lost before the checks below. While they run, another attempt may finish
    // and the next incarnation may start to serve. That one must not be treated as lost.
    recovery.lost = Some(match options.operation {
        Some(operation) => recovery.record_request(operation).await?,
        None => recovery.last_begun().await?,
    });
    // Another recovery has started the next incarnation during the watch.
    anyhow::ensure!(watched.is_none() || recovery.lost <= watched, NotSilent::Alive);
    let life = recovery.history().await?;
    let newest = match &life {
        // An earlier attempt was interrupted. The data still belongs to the incarnation that it was
        // recovering.
        GroupHistory::BeingRecovered(taking) => taking.incarnation,
        life => life.incarnation(),
    };
    if !options.group_is_lost {
        let replayed = recovery.inspect(newest).await?;
        let mut lost = recovery.lost(&replayed).await?;
        lost.extract_if(.., |lost| recovery.keeps(lost))
            .for_each(|kept| kept.log_as_kept());
        let mut databases = replayed.state.databases();
        databases.retain(|database| lost.iter().all(|lost| lost.database != database.id));
        let mut report = report(&recovery, Some(&replayed), &databases, Some(newest.0), options).await?;
        report.lost = lost.into_iter().map(|lost| lost.name.to_string()).collect();
        return Ok(report);
    }
    let is_done = recovery.lost.is_some_and(|lost| lost < newest);
    if !options.force && !is_done {
        let replayed = recovery.inspect(newest).await?;
        let is_taken = matches!(life, GroupHistory::BeingRecovered(_));
        // Once a recovery has begun, no server starts with a log of the old incarnation. A log in the data
        // directory may also belong to other groups.
        if !is_taken {
            must_have_no_log(config)?;
            // INVARIANT: only --force loses writes that a level covers. Tested by
            // `a_recovery_names_the_standby_which_keeps_what_a_forced_one_loses`.
            if let Some(missing) = replayed.missing_writes() {
                anyhow::bail!(
                    "nothing was recovered: {missing} (--force recovers anyway, and loses those writes)"
                );
            }
        }
        must_be_gone(config, &replayed, newest, options.gone_from_dns).await?;
        anyhow::ensure!(
            is_taken || !recovery.is_written(newest).await?,
            "a member of the group is alive, because its log archive is still growing; nothing was \
             recovered; find that member and stop it first (--force recovers anyway, and loses the \
             writes that the member acknowledges afterwards)"
        );
    }
    let outcome = recovery.run().await?;
    let new = outcome.recovered.incarnation.0;
    let old = outcome.replayed.as_ref().map(|_| new - 1);
    let replayed = outcome.replayed.as_ref();
    let mut report = report(&recovery, replayed, &outcome.databases, old, options).await?;
    report.incarnation = Some(new);
    report.lost = outcome.given_up.iter().map(ToString::to_string).collect();
    Ok(report)
}

/// Fails if the data directory has a log. A log without entries, as a failed start leaves it, does not count.
fn must_have_no_log(config: &Config) -> anyhow::Result<()> {
    anyhow::ensure!(
        Disk::is_unused(&config.data_dir.join("log")),
        "the data directory {} has a log, so nothing was recovered\n\
         help: if the log is current, start the server with this directory instead\n\
         help: if it is outdated (restored from a backup, or from an older incarnation), stop the server, move \
         everything but `objects` out of the directory, and recover again\n\
         help: --force recovers anyway, and loses the writes that only this disk has",
        config.data_dir.display()
    );
    Ok(())
}

/// Fails if the old group shows a sign of life. Probes the client URL of this configuration, the addresses of
/// the old members, and the configured peers.
async fn must_be_gone(
    config: &Config,
    replayed: &Replayed,
    old: Incarnation,
    gone_from_dns: bool,
) -> anyhow::Result<()> {
    let url = config.client_url();
    let asked = Client::new(&url, None)?.of_server();
    let version = tokio::time::timeout(CONNECT, asked.text("/version")).await;
    anyhow::ensure!(
        !matches!(version, Ok(Ok(_))),
        "a server is running at {url}; nothing was recovered; stop it first (--force recovers anyway, \
         and loses the writes that an old member acknowledges afterwards)"
    );
    let mut addresses = replayed.state.addresses();
    let cluster = config.cluster.as_ref();
    addresses.extend(cluster.map(|cluster| cluster.seeds.clone()).unwrap_or_default());
    addresses.extend(cluster.map(|cluster| cluster.advertise.clone()));
    addresses.sort();
    addresses.dedup();
    // A throwaway node identity that is used only for these probes.
    let own = peer::own(NodeId(rand::random::<u64>() | 1), String::new(), FORMAT_LEVEL);
    let threads = peer::Threads::current();
    let caller = cluster.map_or(peer::Caller::new(None), Cluster::caller);
    let timeout = caller.handshake();
    let peers = Peers::new(own, caller, PathBuf::new(), threads)?;
    for address in addresses {
        let Ok(known) = peers.links.greet(&address).await else {
            // A failed handshake does not prove that the member is gone. This process may not trust its
            // certificate, or may be blocked from reaching it.
            let is_there = match gone_from_dns {
                true => still_resolves(&address, resolves).await?,
                false => answers(&address, timeout).await,
            };
            anyhow::ensure!(
                !is_there,
                "an old member may be alive: {address} still exists, but did not identify itself; \
                 nothing was recovered; make sure that it is gone first (--force recovers anyway, and \
                 loses the writes that an old member acknowledges afterwards)"
            );
            continue;
        };
        let is_old = |group: &KnownGroup| {
            group.name == config.group.as_str() && group.incarnation == old.0 && !group.members.is_empty()
        };
        anyhow::ensure!(
            !known.groups.iter().any(is_old),
            "a member of the group answers at {address}; nothing was recovered; stop it first \
             (--force recovers anyway, and loses the writes that an old member acknowledges \
             afterwards)"
        );
    }
    Ok(())
}

/// Whether the address sends any byte in reply to an HTTP/2 preface. A node always does, even if it rejects
/// the connection. A proxy without a backend closes the connection and sends nothing.
async fn answers(address: &str, timeout: Duration) -> bool {
    let asked = async {
        let mut stream = TcpStream::connect(address).await?;
        stream.write_all(HELLO).await?;
        stream.read_u8().await
    };
    matches!(tokio::time::timeout(timeout, asked).await, Ok(Ok(_)))
}

/// Whether the name still resolves after [`FORGOTTEN`]. DNS caches the name of a deleted pod for some
/// seconds.
///
/// INVARIANT: only the response "no such name" proves that a member is gone. A resolver failure proves
/// nothing. Tested by `a_resolver_that_fails_shows_no_member_to_be_gone`.
async fn still_resolves(address: &str, resolves: fn(&str) -> std::io::Result<bool>) -> anyhow::Result<bool> {
    let until = tokio::time::Instant::now() + FORGOTTEN;
    loop {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let host = host.trim_matches(['[', ']']).to_owned();
        let answer = tokio::task::spawn_blocking(move || resolves(&host)).await?;
        if matches!(answer, Ok(false)) || tokio::time::Instant::now() > until {
            return answer.map_err(|error| {
                anyhow::anyhow!(
                    "DNS cannot tell whether the old member {address} is gone: {error}; nothing was \
                     recovered; run the recovery again when DNS works"
                )
            });
        }
        tokio::time::sleep(CONNECT).await;
    }
}

/// The fully qualified name of a host of a Kubernetes Service. A relative name that does not exist is also
/// sent to the upstream resolver, so its lookup would fail in a cluster that has none.
fn name_in_cluster(host: &str, resolv_conf: &str) -> Option<String> {
    let mut search = resolv_conf
        .lines()
        .filter_map(|line| line.strip_prefix("search"))
        .flat_map(str::split_whitespace);
    let domain = search.find_map(|entry| entry.strip_prefix("svc."))?;
    host.ends_with(".svc")
        .then(|| format!("{host}.{}.", domain.trim_end_matches('.')))
}

fn resolves(host: &str) -> std::io::Result<bool> {
    // A missing file means an empty search list.
    let resolv_conf = std::fs::read_to_string("/etc/resolv.conf").unwrap_or_default();
    let absolute = name_in_cluster(host, &resolv_conf);
    match dns_lookup::getaddrinfo(Some(absolute.as_deref().unwrap_or(host)), None, None) {
        Ok(_) => Ok(true),
        Err(error) if matches!(error.kind(), LookupErrorKind::NoName | LookupErrorKind::NoData) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

async fn report(
    recovery: &Recovery,
    replayed: Option<&Replayed>,
    databases: &[Arc<Database>],
    from: Option<u64>,
    options: &Options,
) -> anyhow::Result<Report> {
    let mut recovered = Vec::new();
    for database in databases.iter().filter(|database| database.holds_name()) {
        let snapshot = database.published.load_full();
        let checksum = match options.checksums {
            true => Some(overlay::sum(&recovery.pages, &snapshot).await?),
            false => None,
        };
        recovered.push(Recovered {
            name: database.name.to_string(),
            id: database.id.to_string(),
            epoch: snapshot.epoch.0,
            version: snapshot.version.0,
            size_bytes: snapshot.extent.bytes(),
            committed_before_ms: replayed
                .and_then(|replayed| replayed.committed_ms.get(&database.id).copied())
                .filter(|at_ms| *at_ms > 0),
            checksum: checksum.map(|sum| format!("{:016x}", sum.0)),
        });
    }
    recovered.sort_by(|a, b| a.name.cmp(&b.name));
    let losses = replayed.map_or(&[][..], Replayed::losses);
    let gap_loss = |loss: &Loss| GapLoss {
        name: loss.name.to_string(),
        loss: loss.kind.to_string(),
    };
    let until = replayed.map(|replayed| replayed.complete_until_ms);
    Ok(Report {
        group: recovery.group.to_string(),
        from_incarnation: from,
        incarnation: None,
        complete_until_ms: until,
        loss_window_ms: until.map(|until| now_ms().saturating_sub(until)),
        snapshot_index: replayed.and_then(|replayed| Some(replayed.snapshot.as_ref()?.index)),
        last_index: replayed.and_then(Replayed::last_index),
        ends: replayed.map(ends),
        may_lose: replayed.and_then(Replayed::missing_writes),
        standby: replayed.and_then(|replayed| Some(replayed.state.catalog().remote_standby()?.group)),
        databases: recovered,
        lost: Vec::new(),
        gap_losses: losses.iter().map(gap_loss).collect(),
    })
}

fn ends(replayed: &Replayed) -> String {
    match &replayed.end {
        End::Newest => "this is the newest entry in the archive".into(),
        End::Seal(operation) => format!("the archive was sealed by recovery {operation}"),
        End::Gap { found } => format!(
            "GAP: entries {} to {} are missing from the archive; what is intact after them is recovered",
            replayed.next,
            found - 1
        ),
        End::Damaged(what) => {
            format!("DAMAGED: {what}; what is intact after that object is recovered")
        }
        End::Planned => match replayed.defect() {
            Some(defect) => format!("an earlier attempt at this recovery has fixed its plan when {defect}"),
            None => "an earlier attempt at this recovery ended here, so later entries are left out".into(),
        },
    }
}

fn rows(report: &Report) -> Rows {
    let mut rows = Rows::new(&["group", &report.group]);
    let line = |what: &str, value: String| vec![what.to_owned(), value];
    let number = |value: Option<u64>| value.map_or_else(|| "-".into(), |value| value.to_string());
    rows.add(line("from incarnation", number(report.from_incarnation)));
    rows.add(line("new incarnation", number(report.incarnation)));
    rows.add(line("complete until", number(report.complete_until_ms)));
    rows.add(line("loss window, ms", number(report.loss_window_ms)));
    rows.add(line("snapshot", number(report.snapshot_index)));
    rows.add(line("last index", number(report.last_index)));
    rows.add(line("ends", report.ends.clone().unwrap_or_else(|| "-".into())));
    if let Some(missing) = &report.may_lose {
        rows.add(line("MAY LOSE", missing.clone()));
    } else if let Some(standby) = &report.standby {
        let note =
            format!("group \"{standby}\" in another root may have later writes, or may have taken over");
        rows.add(line("standby", note));
    }
    for GapLoss { name, loss } in &report.gap_losses {
        rows.add(line("LOSS", format!("{name} {loss}")));
    }
    let mut rows = rows.then(Rows::new(&["DATABASE", "VERSION", "SIZE", "CHECKSUM"]));
    for database in &report.databases {
        rows.add(vec![
            database.name.clone(),
            format!("{}.{}", database.epoch, database.version),
            size(database.size_bytes),
            database.checksum.clone().unwrap_or_default(),
        ]);
    }
    for name in &report.lost {
        rows.add(line(
            name,
            "LOST: the object store no longer has its pages".into(),
        ));
    }
    rows
}

#[cfg(test)]
mod tests {
    use super::*;
    use orion_core::certificates;
    use orion_testkit::authority::Authority;
    use rustls::ServerConfig;
    use tokio::net::TcpListener;
    use tokio_rustls::TlsAcceptor;

    #[tokio::test]
    async fn only_a_peer_that_responds_counts_as_alive() {
        let silent = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = silent.local_addr().expect("bound").to_string();
        let passes = tokio::spawn(async move { while silent.accept().await.is_ok() {} });
        assert!(!answers(&address, CONNECT).await, "it closes the connection");
        passes.abort();
        let talks = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = talks.local_addr().expect("bound").to_string();
        let (certificate, key) = Authority::new().identity("orion-peer");
        let config = ServerConfig::builder_with_provider(certificates::provider())
            .with_safe_default_protocol_versions()
            .expect("versions")
            .with_no_client_auth()
            .with_single_cert(vec![certificate], key)
            .expect("a certificate and its key");
        tokio::spawn(async move {
            let (stream, _) = talks.accept().await.expect("a client");
            let accepted = TlsAcceptor::from(Arc::new(config)).accept(stream).await;
            accepted.expect_err("it is not TLS that comes");
        });
        assert!(answers(&address, CONNECT).await);
    }

    #[test]
    fn names_of_pods_are_looked_up_in_the_cluster_only() {
        let conf = "search data.svc.cluster.local svc.cluster.local cluster.local\nnameserver 10.96.0.10\n";
        let name = name_in_cluster("a.peers.data.svc", conf);
        assert_eq!(name.as_deref(), Some("a.peers.data.svc.cluster.local."));
        assert_eq!(name_in_cluster("node1.example.com", conf), None);
        assert_eq!(name_in_cluster("a.peers.data.svc", "search example.com\n"), None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_resolver_that_fails_shows_no_member_to_be_gone() {
        assert!(!still_resolves("pod:1", |_| Ok(false)).await.expect("an answer"));
        assert!(still_resolves("127.0.0.1:1", resolves).await.expect("an answer"));
        let failed = still_resolves("pod:1", |_| Err(std::io::ErrorKind::TimedOut.into())).await;
        assert!(
            failed
                .expect_err("no answer")
                .to_string()
                .contains("DNS cannot tell")
        );
    }
}

//! Startup and shutdown of the operator.
//!
//! [`operate`] waits for the CRDs, fills the caches, acquires the Lease and then reconciles. On shutdown it
//! ends the running reconciles between two actions, and releases the Lease.

use crate::api::{Bucket, counted, measured};
use crate::cache::Scope;
use crate::controller::{Controller, Settings, endpoint_by_address};
use crate::effects::Writes;
use crate::lease::{Election, Gate, Times};
use crate::metrics::{Metrics, State};
use crate::names;
use crate::plan::Lifetimes;
use crate::probes::{Readiness, router};
use crate::schema;
use anyhow::{Context, Result};
use kube::{Api, Client};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use url::Url;

/// How often the installed CRDs are checked until they are compatible.
const KINDS_AGAIN: Duration = Duration::from_secs(2);

/// Most Events in a second; what is too much waits, and is left out in the end.
const EVENTS_PER_SECOND: u32 = 25;

/// What the program is started with.
#[derive(Clone, Debug)]
pub struct Options {
    /// The image of groups that name none.
    pub image: String,
    /// Where the probes are.
    pub listen: SocketAddr,
    /// The namespaces to watch.
    pub scope: Scope,
    /// The Lease; None: it is alone.
    pub election: Option<ElectionOptions>,
    /// Most writes to the API server in a second.
    pub writes_per_second: u32,
    /// URLs below which scripts of databases may lie.
    pub source_urls: Vec<Url>,
    /// The cluster's domain in DNS.
    pub domain: String,
}

/// The cluster's domain, from the `svc.<domain>` entry in the pod's DNS search list (Kubernetes, "DNS for
/// Services and Pods").
pub fn domain_of(resolver: &str) -> Option<&str> {
    let search = resolver.lines().filter_map(|line| line.strip_prefix("search"));
    let mut domains = search.flat_map(str::split_whitespace);
    domains.find_map(|domain| domain.strip_prefix("svc."))
}

/// The Lease, and this replica's identity.
#[derive(Clone, Debug)]
pub struct ElectionOptions {
    /// Namespace of the Lease; None: the client's own.
    pub namespace: Option<String>,
    /// Name of the Lease.
    pub name: String,
    /// The unique identity of this replica.
    pub identity: String,
}

/// Runs until `stop`. An error where it cannot go on, such as when the Lease is lost: then the process must
/// end.
pub async fn operate(client: Client, options: Options, stop: CancellationToken) -> Result<()> {
    let listener = match TcpListener::bind(options.listen).await {
        // The kernel may have no IPv6.
        Err(_) if options.listen.ip() == Ipv6Addr::UNSPECIFIED => {
            TcpListener::bind((Ipv4Addr::UNSPECIFIED, options.listen.port())).await
        }
        bound => bound,
    };
    let listener = listener.with_context(|| format!("cannot listen on {}", options.listen))?;
    let address = listener.local_addr()?;
    tracing::info!(%address, version = env!("CARGO_PKG_VERSION"), "the operator has started");
    let metrics = Arc::new(Metrics::default());
    let (readiness, state) = (Readiness::default(), State::default());
    let mut registry = metrics.registry();
    registry.register_collector(Box::new(state.clone()));
    let routes = router(readiness.clone(), registry);
    let work = work(client, &options, metrics, (readiness, state), &stop);
    // The probes are served until the end, so that a stopping replica still counts as alive.
    tokio::select! {
        worked = work => worked,
        ended = axum::serve(listener, routes).into_future() => Ok(ended?),
    }
}

async fn work(
    client: Client,
    options: &Options,
    metrics: Arc<Metrics>,
    (readiness, state): (Readiness, State),
    stop: &CancellationToken,
) -> Result<()> {
    let counted = counted(&client, Arc::clone(&metrics));
    if !kinds_are_right(&counted, &readiness, stop).await {
        return Ok(());
    }
    let gate = match options.election {
        Some(_) => Gate::closed(),
        None => Gate::always(),
    };
    let bucket = Arc::new(Bucket::new(options.writes_per_second));
    let pace = Arc::new(Bucket::new(EVENTS_PER_SECOND));
    let events = measured(&client, Arc::clone(&metrics), pace, gate.clone());
    let measured = measured(&client, Arc::clone(&metrics), bucket, gate.clone());
    let identity = options
        .election
        .as_ref()
        .map(|election| election.identity.clone());
    let settings = Settings {
        image: options.image.clone(),
        scope: options.scope.clone(),
        endpoint: Arc::new(endpoint_by_address),
        writes: Arc::new(Writes::through(gate.clone())),
        metrics: Arc::clone(&metrics),
        events,
        identity: identity.unwrap_or_else(|| names::MANAGER.to_owned()),
        lifetimes: Lifetimes::default(),
        source_urls: options.source_urls.clone(),
        domain: options.domain.clone(),
    };
    let controller = Controller::start(measured, settings);
    state.shows(controller.caches(), controller.queues());
    readiness.set(Some(
        "the caches have not synced yet; the log names any list request that is refused".into(),
    ));
    tokio::select! {
        () = stop.cancelled() => return Ok(()),
        () = controller.synced() => readiness.set(None),
    }
    let Some(election_options) = &options.election else {
        metrics.leader.set(1);
        controller.work(stop).await;
        return Ok(());
    };
    let namespace = election_options
        .namespace
        .as_deref()
        .unwrap_or(client.default_namespace());
    let election = Election {
        api: Api::namespaced(counted, namespace),
        name: election_options.name.clone(),
        identity: election_options.identity.clone(),
        times: Times::default(),
        gate,
    };
    let Some(mut held) = election.acquire(stop).await else {
        return Ok(());
    };
    metrics.leader.set(1);
    // Renewed until all that is under way has ended.
    tokio::select! {
        lost = held.keep() => return Err(lost.into()),
        () = controller.work(stop) => {}
    }
    metrics.leader.set(0);
    held.release().await;
    Ok(())
}

/// Waits until the installed kinds are those of this release. False: stopped before.
async fn kinds_are_right(client: &Client, readiness: &Readiness, stop: &CancellationToken) -> bool {
    loop {
        match schema::problem(client).await {
            Ok(None) => return true,
            Ok(Some(problem)) => {
                tracing::warn!(trouble = problem, "waiting for the CRDs");
                readiness.set(Some(problem));
            }
            Err(error) => {
                tracing::warn!(%error, "failed to check the installed CRDs");
                readiness.set(Some(format!("API server request failed: {error}")));
            }
        }
        tokio::select! {
            () = stop.cancelled() => return false,
            () = tokio::time::sleep(KINDS_AGAIN) => {}
        }
    }
}

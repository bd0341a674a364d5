//! The control plane of a node: the admin API, its jobs, and the manifests of a server without Kubernetes.
//!
//! - `admin` implements the routes of [`orion_web::admin`] on a node, and `limits` checks their limits.
//! - `jobs` runs the requests that take long: `imports`, and the restores and repairs of `history`.
//! - `rollouts` migrates many databases, and `schemas` knows their schemas. Both run SQL through `executors`.
//! - `expiry` drops databases at the end of their time to live.
//! - `manifests` stores objects in a group's catalog, and reconciles them with the operator's planner.

mod admin;
mod executors;
mod expiry;
mod history;
mod imports;
mod jobs;
mod limits;
mod manifests;
mod rollouts;
mod schemas;

pub use manifests::check_is_for_here;

use admin::NodeAdmin;
use futures::{StreamExt, future};
use manifests::{Manifests, Reconciler, Scripts};
use orion_core::tasks::Tasks;
use orion_engine::node::Node;
use orion_placement::Placement;
use orion_session::Sessions;
use orion_web::admin::Admin;
use prometheus_client::registry::Registry;
use rollouts::Rollouts;
use std::sync::Arc;
use url::Url;

/// What the control plane needs from its server.
pub struct Control {
    /// The node.
    pub node: Arc<Node>,
    /// Runs the statements of migrations, and has the token keys.
    pub sessions: Arc<Sessions>,
    /// Moves databases.
    pub placement: Arc<Placement>,
    /// The URL at which clients reach this node.
    pub url: String,
    /// Whether that URL stays the same when the leader changes. Only such a URL is stored in statuses.
    pub is_url_stable: bool,
    /// The prefixes of the URLs that a Database's source may be read from.
    pub source_urls: Vec<Url>,
}

impl Control {
    /// Starts to reconcile the manifests of each group, and returns the admin API.
    pub fn start(self, tasks: &Tasks, registry: &mut Registry) -> Arc<dyn Admin> {
        let Control {
            node,
            sessions,
            placement,
            url,
            ..
        } = self;
        let manifests = Arc::new(Manifests::new(Arc::clone(&node), Arc::clone(&placement)));
        let metrics = rollouts::Metrics::register(registry);
        let rollouts = Arc::new(Rollouts::new(
            Arc::clone(&node),
            Arc::clone(&sessions),
            Arc::clone(&placement),
            metrics,
        ));
        let admin: Arc<dyn Admin> = Arc::new(NodeAdmin::new(
            Arc::clone(&node),
            url.clone(),
            Arc::clone(&manifests),
            Arc::clone(&sessions),
            Arc::clone(&placement),
            Arc::clone(&rollouts),
        ));
        let driven = Arc::clone(&rollouts);
        tasks.spawn(node.while_leading(move |group| Box::pin(Arc::clone(&driven).lead(group))));
        let (databases, stop) = (Arc::clone(&node.databases), tasks.stop_token());
        let (of_node, by) = (Arc::clone(&node), Arc::clone(&admin));
        tasks.spawn(node.while_leading(move |group| {
            Box::pin(expiry::drop_expired(Arc::clone(&of_node), Arc::clone(&by), group))
        }));
        tasks.spawn(orion_session::usage::keep_collecting(Arc::clone(&node)));
        let reconciler = Arc::new(Reconciler {
            manifests,
            rollouts,
            admin: Arc::clone(&admin),
            placement,
            url: if self.is_url_stable { url } else { String::new() },
            scripts: Scripts::new(node.id(), databases, self.source_urls, tasks.clone()),
            sessions,
        });
        let (owner, stop) = (tasks.clone(), stop.clone());
        tasks.spawn(node.each_hosted().for_each(move |hosted| {
            owner.spawn(Arc::clone(&reconciler).run(hosted, stop.clone()));
            future::ready(())
        }));
        admin
    }
}

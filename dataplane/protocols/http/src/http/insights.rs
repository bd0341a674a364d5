//! `GET /{database}/insights`: what a database's statements cost.
//!
//! Each node records the statements that it runs. Writes run on the leader and reads on any member, so the
//! node that gets the request asks the other members for their profiles, with the client's token.

use super::headers;
use super::path::InPath;
use super::state::Http;
use super::status::HttpError;
use axum::extract::State;
use axum::routing::get;
use axum::{Json, Router};
use futures::future::join_all;
use http::request::Parts;
use orion_api::DatabaseId;
use orion_api::insights::Insights;
use orion_core::contention;
use orion_engine::database::Databases;
use orion_engine::node::Node;
use orion_session::{Call, Members};
use orion_sqlite::sql::Profile;
use std::collections::HashMap;
use std::sync::Arc;

/// LIMIT: only this many of the costliest statements are reported.
const STATEMENTS_MAX: usize = 500;

/// More than [`STATEMENTS_MAX`] profiles take.
const MEMBER_REPLY_BYTES_MAX: usize = 32 << 20;

type Server = State<(Arc<Http<Arc<Databases>>>, Arc<Node>)>;

/// Normalized statements with their cost.
type Profiles = Vec<(String, Profile)>;

/// Returns the routes of query insights. They check the database's tokens themselves.
pub fn router(http: Arc<Http<Arc<Databases>>>, node: Arc<Node>) -> Router {
    Router::new()
        .route("/{database}/insights", get(of_group))
        .route("/{database}/insights/node", get(of_node))
        .with_state((http, node))
}

async fn of_node(
    State((http, node)): Server,
    InPath(path): InPath,
    parts: Parts,
) -> Result<Json<Profiles>, HttpError> {
    let admitted = http.admit(&parts, path.as_deref()).await?;
    Ok(Json(local(&node, admitted.database.id())))
}

async fn of_group(
    State((http, node)): Server,
    InPath(path): InPath,
    parts: Parts,
) -> Result<Json<Insights>, HttpError> {
    let admitted = http.admit(&parts, path.as_deref()).await?;
    let mut others = admitted.database.members();
    others.retain(|member| *member != node.id());
    let call = Call {
        route: &format!("{}/node", parts.uri.path()),
        caller: Some(&headers::caller(&parts, path.as_deref())),
        body: None,
        reply_bytes_max: MEMBER_REPLY_BYTES_MAX,
    };
    let members = Members::of(&node);
    let replies = join_all(others.iter().map(|member| members.ask(*member, &call))).await;
    let mut all = HashMap::<_, _>::from_iter(local(&node, admitted.database.id()));
    let mut unreachable_nodes = Vec::new();
    for (member, reply) in others.iter().zip(replies) {
        let Some(profiles) = reply.and_then(|it| serde_json::from_slice::<Profiles>(&it.ok()?).ok()) else {
            unreachable_nodes.push(member.to_string());
            continue;
        };
        for (text, profile) in profiles {
            all.entry(text).or_default().merge(&profile);
        }
    }
    let statements = costliest(all.into_iter().collect()).into_iter();
    Ok(Json(Insights {
        sample_rate: node
            .options()
            .database
            .insights
            .as_ref()
            .map_or(0.0, |it| it.sample_rate()),
        unreachable_nodes,
        statements: statements.map(|(text, profile)| profile.report(text)).collect(),
    }))
}

fn local(node: &Node, database: DatabaseId) -> Profiles {
    let insights = node.options().database.insights.as_ref();
    // This goes through the statements of all databases.
    contention::block_in_place_if(insights.is_some(), || {
        costliest(insights.map(|it| it.of(database)).unwrap_or_default())
    })
}

fn costliest(mut profiles: Profiles) -> Profiles {
    profiles.sort_by(|(_, a), (_, b)| b.total_ms().total_cmp(&a.total_ms()));
    profiles.truncate(STATEMENTS_MAX);
    profiles
}

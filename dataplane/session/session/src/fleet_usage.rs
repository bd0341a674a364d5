//! Gets the rows of `_orion.database_usage` that the other servers of a fleet have.

use crate::directory::{Asker, Directory};
use crate::{Caller, wire};
use futures::future::try_join_all;
use http::Uri;
use orion_api::hrana::{Outcome, PipelineReply, PipelineRequest, Request, Response, Statement};
use orion_api::json::FromJson;
use orion_api::{DatabaseName, Value};
use orion_engine::views::FleetUsage;
use orion_raft::peer::Redirect;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// LIMIT: the rows of one reply, which keep it below the limit for results.
const PAGE: usize = 10_000;

/// How long a server has for one page.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The servers are asked once, when a statement first reads the view. They check the token themselves.
pub(crate) fn source(directory: &Arc<Directory>, token: Option<&str>) -> FleetUsage {
    let (directory, token) = (Arc::clone(directory), token.map(str::to_owned));
    let (runtime, fetched) = (tokio::runtime::Handle::current(), OnceLock::new());
    FleetUsage(Arc::new(move || {
        let fetch = || runtime.block_on(Box::pin(fetch(&directory, token.as_deref())));
        let rows = fetched.get_or_init(fetch).clone();
        rows.map_err(|why| format!("{why}; the view server_usage has this server's databases"))
    }))
}

async fn fetch(directory: &Directory, token: Option<&str>) -> Result<Vec<Vec<Value>>, String> {
    let caller = &Caller::new(Some(DatabaseName::VIEWS), token);
    let servers = directory.other_servers(Asker::Trusted, Duration::ZERO).await;
    let of_server = |server: Result<Redirect, crate::Error>| async move {
        let to = server.map_err(|error| error.message)?;
        let rows = match read(directory, &to, caller, "server_usage").await {
            // In an earlier release, this view has only the server's own databases.
            Err(why) if why.contains("no such table") => read(directory, &to, caller, "database_usage").await,
            rows => rows,
        };
        rows.map_err(|why| format!("cannot read the usage in group \"{}\": {why}", to.group))
    };
    let servers = servers.map_err(|error| error.message)?;
    Ok(try_join_all(servers.into_iter().map(of_server)).await?.concat())
}

async fn read(
    directory: &Directory,
    to: &Redirect,
    caller: &Caller,
    view: &str,
) -> Result<Vec<Vec<Value>>, String> {
    let sql = format!("SELECT * FROM {view} WHERE database_id > ? ORDER BY 1 LIMIT {PAGE}");
    let mut all: Vec<Vec<Value>> = Vec::new();
    loop {
        let after = all.last().and_then(|row| row.first().cloned());
        let statement = Statement::new(&sql).with_args(vec![after.unwrap_or(Value::Text(String::new()))]);
        let (baton, requests) = (None, vec![Request::Execute(statement), Request::Close]);
        let body = serde_json::to_vec(&PipelineRequest { baton, requests }).unwrap_or_default();
        let request = wire::request(Uri::from_static(wire::PIPELINE), Some(caller), Some(body.into()));
        let exchange = async {
            let reply = directory
                .relays
                .send(to, request)
                .await
                .map_err(|why| why.to_string())?;
            wire::read(reply, usize::MAX).await.map_err(|it| it.error.message)
        };
        let answer = tokio::time::timeout(TIMEOUT, exchange)
            .await
            .map_err(|_| "it does not answer")??;
        let reply = PipelineReply::from_json(&String::from_utf8_lossy(&answer.body));
        let rows = match reply.map_err(|why| why.to_string())?.results.into_iter().next() {
            Some(Outcome::Ok(Response::Execute(result))) => result.rows,
            Some(Outcome::Error(error)) => return Err(error.message),
            _ => return Err("its reply has no rows".to_owned()),
        };
        let is_last = rows.len() < PAGE;
        all.extend(rows);
        if is_last {
            return Ok(all);
        }
    }
}

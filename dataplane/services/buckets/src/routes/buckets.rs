//! The routes that create, describe, change and delete buckets.

use super::request::Request;
use super::settings::Settings;
use super::{Deleted, Reply, invalid};
use crate::job;
use crate::peer::Credentials;
use crate::state::Type;
use crate::store::{Bucket, Consistency, peers};
use http::StatusCode;
use orion_api::Code;
use orion_engine::database::Access;
use orion_session::{Abort, Transaction};
use serde::Serialize;
use std::sync::Arc;

/// LIMIT: the buckets of a database, which are listed in one reply.
const BUCKETS_MAX: usize = 1000;

#[derive(Serialize)]
struct Description {
    name: String,
    #[serde(rename = "type")]
    kind: Type,
    ttl_seconds: Option<u32>,
    consistency: Consistency,
    peers: Vec<PeerStatus>,
}

#[derive(Serialize)]
struct PeerStatus {
    url: String,
    backlog: u64,
    last_error: Option<String>,
}

#[derive(Serialize)]
struct List {
    buckets: Vec<Description>,
}

/// Returns a function that describes a bucket of the request's database.
fn describer(request: &Request) -> impl Fn(&mut Transaction<'_>, &str) -> Result<Description, Abort> + use<> {
    let (secret, id) = (request.database().secret().clone(), request.database().first_id());
    let background = Arc::clone(&request.background);
    move |transaction, name| {
        let (bucket, mut peers) = (Bucket::get(transaction, name)?, Vec::new());
        for (peer, _) in peers::list(transaction, Some(name))? {
            let (backlog, last_error) = peer.status(transaction)?;
            let usable =
                Credentials::open(&secret, id, &peer).and_then(|_| background.allowed.check(&peer.url));
            peers.push(PeerStatus {
                url: peer.url,
                backlog,
                last_error: usable.err().map(|error| error.to_string()).or(last_error),
            });
        }
        Ok(Description {
            name: bucket.name,
            kind: bucket.kind,
            ttl_seconds: bucket.ttl_seconds,
            consistency: bucket.consistency,
            peers,
        })
    }
}

pub(super) async fn list(request: Request) -> Reply {
    let describe = describer(&request);
    let job = job::new("buckets: list", Access::Read, move |transaction| {
        let names = Bucket::names(transaction)?;
        let buckets = names.iter().map(|name| describe(transaction, name));
        Ok(List {
            buckets: buckets.collect::<Result<_, _>>()?,
        })
    });
    request.reply(job).await
}

pub(super) async fn get(request: Request) -> Reply {
    let (describe, name) = (describer(&request), request.bucket.clone());
    let job = job::new("buckets: describe", Access::Read, move |transaction| {
        describe(transaction, &name)
    });
    request.reply(job).await
}

pub(super) async fn create(mut request: Request) -> Reply {
    let (describe, settings) = (describer(&request), Settings::receive(&mut request).await?);
    let kind = settings
        .kind
        .ok_or_else(|| invalid("a bucket needs a type: lww, orswot or pn_counter"))?;
    let job = job::new("buckets: create", Access::Write, move |transaction| {
        let (name, names) = (&settings.name, Bucket::names(transaction)?);
        if names.contains(name) {
            let message = format!("bucket {name:?} already exists; change it with PATCH");
            return Err(Abort::new(Code::ObjectConflict, message));
        }
        if names.len() >= BUCKETS_MAX {
            let message = format!("a database can have at most {BUCKETS_MAX} buckets");
            return Err(Abort::new(Code::InvalidRequest, message));
        }
        settings.save(transaction, Bucket::new(name, kind))?;
        describe(transaction, name)
    });
    let mut response = request.reply(job).await?;
    *response.status_mut() = StatusCode::CREATED;
    Ok(response)
}

pub(super) async fn update(mut request: Request) -> Reply {
    let (describe, settings) = (describer(&request), Settings::receive(&mut request).await?);
    let job = job::new("buckets: update", Access::Write, move |transaction| {
        let bucket = Bucket::get(transaction, &settings.name)?;
        settings.save(transaction, bucket)?;
        describe(transaction, &settings.name)
    });
    request.reply(job).await
}

pub(super) async fn delete(request: Request) -> Reply {
    let name = request.bucket.clone();
    if Bucket::built_in(&name).is_some() {
        return Err(invalid(format!(
            "bucket {name:?} is built in and cannot be deleted"
        )));
    }
    let job = job::new("buckets: delete", Access::Write, move |transaction| {
        Bucket::delete(transaction, &name).map(|deleted| Deleted { deleted })
    });
    request.reply(job).await
}

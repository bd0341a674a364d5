//! The route that receives a peer's message.

use super::request::{Request, check_key};
use super::{Reply, invalid};
use crate::job;
use crate::json;
use crate::peer::{Acknowledgement, Message};
use crate::state::State;
use crate::store::keys::{self, BATCH_KEYS_MAX};
use crate::store::{Bucket, FORMAT};
use orion_api::Code;
use orion_core::contention::block_in_place_if;
use orion_engine::database::Access;
use orion_session::Abort;
use orion_web::HttpError;
use serde::Deserialize;

/// A larger message is not parsed on the event loop.
const INLINE_BYTES_MAX: usize = 64 << 10;

pub(super) async fn merge(mut request: Request) -> Reply {
    let message = block_in_place_if(request.body.len() > INLINE_BYTES_MAX, || parse(&request.body))?;
    let (name, position) = (request.bucket.clone(), request.database().position());
    let job = job::new("buckets: merge", Access::Write, move |transaction| {
        let mut bucket = Bucket::get(transaction, &name)?;
        if bucket.kind != message.kind {
            let (ours, theirs) = (bucket.kind, message.kind);
            let message = format!("bucket {name:?} has the type {ours}, but the sender's has {theirs}");
            return Err(Abort::new(Code::ObjectConflict, message));
        }
        if bucket.ttl_seconds != message.ttl_seconds {
            let [ours, theirs] = [bucket.ttl_seconds, message.ttl_seconds].map(|ttl| json::encode(&ttl));
            let message = format!(
                "bucket {name:?} has ttl_seconds {ours}, but the sender's has {theirs}; set the same TTL on \
                 both sides"
            );
            return Err(Abort::new(Code::ObjectConflict, message));
        }
        if !bucket.is_shared {
            bucket.is_shared = true;
            bucket.save(transaction)?;
        }
        for (key, state) in &message.keys {
            keys::merge(transaction, &mut bucket, key, state.clone())?;
        }
        Ok(Acknowledgement {
            replica: keys::actor(transaction, position, bucket.nonce),
        })
    });
    request.need_worker().await?;
    request.reply(job).await
}

fn parse(body: &[u8]) -> Result<Message<State>, HttpError> {
    #[derive(Deserialize)]
    struct Head {
        format: i64,
    }
    let malformed = |error| invalid(format!("invalid message: {error}"));
    let Head { format } = serde_json::from_slice(body).map_err(malformed)?;
    if format != FORMAT {
        return Err(invalid(format!(
            "the message has format {format}, but this release reads only format {FORMAT}"
        )));
    }
    let message: Message<State> = serde_json::from_slice(body).map_err(malformed)?;
    if message.keys.len() > BATCH_KEYS_MAX {
        return Err(invalid(format!(
            "a message can have at most {BATCH_KEYS_MAX} keys"
        )));
    }
    message.keys.keys().try_for_each(|key| check_key(key))?;
    Ok(message)
}

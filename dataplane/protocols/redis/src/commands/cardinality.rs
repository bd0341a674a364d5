//! The commands for [`HyperLogLog`]s, which are stored as strings.

use super::{Outcome, Spec, read, write};
use crate::hyperloglog::HyperLogLog;
use crate::resp::Reply;
use crate::store::Store;
use bytes::Bytes;

pub(super) const COMMANDS: &[Spec] = &[
    read("pfcount", -2, |store, keys| {
        Ok(union(store, keys)?.count().into())
    }),
    write("pfadd", -2, pfadd),
    write("pfmerge", -2, pfmerge),
];

fn union(store: &mut Store, keys: &[Bytes]) -> Outcome<HyperLogLog> {
    let mut union = HyperLogLog::new();
    for key in keys {
        if let (Some(value), _) = store.string(key)? {
            union.merge(&value)?;
        }
    }
    Ok(union)
}

fn pfadd(store: &mut Store, args: &[Bytes]) -> Outcome {
    let (value, expires_at) = store.string(&args[0])?;
    let (mut sketch, mut has_changed) = (HyperLogLog::new(), value.is_none());
    if let Some(value) = value {
        sketch.merge(&value)?;
    }
    for element in &args[1..] {
        has_changed |= sketch.add(element);
    }
    if has_changed {
        store.set(&args[0], &sketch.encode(), expires_at)?;
    }
    Ok(has_changed.into())
}

fn pfmerge(store: &mut Store, keys: &[Bytes]) -> Outcome {
    let merged = union(store, keys)?.encode();
    let expires_at = store.find(&keys[0])?.and_then(|entry| entry.expires_at);
    store.set(&keys[0], &merged, expires_at)?;
    Ok(Reply::OK)
}

//! Hashes.

use super::arguments::{float, integer, pairs};
use super::collections::{get, get_each, length, presence, random, remove, value};
use super::strings::{add_float, add_integer};
use super::{Outcome, Spec, count_if, ensure, read, write};
use crate::resp::Reply;
use crate::store::{Collection, Element, HASH, Row, Store, bytes, stored};
use bytes::Bytes;

pub(super) const COMMANDS: &[Spec] = &[
    read("hget", 3, |store, args| get(store, args, HASH).map(value)),
    read("hmget", -3, |store, args| get_each(store, args, HASH, value)),
    read("hexists", 3, |store, args| get(store, args, HASH).map(presence)),
    read("hlen", 2, |store, args| length(store, args, HASH)),
    read("hstrlen", 3, hstrlen),
    read("hgetall", 2, hgetall),
    read("hkeys", 2, |store, args| column(store, args, "field")),
    read("hvals", 2, |store, args| column(store, args, "value")),
    read("hrandfield", -2, |store, args| random(store, args, HASH)),
    write("hset", -4, hset),
    write("hmset", -4, |store, args| hset(store, args).map(|_| Reply::OK)),
    write("hsetnx", 4, hsetnx),
    write("hdel", -3, |store, args| remove(store, args, HASH)),
    write("hincrby", 4, hincrby),
    write("hincrbyfloat", 4, hincrbyfloat),
];

fn hstrlen(store: &mut Store, args: &[Bytes]) -> Outcome {
    Ok(get(store, args, HASH)?
        .map_or(0, |field| bytes(field.value).len())
        .into())
}

fn hgetall(store: &mut Store, args: &[Bytes]) -> Outcome {
    let fields = store.open(HASH, &args[0])?.all(store)?;
    Ok(Reply::Map(fields.into_iter().map(Element::into_pair).collect()))
}

fn column(store: &mut Store, args: &[Bytes], name: &str) -> Outcome {
    let mut rows = store
        .open(HASH, &args[0])?
        .query(store, name, "ORDER BY id", &[])?;
    Ok(Reply::array(rows.iter_mut().map(Row::bytes)))
}

/// Returns whether the field is new.
fn put(store: &mut Store, hash: &Collection, field: &Bytes, value: &Bytes) -> Outcome<bool> {
    let sql = "UPDATE redis_hashes SET value = ? WHERE key = ? AND field = ?";
    let updated = store.execute(sql, [value, &hash.key, field].map(stored))?;
    Ok(updated == 0 && hash.insert(store, field, Some(stored(value)))?)
}

fn hset(store: &mut Store, args: &[Bytes]) -> Outcome {
    let (fields, hash) = (pairs(&args[1..])?, store.open(HASH, &args[0])?);
    count_if(fields, |[field, value]| put(store, &hash, field, value))
}

fn hsetnx(store: &mut Store, args: &[Bytes]) -> Outcome {
    let hash = store.open(HASH, &args[0])?;
    // An insert of another value changes the key's revision even if it is ignored, which would fail a WATCH.
    let is_new = hash.get(store, &args[1])?.is_none();
    Ok((is_new && hash.insert(store, &args[1], Some(stored(&args[2])))?).into())
}

fn hincrby(store: &mut Store, args: &[Bytes]) -> Outcome {
    let (increment, hash) = (integer(&args[2])?, store.open(HASH, &args[0])?);
    let sum = add_integer(hash.get(store, &args[1])?.map(|old| bytes(old.value)), increment)?;
    put(store, &hash, &args[1], &sum.to_string().into())?;
    Ok(sum.into())
}

fn hincrbyfloat(store: &mut Store, args: &[Bytes]) -> Outcome {
    ensure(float(&args[2])?.is_finite(), "the increment must be finite")?;
    let hash = store.open(HASH, &args[0])?;
    let sum = add_float(hash.get(store, &args[1])?.map(|old| bytes(old.value)), &args[2])?;
    put(store, &hash, &args[1], &sum)?;
    Ok(sum.into())
}

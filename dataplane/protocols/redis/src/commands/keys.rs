//! Commands for keys of any type.

use super::arguments::{Options, Time, flag, integer, keyword};
use super::{Outcome, Spec, count_if, ensure, read, write};
use crate::error::Error;
use crate::glob;
use crate::resp::Reply;
use crate::store::{End, Entry, IS_LIVE, Layout, Row, STREAM, Store, stored};
use bytes::Bytes;
use orion_api::Value::{Blob, Integer};

pub(super) const COMMANDS: &[Spec] = &[
    read("exists", -2, exists),
    read("touch", -2, exists),
    read("type", 2, kind),
    read("keys", 2, keys),
    read("dbsize", 1, |store, _| Ok(count(store)?.into())),
    read("randomkey", 1, randomkey),
    read("ttl", 2, |store, args| ttl(store, args, Time::Seconds)),
    read("pttl", 2, |store, args| ttl(store, args, Time::Millis)),
    read("expiretime", 2, |store, args| ttl(store, args, Time::UnixSeconds)),
    read("pexpiretime", 2, |store, args| ttl(store, args, Time::UnixMillis)),
    write("expire", -3, |store, args| expire(store, args, Time::Seconds)),
    write("pexpire", -3, |store, args| expire(store, args, Time::Millis)),
    write("expireat", -3, |store, args| {
        expire(store, args, Time::UnixSeconds)
    }),
    write("pexpireat", -3, |store, args| {
        expire(store, args, Time::UnixMillis)
    }),
    write("persist", 2, persist),
    write("del", -2, del),
    write("unlink", -2, del),
    write("rename", 3, rename),
    write("renamenx", 3, renamenx),
    write("copy", -3, copy),
    write("flushdb", -1, flush),
    write("flushall", -1, flush),
];

fn exists(store: &mut Store, keys: &[Bytes]) -> Outcome {
    count_if(keys, |key| Ok(store.find(key)?.is_some()))
}

fn del(store: &mut Store, keys: &[Bytes]) -> Outcome {
    let sql = format!("DELETE FROM redis_keys WHERE {IS_LIVE} AND key = ?2");
    count_if(keys, |key| {
        Ok(store.execute(&sql, [Integer(store.now), stored(key)])? > 0)
    })
}

fn kind(store: &mut Store, args: &[Bytes]) -> Outcome {
    let name = |entry: Entry| entry.layout.map_or("string", |layout| layout.kind);
    Ok(Reply::Status(store.find(&args[0])?.map_or("none", name)))
}

fn keys(store: &mut Store, args: &[Bytes]) -> Outcome {
    let pattern = glob::check(&args[0])?;
    // Keys that SQL filters out do not count toward the result limit.
    let sql = format!("SELECT key FROM redis_keys WHERE {IS_LIVE} AND instr(CAST(key AS BLOB), ?2)");
    let literal = Bytes::copy_from_slice(glob::literal(pattern));
    let mut rows = store.rows(&sql, [Integer(store.now), Blob(literal)])?;
    Ok(Reply::array(
        rows.iter_mut()
            .map(Row::bytes)
            .filter(|key| glob::matches(pattern, key)),
    ))
}

fn count(store: &mut Store) -> Outcome<i64> {
    let sql = "SELECT (SELECT count(*) FROM redis_keys) - count(*) FROM redis_keys WHERE expires_at <= ?";
    Ok(store.integer(sql, [Integer(store.now)])?.unwrap_or(0))
}

fn randomkey(store: &mut Store, _: &[Bytes]) -> Outcome {
    let offset = rand::random_range(0..count(store)?.max(1));
    let sql = format!("SELECT key FROM redis_keys WHERE {IS_LIVE} LIMIT 1 OFFSET ?2");
    Ok(store
        .rows(&sql, [Integer(store.now), Integer(offset)])?
        .first_mut()
        .map(Row::bytes)
        .into())
}

fn ttl(store: &mut Store, args: &[Bytes], time: Time) -> Outcome {
    Ok(Reply::Integer(match store.find(&args[0])? {
        None => -2,
        Some(entry) => entry.expires_at.map_or(-1, |at| time.express(at, store.now)),
    }))
}

fn expire(store: &mut Store, args: &[Bytes], time: Time) -> Outcome {
    let [mut nx, mut xx, mut gt, mut lt] = [false; 4];
    for option in &args[2..] {
        match keyword(option).as_str() {
            "nx" => nx = true,
            "xx" => xx = true,
            "gt" => gt = true,
            "lt" => lt = true,
            _ => return Err(Error::syntax().into()),
        }
    }
    ensure(
        !(nx && (xx || gt || lt)),
        "NX cannot be combined with XX, GT or LT",
    )?;
    ensure(!(gt && lt), "GT cannot be combined with LT")?;
    let new = time.parse(&args[1], store.lifetime_start())?;
    let is_skipped = store.find(&args[0])?.is_none_or(|entry| match entry.expires_at {
        None => xx || gt,
        Some(old) => nx || (gt && new <= old) || (lt && new >= old),
    });
    if !is_skipped {
        store.set_expiry(&args[0], Some(new))?;
    }
    Ok((!is_skipped).into())
}

fn persist(store: &mut Store, args: &[Bytes]) -> Outcome {
    let expires = store
        .find(&args[0])?
        .is_some_and(|entry| entry.expires_at.is_some());
    if expires {
        store.set_expiry(&args[0], None)?;
    }
    Ok(expires.into())
}

/// Overwrites the key `to` with the `entry` of another key.
fn duplicate(store: &mut Store, entry: &Entry, from: &Bytes, to: &Bytes) -> Outcome<()> {
    let Some(
        layout @ Layout {
            kind, table, columns, ..
        },
    ) = entry.layout
    else {
        let (value, expires_at) = store.string(from)?;
        return Ok(store.set(to, &value.unwrap_or_default(), expires_at)?);
    };
    store.reset(to, kind)?;
    let order = layout.order(End::Front);
    let sql = format!(
        "INSERT INTO {table} (key, {columns}) SELECT ?, {columns} FROM {table} WHERE key = ? ORDER BY {order}"
    );
    store.execute(&sql, [stored(to), stored(from)])?;
    if layout == STREAM {
        store.copy_stream_state(from, to)?;
    }
    Ok(store.set_expiry(to, entry.expires_at)?)
}

fn rename(store: &mut Store, args: &[Bytes]) -> Outcome {
    let entry = store.find(&args[0])?.ok_or_else(|| Error::new("no such key"))?;
    if args[0] != args[1] {
        duplicate(store, &entry, &args[0], &args[1])?;
        store.delete(&args[0])?;
    }
    Ok(Reply::OK)
}

fn renamenx(store: &mut Store, args: &[Bytes]) -> Outcome {
    if store.find(&args[0])?.is_some() && store.find(&args[1])?.is_some() {
        return Ok(false.into());
    }
    rename(store, args)?;
    Ok(true.into())
}

fn copy(store: &mut Store, args: &[Bytes]) -> Outcome {
    let (mut options, mut replaces) = (Options(&args[2..]), false);
    while let Some(name) = options.name() {
        match name.as_str() {
            "replace" => replaces = true,
            "db" => ensure(integer(options.value()?)? == 0, "DB index is out of range")?,
            _ => return Err(Error::syntax().into()),
        }
    }
    ensure(
        args[0] != args[1],
        "the source and the destination are the same key",
    )?;
    match store.find(&args[0])? {
        Some(entry) if replaces || store.find(&args[1])?.is_none() => {
            duplicate(store, &entry, &args[0], &args[1])?;
            Ok(true.into())
        }
        _ => Ok(false.into()),
    }
}

fn flush(store: &mut Store, args: &[Bytes]) -> Outcome {
    flag(args, "sync").or_else(|_| flag(args, "async"))?;
    store.execute("DELETE FROM redis_keys", [])?;
    Ok(Reply::OK)
}

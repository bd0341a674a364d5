//! Strings, and the counters and bitmaps in them.

use super::arguments::{Options, Time, at_least, float, integer, keyword, pairs};
use super::{Outcome, Spec, ensure, read, write};
use crate::error::{Error, Failure};
use crate::number;
use crate::resp::Reply;
use crate::store::Store;
use bytes::Bytes;
use std::ops::Range;

/// Redis's limit for a string. The database's own limits are usually lower.
const BYTES_MAX: usize = 512 << 20;

pub(super) const COMMANDS: &[Spec] = &[
    read("get", 2, |store, args| Ok(store.string(&args[0])?.0.into())),
    read("mget", -2, mget),
    read("strlen", 2, |store, args| {
        Ok(or_empty(store, &args[0])?.len().into())
    }),
    read("getrange", 4, getrange),
    read("getbit", 3, getbit),
    read("bitcount", -2, bitcount),
    write("set", -3, set),
    write("setnx", 3, msetnx),
    write("setex", 4, |store, args| setex(store, args, Time::Seconds)),
    write("psetex", 4, |store, args| setex(store, args, Time::Millis)),
    write("mset", -3, mset),
    write("msetnx", -3, msetnx),
    write("getset", 3, getset),
    write("getdel", 2, getdel),
    write("getex", -2, getex),
    write("append", 3, append),
    write("setrange", 4, setrange),
    write("setbit", 4, setbit),
    write("incr", 2, |store, args| incr(store, &args[0], 1)),
    write("decr", 2, |store, args| incr(store, &args[0], -1)),
    write("incrby", 3, |store, args| {
        incr(store, &args[0], integer(&args[1])?)
    }),
    write("decrby", 3, |store, args| {
        incr(store, &args[0], -at_least(-i64::MAX, &args[1])?)
    }),
    write("incrbyfloat", 3, incrbyfloat),
];

fn or_empty(store: &mut Store, key: &Bytes) -> Outcome<Bytes> {
    Ok(store.string(key)?.0.unwrap_or_default())
}

fn mget(store: &mut Store, keys: &[Bytes]) -> Outcome {
    let values = keys.iter().map(|key| match store.string(key) {
        Err(Failure::Refused(_)) => Ok(Reply::Null),
        found => Ok(found?.0.into()),
    });
    values.collect::<Outcome<_>>().map(Reply::Array)
}

/// Reads the value of an option such as `EX`, which may be repeated but not mixed with another of its kind.
fn expiry_option<'a>(
    name: &str,
    options: &mut Options<'a>,
    earlier: Option<(Time, &Bytes)>,
) -> Result<(Time, &'a Bytes), Error> {
    let time = Time::of_option(name).filter(|time| earlier.is_none_or(|(earlier, _)| earlier == *time));
    Ok((time.ok_or_else(Error::syntax)?, options.value()?))
}

fn set(store: &mut Store, args: &[Bytes]) -> Outcome {
    let (key, mut options) = (&args[0], Options(&args[2..]));
    let (mut must_exist, mut expiry, mut keeps_ttl, mut gets) = (None, None, false, false);
    while let Some(name) = options.name() {
        match name.as_str() {
            "nx" if must_exist != Some(true) => must_exist = Some(false),
            "xx" if must_exist != Some(false) => must_exist = Some(true),
            "get" => gets = true,
            "keepttl" => keeps_ttl = true,
            name => expiry = Some(expiry_option(name, &mut options, expiry)?),
        }
    }
    ensure(
        !keeps_ttl || expiry.is_none(),
        "KEEPTTL cannot be combined with an expiry time",
    )?;
    let mut expires_at = expiry
        .map(|(time, word)| time.parse_positive(word, store.lifetime_start()))
        .transpose()?;
    let old = if gets { store.string(key)?.0 } else { None };
    if must_exist.is_some() || keeps_ttl {
        let entry = store.find(key)?;
        if must_exist == Some(entry.is_none()) {
            return Ok(old.into());
        }
        if keeps_ttl {
            expires_at = entry.and_then(|entry| entry.expires_at);
        }
    }
    store.set(key, &args[1], expires_at)?;
    Ok(if gets { old.into() } else { Reply::OK })
}

fn setex(store: &mut Store, args: &[Bytes], time: Time) -> Outcome {
    store.set(
        &args[0],
        &args[2],
        Some(time.parse_positive(&args[1], store.lifetime_start())?),
    )?;
    Ok(Reply::OK)
}

fn mset(store: &mut Store, args: &[Bytes]) -> Outcome {
    for [key, value] in pairs(args)? {
        store.set(key, value, None)?;
    }
    Ok(Reply::OK)
}

fn msetnx(store: &mut Store, args: &[Bytes]) -> Outcome {
    for [key, _] in pairs(args)? {
        if store.find(key)?.is_some() {
            return Ok(false.into());
        }
    }
    mset(store, args)?;
    Ok(true.into())
}

fn getset(store: &mut Store, args: &[Bytes]) -> Outcome {
    let (old, _) = store.string(&args[0])?;
    store.set(&args[0], &args[1], None)?;
    Ok(old.into())
}

fn getdel(store: &mut Store, args: &[Bytes]) -> Outcome {
    let (old, _) = store.string(&args[0])?;
    store.delete(&args[0])?;
    Ok(old.into())
}

fn getex(store: &mut Store, args: &[Bytes]) -> Outcome {
    let (mut options, mut expiry, mut persists) = (Options(&args[1..]), None, false);
    while let Some(name) = options.name() {
        match name.as_str() {
            "persist" => persists = true,
            name => expiry = Some(expiry_option(name, &mut options, expiry)?),
        }
    }
    ensure(
        !persists || expiry.is_none(),
        "PERSIST cannot be combined with an expiry time",
    )?;
    let (Some(value), expires_at) = store.string(&args[0])? else {
        return Ok(Reply::Null);
    };
    if let Some((time, word)) = expiry {
        store.set_expiry(&args[0], Some(time.parse_positive(word, store.lifetime_start())?))?;
    } else if persists && expires_at.is_some() {
        store.set_expiry(&args[0], None)?;
    }
    Ok(value.into())
}

/// Pads a string with zeros to at least `length` bytes, and changes it.
fn edit(
    store: &mut Store,
    key: &Bytes,
    length: usize,
    change: impl FnOnce(&mut Vec<u8>) -> Reply,
) -> Outcome {
    let (value, expires_at) = store.string(key)?;
    ensure(length <= BYTES_MAX, "string exceeds maximum allowed size")?;
    let mut value = Vec::from(value.unwrap_or_default());
    store.charge(length.saturating_sub(value.len()))?;
    value.resize(length.max(value.len()), 0);
    let reply = change(&mut value);
    store.set(key, &value.into(), expires_at)?;
    Ok(reply)
}

fn append(store: &mut Store, args: &[Bytes]) -> Outcome {
    // The string must stay small enough to be read.
    store.charge(args[1].len())?;
    edit(store, &args[0], 0, |value| {
        value.extend_from_slice(&args[1]);
        value.len().into()
    })
}

fn setrange(store: &mut Store, args: &[Bytes]) -> Outcome {
    let (start, patch) = (at_least(0, &args[1])? as usize, &args[2]);
    if patch.is_empty() {
        return Ok(or_empty(store, &args[0])?.len().into());
    }
    edit(store, &args[0], start + patch.len(), |value| {
        value[start..start + patch.len()].copy_from_slice(patch);
        value.len().into()
    })
}

/// Resolves inclusive indexes. Unlike in a list, an index before the start means the start.
fn span(start: i64, stop: i64, length: usize) -> Range<usize> {
    let resolve = |index: i64| (if index < 0 { index + length as i64 } else { index }).max(0) as usize;
    let span = resolve(start)..length.min(resolve(stop) + 1);
    if span.is_empty() || (stop < start && start < 0) {
        0..0
    } else {
        span
    }
}

fn getrange(store: &mut Store, args: &[Bytes]) -> Outcome {
    let (start, stop) = (integer(&args[1])?, integer(&args[2])?);
    let value = or_empty(store, &args[0])?;
    Ok(value.slice(span(start, stop, value.len())).into())
}

/// Returns the index of a bit's byte, and its mask.
fn bit(offset: &[u8]) -> Result<(usize, u8), Error> {
    let offset = at_least(0, offset)? as usize;
    ensure(offset / 8 < BYTES_MAX, "bit offset is out of range")?;
    Ok((offset / 8, 0x80 >> (offset % 8)))
}

fn getbit(store: &mut Store, args: &[Bytes]) -> Outcome {
    let (index, mask) = bit(&args[1])?;
    Ok(or_empty(store, &args[0])?
        .get(index)
        .is_some_and(|byte| byte & mask != 0)
        .into())
}

fn setbit(store: &mut Store, args: &[Bytes]) -> Outcome {
    let (index, mask) = bit(&args[1])?;
    ensure(args[2] == "0" || args[2] == "1", "a bit must be 0 or 1")?;
    edit(store, &args[0], index + 1, |value| {
        let old = value[index];
        value[index] = if args[2] == "1" { old | mask } else { old & !mask };
        (old & mask != 0).into()
    })
}

fn bitcount(store: &mut Store, args: &[Bytes]) -> Outcome {
    let (start, stop, unit) = match &args[1..] {
        [] => (0, -1, 8),
        [start, stop] => (integer(start)?, integer(stop)?, 8),
        [start, stop, unit] if keyword(unit) == "byte" => (integer(start)?, integer(stop)?, 8),
        [start, stop, unit] if keyword(unit) == "bit" => (integer(start)?, integer(stop)?, 1),
        _ => return Err(Error::syntax().into()),
    };
    let value = or_empty(store, &args[0])?;
    let ones_before = |bit: usize| {
        let partial = value.get(bit / 8).map(|byte| byte & !(0xff >> (bit % 8)));
        value[..bit / 8]
            .iter()
            .chain(&partial)
            .map(|byte| i64::from(byte.count_ones()))
            .sum::<i64>()
    };
    let span = span(start, stop, value.len() * 8 / unit);
    Ok((ones_before(span.end * unit) - ones_before(span.start * unit)).into())
}

/// Adds to a counter, which is zero if it is missing.
pub(super) fn add_integer(old: Option<Bytes>, increment: i64) -> Result<i64, Error> {
    let sum = integer(old.as_deref().unwrap_or(b"0"))?.checked_add(increment);
    sum.ok_or_else(|| Error::new("increment or decrement would overflow"))
}

pub(super) fn add_float(old: Option<Bytes>, increment: &[u8]) -> Result<Bytes, Error> {
    let old = old.as_deref().unwrap_or(b"0");
    float(old).and(float(increment))?;
    let sum = number::add_floats(old, increment).map(Bytes::from);
    sum.ok_or_else(|| Error::new("increment would produce NaN or Infinity"))
}

fn incr(store: &mut Store, key: &Bytes, increment: i64) -> Outcome {
    let (old, expires_at) = store.string(key)?;
    let sum = add_integer(old, increment)?;
    store.set(key, &sum.to_string().into(), expires_at)?;
    Ok(sum.into())
}

fn incrbyfloat(store: &mut Store, args: &[Bytes]) -> Outcome {
    let (old, expires_at) = store.string(&args[0])?;
    let sum = add_float(old, &args[1])?;
    store.set(&args[0], &sum, expires_at)?;
    Ok(sum.into())
}

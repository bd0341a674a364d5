//! Sets. The commands that combine several are in `algebra`.

use super::arguments::optional_count;
use super::collections::{get, get_each, length, presence, random, remove, sample};
use super::{Outcome, Spec, count_if, read, write};
use crate::resp::Reply;
use crate::store::{SET, Store};
use bytes::Bytes;

pub(super) const COMMANDS: &[Spec] = &[
    read("scard", 2, |store, args| length(store, args, SET)),
    read("sismember", 3, |store, args| get(store, args, SET).map(presence)),
    read("smismember", -3, |store, args| {
        get_each(store, args, SET, presence)
    }),
    read("smembers", 2, smembers),
    read("srandmember", -2, |store, args| random(store, args, SET)),
    write("sadd", -3, sadd),
    write("srem", -3, |store, args| remove(store, args, SET)),
    write("spop", -2, spop),
    write("smove", 4, smove),
];

fn smembers(store: &mut Store, args: &[Bytes]) -> Outcome {
    Ok(Reply::set(store.open(SET, &args[0])?.all(store)?))
}

fn sadd(store: &mut Store, args: &[Bytes]) -> Outcome {
    let set = store.open(SET, &args[0])?;
    count_if(&args[1..], |member| Ok(set.insert(store, member, None)?))
}

fn spop(store: &mut Store, args: &[Bytes]) -> Outcome {
    let (count, set) = (optional_count(&args[1..])?, store.open(SET, &args[0])?);
    let mut picks = sample(store, &set, count.unwrap_or(1))?;
    set.remove_rows(store, &picks)?;
    Ok(match count {
        None => picks.pop().into(),
        Some(_) => Reply::set(picks),
    })
}

fn smove(store: &mut Store, args: &[Bytes]) -> Outcome {
    if store.find(&args[0])?.is_none() {
        return Ok(false.into());
    }
    let (from, to, member) = (store.open(SET, &args[0])?, store.open(SET, &args[1])?, &args[2]);
    let is_member = from.get(store, member)?.is_some();
    if is_member && from.key != to.key {
        from.remove(store, member)?;
        to.insert(store, member, None)?;
    }
    Ok(is_member.into())
}

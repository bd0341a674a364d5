//! Lists. Items are ordered by their positions, which may be negative and may have gaps.

use super::arguments::{Options, at_least, integer, keyword, optional_count, timeout};
use super::collections::{
    end, length, pop_any, pop_many, pop_many_now, wait_for, wait_for_any, wait_for_many,
};
use super::{Outcome, Spec, Wait, blocking, ensure, read, write};
use crate::error::Error;
use crate::resp::Reply;
use crate::store::End::{self, Back, Front};
use crate::store::{Collection, Element, LIST, Row, Store, stored};
use bytes::Bytes;
use orion_api::Value::Integer;

pub(super) const COMMANDS: &[Spec] = &[
    read("llen", 2, |store, args| length(store, args, LIST)),
    read("lindex", 3, lindex),
    read("lrange", 4, lrange),
    read("lpos", -3, lpos),
    write("lpush", -3, |store, args| push(store, args, Front)),
    write("rpush", -3, |store, args| push(store, args, Back)),
    write("lpushx", -3, |store, args| pushx(store, args, Front)),
    write("rpushx", -3, |store, args| pushx(store, args, Back)),
    write("lpop", -2, |store, args| pop(store, args, Front)),
    write("rpop", -2, |store, args| pop(store, args, Back)),
    write("lmpop", -4, |store, args| pop_many(store, args, LIST)),
    write("lset", 4, lset),
    write("linsert", 5, linsert),
    write("lrem", 4, lrem),
    write("ltrim", 4, ltrim),
    write("lmove", 5, lmove),
    write("rpoplpush", 3, |store, args| transfer(store, args, Back, Front)),
    blocking("blpop", -3, wait, |store, args| pop_any(store, args, LIST, Front)),
    blocking("brpop", -3, wait, |store, args| pop_any(store, args, LIST, Back)),
    blocking(
        "blmpop",
        -5,
        |args| wait_for_many(args, LIST),
        |store, args| pop_many_now(store, args, LIST),
    ),
    blocking("blmove", 6, wait_to_move, |store, args| {
        timeout(&args[4])?;
        lmove(store, args)
    }),
    blocking("brpoplpush", 4, wait_to_move, |store, args| {
        timeout(&args[2])?;
        transfer(store, args, Back, Front)
    }),
];

fn extend(store: &mut Store, list: &Collection, at: End, items: &[Bytes]) -> Outcome<()> {
    let (outermost, step) = match at {
        Front => ("min(position)", -1),
        Back => ("max(position)", 1),
    };
    let mut position = list
        .query(store, outermost, "", &[])?
        .first_mut()
        .and_then(Row::integer);
    for item in items {
        position = Some(position.map_or(0, |position| position.saturating_add(step)));
        list.insert(store, item, position.map(Integer))?;
    }
    Ok(())
}

fn push(store: &mut Store, args: &[Bytes], at: End) -> Outcome {
    let (list, items) = (store.open(LIST, &args[0])?, &args[1..]);
    extend(store, &list, at, items)?;
    Ok(list.length.saturating_add(items.len() as i64).into())
}

fn pushx(store: &mut Store, args: &[Bytes], at: End) -> Outcome {
    match store.find(&args[0])? {
        None => Ok(Reply::Integer(0)),
        Some(_) => push(store, args, at),
    }
}

fn pop(store: &mut Store, args: &[Bytes], from: End) -> Outcome {
    let (count, list) = (optional_count(&args[1..])?, store.open(LIST, &args[0])?);
    Ok(match count {
        None => list.pop(store, from, 1)?.pop().into(),
        Some(_) if list.length == 0 => Reply::NullArray,
        Some(count) => Reply::array(list.pop(store, from, count)?),
    })
}

fn item_at(store: &mut Store, list: &Collection, index: &[u8]) -> Outcome<Option<Element>> {
    let index = integer(index)?;
    Ok(list.slice(store, Front, list.span(index, index))?.pop())
}

fn lindex(store: &mut Store, args: &[Bytes]) -> Outcome {
    match store.open(LIST, &args[0])? {
        list if list.length == 0 => Ok(Reply::Null),
        list => Ok(item_at(store, &list, &args[1])?.into()),
    }
}

fn lset(store: &mut Store, args: &[Bytes]) -> Outcome {
    let list = store.open(LIST, &args[0])?;
    ensure(list.length > 0, "no such key")?;
    let item = item_at(store, &list, &args[1])?.ok_or_else(|| Error::new("index out of range"))?;
    store.execute(
        "UPDATE redis_lists SET value = ? WHERE id = ?",
        [stored(&args[2]), Integer(item.id)],
    )?;
    Ok(Reply::OK)
}

fn lrange(store: &mut Store, args: &[Bytes]) -> Outcome {
    let (start, stop) = (integer(&args[1])?, integer(&args[2])?);
    let list = store.open(LIST, &args[0])?;
    Ok(Reply::array(list.slice(store, Front, list.span(start, stop))?))
}

fn ltrim(store: &mut Store, args: &[Bytes]) -> Outcome {
    let (start, stop) = (integer(&args[1])?, integer(&args[2])?);
    let list = store.open(LIST, &args[0])?;
    let kept = list.span(start, stop);
    list.delete_slice(store, Front, 0..kept.start)?;
    list.delete_slice(store, Back, 0..list.length - kept.end)?;
    Ok(Reply::OK)
}

/// Converts a count in which zero means no limit.
fn limit(count: i64) -> orion_api::Value {
    Integer(if count == 0 { i64::MAX } else { count })
}

fn lrem(store: &mut Store, args: &[Bytes]) -> Outcome {
    let (count, list) = (at_least(-i64::MAX, &args[1])?, store.open(LIST, &args[0])?);
    let clause = format!(
        "AND value = ? {}",
        list.window(if count < 0 { Back } else { Front })
    );
    Ok(list
        .delete(
            store,
            &clause,
            &[stored(&args[2]), limit(count.abs()), Integer(0)],
        )?
        .into())
}

fn linsert(store: &mut Store, args: &[Bytes]) -> Outcome {
    // The pivot and the items on its other side move away, and the new item takes the pivot's position.
    let shift = match keyword(&args[1]).as_str() {
        "before" => "UPDATE redis_lists SET position = position + 1 WHERE key = ? AND position >= ?",
        "after" => "UPDATE redis_lists SET position = position - 1 WHERE key = ? AND position <= ?",
        _ => return Err(Error::syntax().into()),
    };
    let list = store.open(LIST, &args[0])?;
    let mut found = list.select(
        store,
        "AND value = ? ORDER BY position LIMIT 1",
        &[stored(&args[2])],
    )?;
    let Some(pivot) = found.pop() else {
        return Ok(Reply::Integer(if list.length == 0 { 0 } else { -1 }));
    };
    store.execute(shift, [stored(&list.key), pivot.value.clone()])?;
    list.insert(store, &args[3], Some(pivot.value))?;
    Ok(list.length.saturating_add(1).into())
}

fn lpos(store: &mut Store, args: &[Bytes]) -> Outcome {
    let (mut options, mut rank, mut count, mut compared) = (Options(&args[2..]), 1, None, 0);
    while let Some(name) = options.name() {
        match name.as_str() {
            "rank" => rank = at_least(-i64::MAX, options.value()?)?,
            "count" => count = Some(at_least(0, options.value()?)?),
            "maxlen" => compared = at_least(0, options.value()?)?,
            _ => return Err(Error::syntax().into()),
        }
        ensure(rank != 0, "RANK cannot be zero")?;
    }
    let list = store.open(LIST, &args[0])?;
    let order = LIST.order(if rank < 0 { Back } else { Front });
    let sql = format!(
        "SELECT number FROM (SELECT value, row_number() OVER (ORDER BY {order}) AS number \
         FROM redis_lists WHERE key = ? ORDER BY {order} LIMIT ?) WHERE value = ? LIMIT ? OFFSET ?"
    );
    let (wanted, skipped) = (limit(count.unwrap_or(1)), Integer(rank.abs() - 1));
    let mut rows = match list.length {
        0 => Vec::new(),
        _ => store.rows(
            &sql,
            [
                stored(&list.key),
                limit(compared),
                stored(&args[1]),
                wanted,
                skipped,
            ],
        )?,
    };
    let index = |number| {
        if rank < 0 {
            list.length - number
        } else {
            number - 1
        }
    };
    let mut indexes = rows.iter_mut().filter_map(Row::integer).map(index);
    Ok(match count {
        None => indexes.next().into(),
        Some(_) => Reply::array(indexes),
    })
}

fn wait(args: &[Bytes]) -> Result<Option<Wait>, Error> {
    wait_for_any(args, LIST)
}

fn wait_to_move(args: &[Bytes]) -> Result<Option<Wait>, Error> {
    let last = args.len() - 1;
    for direction in &args[2..last] {
        end(direction, LIST)?;
    }
    wait_for(&args[..1], &args[last], LIST)
}

fn lmove(store: &mut Store, args: &[Bytes]) -> Outcome {
    transfer(store, args, end(&args[2], LIST)?, end(&args[3], LIST)?)
}

fn transfer(store: &mut Store, args: &[Bytes], from: End, to: End) -> Outcome {
    let source = store.open(LIST, &args[0])?;
    let mut moved = source.first(store, from, 1)?;
    if let [item] = &moved[..] {
        // Push first, so that a list of one item keeps its key and expiry time when it is rotated.
        let destination = store.open(LIST, &args[1])?;
        extend(store, &destination, to, std::slice::from_ref(&item.name))?;
        source.remove_rows(store, &moved)?;
    }
    Ok(moved.pop().into())
}

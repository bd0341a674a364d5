//! Commands that work alike for several types of collection.

use super::arguments::{at_least, counted_keys, flag, keyword, timeout};
use super::{Awaited, Outcome, Wait, count_if};
use crate::error::Error;
use crate::resp::Reply;
use crate::store::{Collection, Element, End, HASH, LIST, Layout, SET, Store, bytes};
use bytes::Bytes;
use orion_api::Value::Integer;
use rand::seq::IndexedRandom;

pub(super) fn length(store: &mut Store, args: &[Bytes], layout: &'static Layout) -> Outcome {
    Ok(store.open(layout, &args[0])?.length.into())
}

/// Finds the element for the arguments `key name`.
pub(super) fn get(store: &mut Store, args: &[Bytes], layout: &'static Layout) -> Outcome<Option<Element>> {
    Ok(store.open(layout, &args[0])?.get(store, &args[1])?)
}

/// `HMGET`, `SMISMEMBER` and `ZMSCORE`.
pub(super) fn get_each(
    store: &mut Store,
    args: &[Bytes],
    layout: &'static Layout,
    reply: fn(Option<Element>) -> Reply,
) -> Outcome {
    let collection = store.open(layout, &args[0])?;
    let replies = args[1..]
        .iter()
        .map(|name| Ok(reply(collection.get(store, name)?)));
    replies.collect::<Outcome<_>>().map(Reply::Array)
}

pub(super) fn value(element: Option<Element>) -> Reply {
    element.map(Element::into_value).into()
}

pub(super) fn presence(element: Option<Element>) -> Reply {
    element.is_some().into()
}

pub(super) fn with_values(elements: Vec<Element>) -> Reply {
    Reply::Pairs(elements.into_iter().map(Element::into_pair).collect())
}

pub(super) fn remove(store: &mut Store, args: &[Bytes], layout: &'static Layout) -> Outcome {
    let collection = store.open(layout, &args[0])?;
    count_if(&args[1..], |name| Ok(collection.remove(store, name)?))
}

/// Picks distinct elements at random. With a negative count, they may repeat.
pub(super) fn sample(store: &mut Store, collection: &Collection, count: i64) -> Outcome<Vec<Element>> {
    if count.abs() == 1 && collection.length > 0 {
        let index = rand::random_range(0..collection.length);
        return Ok(collection.slice(store, End::Front, index..index + 1)?);
    }
    if count >= 0 {
        return Ok(collection.select(store, "ORDER BY random() LIMIT ?", &[Integer(count)])?);
    }
    let (all, mut picks) = (collection.all(store)?, Vec::new());
    for pick in (count..0).map_while(|_| all.choose(&mut rand::rng())) {
        store.charge(size_of::<Element>() + pick.name.len() + bytes(pick.value.clone()).len())?;
        picks.push(pick.clone());
    }
    Ok(picks)
}

/// `HRANDFIELD`, `SRANDMEMBER` and `ZRANDMEMBER`.
pub(super) fn random(store: &mut Store, args: &[Bytes], layout: &'static Layout) -> Outcome {
    let count = args.get(1).map(|count| at_least(-i64::MAX, count)).transpose()?;
    let option = if layout == HASH {
        "withvalues"
    } else {
        "withscores"
    };
    let has_values = flag(args.get(2..).unwrap_or_default(), option)?;
    if has_values && layout == SET {
        return Err(Error::syntax().into());
    }
    let collection = store.open(layout, &args[0])?;
    let mut picks = sample(store, &collection, count.unwrap_or(1))?;
    Ok(match count {
        None => picks.pop().into(),
        Some(_) if has_values => with_values(picks),
        Some(_) => Reply::array(picks),
    })
}

/// Parses `LEFT` or `RIGHT` for a list, and `MIN` or `MAX` for a sorted set.
pub(super) fn end(word: &[u8], layout: &Layout) -> Result<End, Error> {
    match (keyword(word).as_str(), layout == LIST) {
        ("left", true) | ("min", false) => Ok(End::Front),
        ("right", true) | ("max", false) => Ok(End::Back),
        _ => Err(Error::syntax()),
    }
}

/// The wait of a pop from one of `keys`.
pub(super) fn wait_for(keys: &[Bytes], seconds: &[u8], layout: &Layout) -> Result<Option<Wait>, Error> {
    let length = Bytes::from(if layout == LIST { "llen" } else { "zcard" });
    Ok(Some(Wait {
        timeout: timeout(seconds)?,
        awaited: Awaited::Elements,
        probes: keys.iter().map(|key| vec![length.clone(), key.clone()]).collect(),
    }))
}

/// The wait for the arguments `key… timeout`.
pub(super) fn wait_for_any(args: &[Bytes], layout: &Layout) -> Result<Option<Wait>, Error> {
    let (keys, seconds) = args.split_at(args.len() - 1);
    wait_for(keys, &seconds[0], layout)
}

/// The wait of `BLMPOP` or `BZMPOP`.
pub(super) fn wait_for_many(args: &[Bytes], layout: &Layout) -> Result<Option<Wait>, Error> {
    let (keys, rest) = counted_keys(&args[1..])?;
    end_and_count(rest, layout)?;
    wait_for(keys, &args[0], layout)
}

/// One attempt of `BLPOP`, `BRPOP`, `BZPOPMIN` or `BZPOPMAX`.
pub(super) fn pop_any(store: &mut Store, args: &[Bytes], layout: &'static Layout, from: End) -> Outcome {
    let (keys, seconds) = args.split_at(args.len() - 1);
    timeout(&seconds[0])?;
    for key in keys {
        if let Some(element) = store.open(layout, key)?.pop(store, from, 1)?.pop() {
            let score = (layout != LIST).then(|| Reply::Double(element.score()));
            return Ok(Reply::array(
                [Reply::Bulk(key.clone()), element.into()]
                    .into_iter()
                    .chain(score),
            ));
        }
    }
    Ok(Reply::NullArray)
}

fn end_and_count(words: &[Bytes], layout: &Layout) -> Result<(End, i64), Error> {
    match words {
        [from] => Ok((end(from, layout)?, 1)),
        [from, option, count] if keyword(option) == "count" => Ok((end(from, layout)?, at_least(1, count)?)),
        _ => Err(Error::syntax()),
    }
}

/// One attempt of `BLMPOP` or `BZMPOP`.
pub(super) fn pop_many_now(store: &mut Store, args: &[Bytes], layout: &'static Layout) -> Outcome {
    timeout(&args[0])?;
    pop_many(store, &args[1..], layout)
}

/// `LMPOP` and `ZMPOP`.
pub(super) fn pop_many(store: &mut Store, args: &[Bytes], layout: &'static Layout) -> Outcome {
    let (keys, rest) = counted_keys(args)?;
    let (from, count) = end_and_count(rest, layout)?;
    let reply = |element: Element| match layout == LIST {
        true => element.into(),
        false => Reply::array(element.into_pair()),
    };
    for key in keys {
        let elements = store.open(layout, key)?.pop(store, from, count)?;
        if !elements.is_empty() {
            return Ok(Reply::array([
                key.clone().into(),
                Reply::array(elements.into_iter().map(reply)),
            ]));
        }
    }
    Ok(Reply::NullArray)
}

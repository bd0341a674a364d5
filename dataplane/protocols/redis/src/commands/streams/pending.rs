//! Entries that a group has delivered: they are listed, acknowledged, or claimed by another consumer.

use super::{entry_ids, groups};
use crate::commands::arguments::{Options, at_least, integer};
use crate::commands::{Outcome, count_if, ensure};
use crate::error::Error;
use crate::resp::Reply;
use crate::store::{EntryId, Group, Pending, Selection, Store, StreamEntry};
use bytes::Bytes;

/// `XAUTOCLAIM` looks at this many pending entries for each one that it may claim.
const ATTEMPTS_PER_CLAIM: i64 = 10;

pub(super) fn xack(store: &mut Store, args: &[Bytes]) -> Outcome {
    let group = match store.stream(&args[0])? {
        Some(stream) => stream.group(store, &args[1])?,
        None => None,
    };
    match group {
        Some(group) => count_if(&entry_ids(&args[2..])?, |id| Ok(group.acknowledge(store, *id)?)),
        None => Ok(Reply::Integer(0)),
    }
}

/// The latest delivery of an entry that has been idle for `word` milliseconds.
fn delivered_until(store: &Store, word: &[u8]) -> Result<i64, Error> {
    let idle = integer(word)?;
    Ok(if idle > 0 { store.now - idle } else { i64::MAX })
}

pub(super) fn xpending(store: &mut Store, args: &[Bytes]) -> Outcome {
    let mut options = Options(&args[2..]);
    if options.0.is_empty() {
        let (_, group) = groups::open(store, &args[0], &args[1])?;
        return summary(store, &group);
    }
    let delivered_until = match options.name_among(&["idle"]) {
        Some(_) => delivered_until(store, options.value()?)?,
        None => i64::MAX,
    };
    let selection = Selection {
        ids: EntryId::parse_range(options.value()?, options.value()?)?,
        count: integer(options.value()?)?.max(0),
        consumer: options.value().ok(),
        delivered_until,
    };
    ensure(options.0.is_empty(), "syntax error")?;
    let (_, group) = groups::open(store, &args[0], &args[1])?;
    let now = store.now;
    let describe = |it: Pending| {
        let idle = (now - it.delivered_at).max(0);
        Reply::Array(vec![
            it.id.into(),
            it.consumer.into(),
            idle.into(),
            it.deliveries.into(),
        ])
    };
    Ok(Reply::array(
        group.pending(store, selection)?.into_iter().map(describe),
    ))
}

fn summary(store: &mut Store, group: &Group) -> Outcome {
    let Some([lowest, highest]) = group.pending_bounds(store)? else {
        return Ok(Reply::array([
            Reply::Integer(0),
            Reply::Null,
            Reply::Null,
            Reply::NullArray,
        ]));
    };
    let mut consumers = group.consumers(store)?;
    consumers.retain(|it| it.pending > 0);
    let count: i64 = consumers.iter().map(|it| it.pending).sum();
    let counts = consumers
        .into_iter()
        .map(|it| Reply::array([it.name, Bytes::from(it.pending.to_string())]));
    Ok(Reply::array([
        count.into(),
        lowest.into(),
        highest.into(),
        Reply::array(counts),
    ]))
}

/// What `XCLAIM` and `XAUTOCLAIM` do to an entry.
struct Claim<'a> {
    consumer: &'a Bytes,
    delivered_until: i64,
    delivered_at: i64,
    deliveries: Option<i64>,
    is_for_ids: bool,
}

impl<'a> Claim<'a> {
    /// Takes the arguments `key group consumer min-idle-time`.
    fn new(store: &Store, args: &'a [Bytes]) -> Result<Claim<'a>, Error> {
        Ok(Claim {
            consumer: &args[2],
            delivered_until: delivered_until(store, &args[3])?,
            delivered_at: store.now,
            deliveries: None,
            is_for_ids: false,
        })
    }

    /// `deliveries` is the entry's count so far.
    fn take(&self, store: &mut Store, group: &Group, entry: StreamEntry, deliveries: i64) -> Outcome {
        let counted = deliveries.saturating_add(i64::from(!self.is_for_ids));
        let pending = Pending {
            id: entry.id,
            consumer: self.consumer.clone(),
            delivered_at: self.delivered_at,
            deliveries: self.deliveries.unwrap_or(counted),
        };
        group.assign(store, &pending)?;
        Ok(if self.is_for_ids {
            entry.id.into()
        } else {
            entry.into()
        })
    }
}

pub(super) fn xclaim(store: &mut Store, args: &[Bytes]) -> Outcome {
    let (stream, mut group) = groups::open(store, &args[0], &args[1])?;
    let mut claim = Claim::new(store, args)?;
    let ids = Vec::from_iter(args[4..].iter().map_while(|word| EntryId::parse(word).ok()));
    let (mut options, mut is_forced) = (Options(&args[4 + ids.len()..]), false);
    while let Some(name) = options.name() {
        match name.as_str() {
            "force" => is_forced = true,
            "justid" => claim.is_for_ids = true,
            "idle" => claim.delivered_at = store.now.saturating_sub(integer(options.value()?)?),
            "time" => claim.delivered_at = integer(options.value()?)?,
            "retrycount" => claim.deliveries = Some(integer(options.value()?)?).filter(|it| *it >= 0),
            "lastid" => group.last_id = group.last_id.max(EntryId::parse(options.value()?)?),
            _ => return Err(Error::syntax().into()),
        }
    }
    if !(0..=store.now).contains(&claim.delivered_at) {
        claim.delivered_at = store.now;
    }
    let mut claimed = Vec::new();
    for id in ids {
        let Some(entry) = stream.get(store, id)? else {
            group.acknowledge(store, id)?;
            continue;
        };
        let deliveries = match group.pending(store, Selection::first(1, id..=id))?.pop() {
            Some(pending) if pending.delivered_at <= claim.delivered_until => pending.deliveries,
            None if is_forced => 1,
            _ => continue,
        };
        claimed.push(claim.take(store, &group, entry, deliveries)?);
    }
    group.save(store)?;
    group.note_attempt(store, claim.consumer, claimed.len())?;
    Ok(Reply::Array(claimed))
}

pub(super) fn xautoclaim(store: &mut Store, args: &[Bytes]) -> Outcome {
    let (mut claim, ids) = (Claim::new(store, args)?, EntryId::parse_range(&args[4], b"+")?);
    let (mut options, mut count) = (Options(&args[5..]), 100);
    while let Some(name) = options.name() {
        match name.as_str() {
            "count" => count = at_least(1, options.value()?)?,
            "justid" => claim.is_for_ids = true,
            _ => return Err(Error::syntax().into()),
        }
    }
    ensure(count <= i64::MAX / 16, "COUNT is too large")?;
    let (stream, group) = groups::open(store, &args[0], &args[1])?;
    let attempts = count * ATTEMPTS_PER_CLAIM;
    let mut candidates = group
        .pending(store, Selection::first(attempts + 1, ids))?
        .into_iter();
    let (mut claimed, mut deleted) = (Vec::new(), Vec::new());
    for pending in candidates.by_ref().take(attempts as usize) {
        if stream.count(store, pending.id..=pending.id, 1)? == 0 {
            group.acknowledge(store, pending.id)?;
            deleted.push(pending.id);
        } else if pending.delivered_at <= claim.delivered_until
            && let Some(entry) = stream.get(store, pending.id)?
        {
            claimed.push(claim.take(store, &group, entry, pending.deliveries)?);
        }
        if claimed.len() + deleted.len() == count as usize {
            break;
        }
    }
    group.note_attempt(store, claim.consumer, claimed.len())?;
    let cursor = candidates.next().map_or(EntryId::MIN, |next| next.id);
    Ok(Reply::array([
        cursor.into(),
        Reply::Array(claimed),
        Reply::array(deleted),
    ]))
}

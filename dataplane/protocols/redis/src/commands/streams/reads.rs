//! `XREAD` and `XREADGROUP`.

use super::groups;
use super::progress::Progress;
use crate::commands::arguments::{Options, integer};
use crate::commands::{Awaited, Outcome, Wait, ensure};
use crate::error::Error;
use crate::resp::Reply;
use crate::store::End::Front;
use crate::store::{EntryId, Group, Pending, Selection, Store, Stream};
use bytes::Bytes;
use std::time::Duration;

/// Returns what `$` stands for in a stream.
pub(crate) const LAST_ID: &str = "orion.xlastid";

/// Returns the number of entries that a group has yet to read, up to [`UNREAD_MAX`].
pub(super) const UNREAD: &str = "orion.xunread";

const UNREAD_MAX: i64 = 1000;

/// The arguments of either command.
struct Query<'a> {
    /// The names of the group and the consumer.
    reader: Option<[&'a Bytes; 2]>,
    count: i64,
    timeout: Option<Duration>,
    needs_acknowledgement: bool,
    keys: &'a [Bytes],
    ids: &'a [Bytes],
}

impl<'a> Query<'a> {
    fn parse(args: &'a [Bytes]) -> Result<Query<'a>, Error> {
        let (mut options, mut reader, mut count, mut timeout) = (Options(args), None, 0, None);
        let mut needs_acknowledgement = true;
        loop {
            match options.name().unwrap_or_default().as_str() {
                "group" => reader = Some([options.value()?, options.value()?]),
                "count" => count = integer(options.value()?)?,
                "block" => timeout = Some(millis(options.value()?)?),
                "noack" => needs_acknowledgement = false,
                "streams" if !options.0.is_empty() => break,
                _ => return Err(Error::syntax()),
            }
        }
        let (keys, ids) = options.0.split_at(options.0.len() / 2);
        ensure(
            keys.len() == ids.len(),
            "Unbalanced list of streams: each key needs an ID",
        )?;
        Ok(Query {
            reader,
            count: if count > 0 { count } else { i64::MAX },
            timeout,
            needs_acknowledgement,
            keys,
            ids,
        })
    }

    fn without_group(args: &'a [Bytes]) -> Result<Query<'a>, Error> {
        let query = Query::parse(args)?;
        let is_plain = query.reader.is_none() && query.needs_acknowledgement;
        ensure(is_plain, "GROUP and NOACK are options of XREADGROUP").map(|()| query)
    }

    fn reader(&self) -> Result<[&'a Bytes; 2], Error> {
        self.reader
            .ok_or_else(|| Error::new("XREADGROUP needs the option GROUP"))
    }
}

fn millis(word: &[u8]) -> Result<Duration, Error> {
    let millis = u64::try_from(integer(word)?).map_err(|_| Error::new("timeout is negative"))?;
    Ok(Duration::from_millis(millis))
}

fn reply(streams: Vec<[Reply; 2]>) -> Reply {
    match streams.is_empty() {
        true => Reply::NullArray,
        false => Reply::Keyed(streams),
    }
}

pub(super) fn xread(store: &mut Store, args: &[Bytes]) -> Outcome {
    let (query, mut streams) = (Query::without_group(args)?, Vec::new());
    for (key, id) in query.keys.iter().zip(query.ids) {
        let stream = store.stream(key)?;
        let after = if id == "$" {
            EntryId::MAX
        } else {
            EntryId::parse(id)?
        };
        let Some(stream) = stream else { continue };
        let entries = stream.range(store, after.later(), Front, query.count)?;
        if !entries.is_empty() {
            streams.push([key.clone().into(), Reply::array(entries)]);
        }
    }
    Ok(reply(streams))
}

pub(super) fn xreadgroup(store: &mut Store, args: &[Bytes]) -> Outcome {
    let (query, mut streams) = (Query::parse(args)?, Vec::new());
    let [name, consumer] = query.reader()?;
    let mut starts = Vec::new();
    // A refusal must come before the first change.
    for (key, id) in query.keys.iter().zip(query.ids) {
        groups::open(store, key, name)?;
        starts.push((id != ">").then(|| EntryId::parse(id)).transpose()?);
    }
    for (key, start) in query.keys.iter().zip(starts) {
        let (stream, mut group) = groups::open(store, key, name)?;
        let entries = match start {
            Some(after) => deliver_again(store, &query, &stream, &group, after)?,
            None => deliver(store, &query, &stream, &mut group)?,
        };
        let is_taking = start.is_none() && query.needs_acknowledgement;
        group.note_attempt(store, consumer, if is_taking { entries.len() } else { 0 })?;
        if start.is_some() || !entries.is_empty() {
            streams.push([key.clone().into(), Reply::Array(entries)]);
        }
    }
    Ok(reply(streams))
}

fn deliver(store: &mut Store, query: &Query, stream: &Stream, group: &mut Group) -> Outcome<Vec<Reply>> {
    let entries = stream.range(store, group.last_id.later(), Front, query.count)?;
    if entries.is_empty() {
        return Ok(Vec::new());
    }
    let ([_, consumer], progress) = (query.reader()?, Progress::of(store, stream)?);
    for entry in &entries {
        progress.advance(group, entry.id);
        if query.needs_acknowledgement {
            let pending = Pending {
                id: entry.id,
                consumer: consumer.clone(),
                delivered_at: store.now,
                deliveries: 1,
            };
            group.assign(store, &pending)?;
        }
    }
    group.save(store)?;
    Ok(entries.into_iter().map(Reply::from).collect())
}

/// Returns the consumer's pending entries. One that was deleted has no fields.
fn deliver_again(
    store: &mut Store,
    query: &Query,
    stream: &Stream,
    group: &Group,
    after: EntryId,
) -> Outcome<Vec<Reply>> {
    let ([_, consumer], mut replies) = (query.reader()?, Vec::new());
    let selection = Selection {
        consumer: Some(consumer),
        ..Selection::first(query.count, after.later())
    };
    for mut pending in group.pending(store, selection)? {
        let Some(entry) = stream.get(store, pending.id)? else {
            replies.push(Reply::array([pending.id.into(), Reply::NullArray]));
            continue;
        };
        pending.delivered_at = store.now;
        pending.deliveries = pending.deliveries.saturating_add(1);
        group.assign(store, &pending)?;
        replies.push(entry.into());
    }
    Ok(replies)
}

pub(super) fn wait_for_entries(args: &[Bytes]) -> Result<Option<Wait>, Error> {
    let query = Query::without_group(args)?;
    Ok(query.timeout.map(|timeout| Wait {
        timeout,
        awaited: Awaited::Entries {
            streams: query.keys.len(),
        },
        probes: Vec::new(),
    }))
}

/// A read of pending entries always has a reply, and so never waits.
pub(super) fn wait_in_group(args: &[Bytes]) -> Result<Option<Wait>, Error> {
    let query = Query::parse(args)?;
    let [group, _] = query.reader()?;
    let timeout = query.timeout.filter(|_| query.ids.iter().all(|id| id == ">"));
    let probe = |key: &Bytes| vec![Bytes::from(UNREAD), key.clone(), group.clone()];
    Ok(timeout.map(|timeout| Wait {
        timeout,
        awaited: Awaited::GroupEntries,
        probes: query.keys.iter().map(probe).collect(),
    }))
}

pub(super) fn last_id(store: &mut Store, args: &[Bytes]) -> Outcome {
    Ok(store
        .stream(&args[0])?
        .map_or(EntryId::MIN, |it| it.last_id)
        .into())
}

pub(super) fn unread(store: &mut Store, args: &[Bytes]) -> Outcome {
    let (stream, group) = groups::open(store, &args[0], &args[1])?;
    Ok(stream.count(store, group.last_id.later(), UNREAD_MAX)?.into())
}

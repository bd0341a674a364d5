//! Streams. This file has the commands for their entries.

mod groups;
mod info;
mod pending;
mod progress;
mod reads;

pub(crate) use reads::LAST_ID;

use super::arguments::{Options, at_least, integer, keyword, pairs};
use super::{Action, Outcome, Spec, blocking, ensure, read, write};
use crate::error::Error;
use crate::resp::Reply;
use crate::store::End::{self, Back, Front};
use crate::store::{EntryId, Store, Stream};
use bytes::Bytes;
use orion_engine::database::Access;

pub(super) const COMMANDS: &[Spec] = &[
    read("xlen", 2, |store, args| {
        Ok(store.stream(&args[0])?.map_or(0, |it| it.length).into())
    }),
    read("xrange", -4, |store, args| range(store, args, Front)),
    read("xrevrange", -4, |store, args| range(store, args, Back)),
    read("xinfo", -3, info::xinfo),
    read("xpending", -3, pending::xpending),
    write("xadd", -5, xadd),
    write("xtrim", -4, xtrim),
    write("xdel", -3, xdel),
    write("xsetid", -3, xsetid),
    write("xgroup", -4, groups::xgroup),
    write("xack", -4, pending::xack),
    write("xclaim", -6, pending::xclaim),
    write("xautoclaim", -6, pending::xautoclaim),
    blocking("xreadgroup", -7, reads::wait_in_group, reads::xreadgroup),
    Spec {
        name: "xread",
        arity: -4,
        action: Action::Blocking(Access::Read, reads::wait_for_entries, reads::xread),
    },
];

/// What blocked connections ask. These are commands, so that they can run on another node.
pub(super) const PROBES: &[Spec] = &[
    read(reads::LAST_ID, 2, reads::last_id),
    read(reads::UNREAD, 3, reads::unread),
];

/// LIMIT: the entries that one command trims with `~` and without `LIMIT`, as in Redis.
const TRIMMED_MAX: i64 = 10_000;

/// The options of `XADD` and `XTRIM`.
#[derive(Default)]
struct Trim {
    keep: Option<Keep>,
    is_approximate: bool,
    limit: Option<i64>,
    needs_stream: bool,
}

#[derive(Clone, Copy)]
enum Keep {
    Newest(i64),
    From(EntryId),
}

impl Trim {
    /// Takes options up to the first word that is none.
    fn parse(options: &mut Options) -> Result<Trim, Error> {
        let mut trim = Trim::default();
        while let Some(name) = options.name_among(&["maxlen", "minid", "limit", "nomkstream"]) {
            match name {
                "limit" => trim.limit = Some(at_least(0, options.value()?)?),
                "nomkstream" => trim.needs_stream = true,
                _ => {
                    ensure(trim.keep.is_none(), "only one MAXLEN or MINID is allowed")?;
                    trim.is_approximate = options.name_among(&["~", "="]) == Some("~");
                    trim.keep = Some(match name {
                        "maxlen" => Keep::Newest(at_least(0, options.value()?)?),
                        _ => Keep::From(EntryId::parse(options.value()?)?),
                    });
                }
            }
        }
        ensure(
            trim.limit.is_none() || trim.is_approximate,
            "syntax error, LIMIT needs MAXLEN or MINID with ~",
        )?;
        Ok(trim)
    }

    /// Returns the number of deleted entries.
    fn apply(&self, store: &mut Store, stream: &mut Stream) -> Outcome<i64> {
        let limit = match self.limit {
            None if self.is_approximate => TRIMMED_MAX,
            None | Some(0) => i64::MAX,
            Some(limit) => limit,
        };
        let (last, count) = match self.keep {
            Some(Keep::Newest(kept)) if stream.length > kept => (Some(EntryId::MAX), stream.length - kept),
            Some(Keep::From(first)) => (first.previous(), limit),
            _ => (None, 0),
        };
        let Some(last) = last else { return Ok(0) };
        Ok(stream.delete(store, EntryId::MIN..=last, count.min(limit))?)
    }
}

/// How `XADD` chooses its id.
#[derive(Clone, Copy, PartialEq)]
enum NewId {
    Now,
    At(u64),
    Exactly(EntryId),
}

impl NewId {
    fn parse(word: &[u8]) -> Result<NewId, Error> {
        Ok(match word.strip_suffix(b"-*") {
            _ if word == b"*" => NewId::Now,
            Some(millis) if !millis.contains(&b'-') => NewId::At(EntryId::parse(millis)?.millis()),
            _ => NewId::Exactly(EntryId::parse(word)?),
        })
    }

    /// The id is above `last` even if the clock went back, as it may after a change of leader.
    fn after(self, last: EntryId, now: i64) -> Result<EntryId, Error> {
        let next = last.next();
        let next = next.ok_or_else(|| Error::new("the stream has exhausted the last possible ID"))?;
        let id = match self {
            NewId::Now => next.max(EntryId::new(now as u64, 0)),
            NewId::At(millis) if millis == next.millis() => next,
            NewId::At(millis) => EntryId::new(millis, 0),
            NewId::Exactly(id) => id,
        };
        let message = "The ID specified in XADD is equal or smaller than the target stream top item";
        ensure(id > last, message).map(|()| id)
    }
}

fn xadd(store: &mut Store, args: &[Bytes]) -> Outcome {
    let mut options = Options(&args[1..]);
    let trim = Trim::parse(&mut options)?;
    let new_id = NewId::parse(options.value()?)?;
    let fields = pairs(options.0).map_err(|_| Error::arity("xadd"))?.as_flattened();
    ensure(
        new_id != NewId::Exactly(EntryId::MIN),
        "The ID specified in XADD must be greater than 0-0",
    )?;
    let mut stream = match store.stream(&args[0])? {
        Some(stream) => stream,
        None if trim.needs_stream => return Ok(Reply::Null),
        None => store.create_stream(&args[0])?,
    };
    let id = new_id.after(stream.last_id, store.now)?;
    stream.append(store, id, fields)?;
    trim.apply(store, &mut stream)?;
    stream.save(store)?;
    Ok(id.into())
}

fn xtrim(store: &mut Store, args: &[Bytes]) -> Outcome {
    let mut options = Options(&args[1..]);
    let trim = Trim::parse(&mut options)?;
    if !options.0.is_empty() || trim.keep.is_none() || trim.needs_stream {
        return Err(Error::syntax().into());
    }
    let Some(mut stream) = store.stream(&args[0])? else {
        return Ok(Reply::Integer(0));
    };
    let deleted = trim.apply(store, &mut stream)?;
    if deleted > 0 {
        stream.save(store)?;
    }
    Ok(deleted.into())
}

fn entry_ids(words: &[Bytes]) -> Result<Vec<EntryId>, Error> {
    words.iter().map(|word| EntryId::parse(word)).collect()
}

fn xdel(store: &mut Store, args: &[Bytes]) -> Outcome {
    let Some(mut stream) = store.stream(&args[0])? else {
        return Ok(Reply::Integer(0));
    };
    let length = stream.length;
    for id in entry_ids(&args[1..])? {
        if stream.delete(store, id..=id, 1)? > 0 {
            stream.max_deleted_id = stream.max_deleted_id.max(id);
        }
    }
    if stream.length < length {
        stream.save(store)?;
    }
    Ok((length - stream.length).into())
}

fn range(store: &mut Store, args: &[Bytes], from: End) -> Outcome {
    let ids = match from {
        Front => EntryId::parse_range(&args[1], &args[2])?,
        Back => EntryId::parse_range(&args[2], &args[1])?,
    };
    let (mut options, mut count) = (Options(&args[3..]), i64::MAX);
    while let Some(name) = options.name() {
        ensure(name == "count", "syntax error")?;
        count = integer(options.value()?)?;
    }
    Ok(match store.stream(&args[0])? {
        None => Reply::Array(Vec::new()),
        Some(_) if count <= 0 => Reply::NullArray,
        Some(stream) => Reply::array(stream.range(store, ids, from, count)?),
    })
}

fn existing(store: &mut Store, key: &Bytes) -> Outcome<Stream> {
    Ok(store.stream(key)?.ok_or_else(|| Error::new("no such key"))?)
}

fn xsetid(store: &mut Store, args: &[Bytes]) -> Outcome {
    let (id, mut entries_added, mut max_deleted_id) = (EntryId::parse(&args[1])?, None, EntryId::MIN);
    for option in args[2..].chunks(2) {
        match (keyword(&option[0]).as_str(), option.get(1)) {
            ("entriesadded", Some(count)) => entries_added = Some(at_least(0, count)?),
            ("maxdeletedid", Some(id)) => max_deleted_id = EntryId::parse(id)?,
            _ => return Err(Error::syntax().into()),
        }
    }
    let too_small = "the ID is smaller than that of a present or deleted entry";
    ensure(id >= max_deleted_id, too_small)?;
    let mut stream = existing(store, &args[0])?;
    ensure(
        id >= stream.max_deleted_id.max(stream.edge(store, Back)?),
        too_small,
    )?;
    ensure(
        entries_added.is_none_or(|count| count >= stream.length),
        "ENTRIESADDED is smaller than the stream's length",
    )?;
    stream.last_id = id;
    stream.entries_added = entries_added.unwrap_or(stream.entries_added);
    if max_deleted_id != EntryId::MIN {
        stream.max_deleted_id = max_deleted_id;
    }
    stream.save(store)?;
    Ok(Reply::OK)
}

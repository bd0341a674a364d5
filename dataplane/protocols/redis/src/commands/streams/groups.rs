//! `XGROUP`.

use crate::commands::Outcome;
use crate::commands::arguments::{Options, at_least, keyword};
use crate::error::{Error, quote};
use crate::resp::Reply;
use crate::store::{EntryId, Group, Store, Stream};
use bytes::Bytes;

/// Finds a group that must exist.
pub(super) fn open(store: &mut Store, key: &Bytes, name: &Bytes) -> Outcome<(Stream, Group)> {
    let stream = store.stream(key)?.ok_or_else(|| no_group(key, name))?;
    let group = group_of(store, &stream, name)?;
    Ok((stream, group))
}

pub(super) fn group_of(store: &mut Store, stream: &Stream, name: &Bytes) -> Outcome<Group> {
    Ok(stream
        .group(store, name)?
        .ok_or_else(|| no_group(&stream.key, name))?)
}

fn no_group(key: &[u8], name: &[u8]) -> Error {
    let message = format!("No such key '{}' or consumer group '{}'", quote(key), quote(name));
    Error::Redis("NOGROUP", message)
}

fn no_stream() -> Error {
    Error::new("The XGROUP subcommand requires the key to exist. XGROUP CREATE with MKSTREAM creates it.")
}

pub(super) fn xgroup(store: &mut Store, args: &[Bytes]) -> Outcome {
    let (key, name) = (&args[1], &args[2]);
    let stream = |store: &mut Store| -> Outcome<Stream> { Ok(store.stream(key)?.ok_or_else(no_stream)?) };
    match (keyword(&args[0]).as_str(), &args[3..]) {
        ("create", [id, options @ ..]) => create(store, args, id, Position::parse(options)?),
        ("setid", [id, options @ ..]) => {
            let position = Position::parse(options)?;
            if position.creates_stream {
                return Err(Error::syntax().into());
            }
            let stream = stream(store)?;
            let mut group = group_of(store, &stream, name)?;
            group.last_id = match &id[..] {
                b"$" => stream.last_id,
                b"-" => EntryId::MIN,
                b"+" => EntryId::MAX,
                id => EntryId::parse(id)?,
            };
            group.entries_read = position.entries_read;
            group.save(store)?;
            Ok(Reply::OK)
        }
        ("destroy", []) => {
            let group = stream(store)?.group(store, name)?;
            Ok(group.map(|it| it.destroy(store)).transpose()?.is_some().into())
        }
        (subcommand @ ("createconsumer" | "delconsumer"), [consumer]) => {
            let stream = stream(store)?;
            let group = group_of(store, &stream, name)?;
            Ok(match subcommand {
                "createconsumer" => group.add_consumer(store, consumer)?.into(),
                _ => group.remove_consumer(store, consumer)?.into(),
            })
        }
        _ => Err(Error::subcommand("xgroup", &args[0]).into()),
    }
}

/// The options after a group's id.
#[derive(Default)]
struct Position {
    creates_stream: bool,
    entries_read: Option<i64>,
}

impl Position {
    fn parse(words: &[Bytes]) -> Result<Position, Error> {
        let (mut options, mut position) = (Options(words), Position::default());
        while let Some(name) = options.name() {
            match name.as_str() {
                "mkstream" => position.creates_stream = true,
                "entriesread" => {
                    position.entries_read = Some(at_least(-1, options.value()?)?).filter(|it| *it >= 0)
                }
                _ => return Err(Error::syntax()),
            }
        }
        Ok(position)
    }
}

fn create(store: &mut Store, args: &[Bytes], id: &Bytes, position: Position) -> Outcome {
    let (key, name) = (&args[1], &args[2]);
    let stream = store.stream(key)?;
    let id = (id != "$").then(|| EntryId::parse(id)).transpose()?;
    let stream = match stream {
        Some(stream) => stream,
        None if position.creates_stream => store.create_stream(key)?,
        None => return Err(no_stream().into()),
    };
    if stream.group(store, name)?.is_some() {
        return Err(Error::Redis("BUSYGROUP", "Consumer Group name already exists".into()).into());
    }
    let group = Group {
        key: key.clone(),
        name: name.clone(),
        last_id: id.unwrap_or(stream.last_id),
        entries_read: position.entries_read,
    };
    group.save(store)?;
    Ok(Reply::OK)
}

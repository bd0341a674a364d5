//! `XINFO`.

use super::progress::Progress;
use super::{existing, groups};
use crate::commands::Outcome;
use crate::commands::arguments::{integer, keyword};
use crate::error::Error;
use crate::resp::Reply;
use crate::store::End::{Back, Front};
use crate::store::{Consumer, EntryId, Group, Pending, Selection, Store, Stream};
use bytes::Bytes;

/// The entries that `XINFO STREAM … FULL` shows of each list, unless it has a `COUNT`.
const DEFAULT_COUNT: i64 = 10;

type Fields = Vec<(&'static str, Reply)>;

fn map(fields: Fields) -> Reply {
    Reply::Map(Vec::from_iter(
        fields.into_iter().map(|(name, value)| [Reply::text(name), value]),
    ))
}

pub(super) fn xinfo(store: &mut Store, args: &[Bytes]) -> Outcome {
    let stream = existing(store, &args[1])?;
    let is = |word: &Bytes, name: &str| keyword(word) == name;
    match (keyword(&args[0]).as_str(), &args[2..]) {
        ("stream", []) => brief(store, &stream),
        ("stream", [flag]) if is(flag, "full") => full(store, &stream, DEFAULT_COUNT),
        ("stream", [flag, option, count]) if is(flag, "full") && is(option, "count") => {
            let count = match integer(count)? {
                ..0 => DEFAULT_COUNT,
                0 => i64::MAX,
                count => count,
            };
            full(store, &stream, count)
        }
        ("groups", []) => list_groups(store, &stream),
        ("consumers", [name]) => {
            let consumers = groups::group_of(store, &stream, name)?.consumers(store)?;
            let since = |time: i64| (store.now - time).max(0);
            Ok(Reply::array(consumers.into_iter().map(|it| {
                map(vec![
                    ("name", it.name.into()),
                    ("pending", it.pending.into()),
                    ("idle", since(it.seen_at).into()),
                    ("inactive", it.active_at.map_or(-1, since).into()),
                ])
            })))
        }
        _ => Err(Error::subcommand("xinfo", &args[0]).into()),
    }
}

/// There is no radix tree, but clients expect its fields.
fn head(stream: &Stream, progress: &Progress) -> Fields {
    vec![
        ("length", stream.length.into()),
        ("radix-tree-keys", Reply::Integer(0)),
        ("radix-tree-nodes", Reply::Integer(0)),
        ("last-generated-id", stream.last_id.into()),
        ("max-deleted-entry-id", stream.max_deleted_id.into()),
        ("entries-added", stream.entries_added.into()),
        ("recorded-first-entry-id", progress.first_id.into()),
    ]
}

fn position(group: &Group, progress: &Progress) -> Fields {
    vec![
        ("last-delivered-id", group.last_id.into()),
        ("entries-read", group.entries_read.into()),
        ("lag", progress.lag(group).into()),
    ]
}

fn count_pending(consumers: &[Consumer]) -> Reply {
    Reply::Integer(consumers.iter().map(|it| it.pending).sum())
}

fn brief(store: &mut Store, stream: &Stream) -> Outcome {
    let mut fields = head(stream, &Progress::of(store, stream)?);
    fields.push(("groups", stream.groups(store)?.len().into()));
    for (name, end) in [("first-entry", Front), ("last-entry", Back)] {
        fields.push((name, stream.range(store, EntryId::ALL, end, 1)?.pop().into()));
    }
    Ok(map(fields))
}

fn list_groups(store: &mut Store, stream: &Stream) -> Outcome {
    let (progress, mut replies) = (Progress::of(store, stream)?, Vec::new());
    for group in stream.groups(store)? {
        let consumers = group.consumers(store)?;
        let mut fields: Fields = vec![
            ("name", group.name.clone().into()),
            ("consumers", consumers.len().into()),
            ("pending", count_pending(&consumers)),
        ];
        fields.extend(position(&group, &progress));
        replies.push(map(fields));
    }
    Ok(Reply::Array(replies))
}

fn full(store: &mut Store, stream: &Stream, count: i64) -> Outcome {
    let (progress, mut groups) = (Progress::of(store, stream)?, Vec::new());
    for group in stream.groups(store)? {
        let consumers = group.consumers(store)?;
        let mut fields: Fields = vec![("name", group.name.clone().into())];
        fields.extend(position(&group, &progress));
        fields.push(("pel-count", count_pending(&consumers)));
        fields.push(("pending", list_pending(store, &group, None, count)?));
        let mut described = Vec::new();
        for consumer in consumers {
            described.push(map(vec![
                ("name", consumer.name.clone().into()),
                ("seen-time", consumer.seen_at.into()),
                ("active-time", consumer.active_at.unwrap_or(-1).into()),
                ("pel-count", consumer.pending.into()),
                (
                    "pending",
                    list_pending(store, &group, Some(&consumer.name), count)?,
                ),
            ]));
        }
        fields.push(("consumers", Reply::Array(described)));
        groups.push(map(fields));
    }
    let mut fields = head(stream, &progress);
    fields.push((
        "entries",
        Reply::array(stream.range(store, EntryId::ALL, Front, count)?),
    ));
    fields.push(("groups", Reply::Array(groups)));
    Ok(map(fields))
}

fn list_pending(store: &mut Store, group: &Group, consumer: Option<&Bytes>, count: i64) -> Outcome {
    let selection = Selection {
        consumer,
        ..Selection::first(count, EntryId::ALL)
    };
    let describe = |it: Pending| {
        let mut items: Vec<Reply> = vec![it.id.into()];
        items.extend(consumer.is_none().then_some(Reply::Bulk(it.consumer)));
        items.extend([it.delivered_at, it.deliveries].map(Reply::Integer));
        Reply::Array(items)
    };
    Ok(Reply::array(
        group.pending(store, selection)?.into_iter().map(describe),
    ))
}

//! `SCAN` and its variants for collections.
//!
//! A cursor is the id of the next row. A scan goes from the highest id down, so it ends even if rows are
//! added all the time, and it may continue on any node.

use super::arguments::{Options, at_least, keyword};
use super::{Outcome, Spec, read};
use crate::error::Error;
use crate::glob;
use crate::resp::Reply;
use crate::store::{Element, HASH, IS_LIVE, Layout, SET, SORTED_SET, Store, bytes};
use bytes::Bytes;
use orion_api::Value::{self, Integer};

/// LIMIT: the rows of one page. `COUNT` is only a hint.
const COUNT_MAX: i64 = 10_000;

pub(super) const COMMANDS: &[Spec] = &[
    read("scan", -2, scan_keys),
    read("hscan", -3, |store, args| scan(store, args, HASH)),
    read("sscan", -3, |store, args| scan(store, args, SET)),
    read("zscan", -3, |store, args| scan(store, args, SORTED_SET)),
];

struct Page<'a> {
    count: i64,
    pattern: &'a [u8],
    kind: Option<Value>,
    has_values: bool,
}

impl<'a> Page<'a> {
    fn parse(mut options: Options<'a>, layout: Option<&Layout>) -> Result<Page<'a>, Error> {
        let has_values = layout.is_some_and(|layout| layout != SET);
        let mut page = Page {
            count: 10,
            pattern: b"*",
            kind: None,
            has_values,
        };
        while let Some(name) = options.name() {
            match name.as_str() {
                "count" => page.count = at_least(1, options.value()?)?.min(COUNT_MAX),
                "match" => page.pattern = glob::check(options.value()?)?,
                "type" if layout.is_none() => page.kind = Some(Value::Text(keyword(options.value()?))),
                "novalues" if layout == Some(HASH) => page.has_values = false,
                _ => return Err(Error::syntax()),
            }
        }
        Ok(page)
    }

    /// `rows` also has the first row of the next page, if there is one.
    fn reply(&self, mut rows: Vec<Element>) -> Reply {
        let cursor = rows.get(self.count as usize).map_or(0, |next| next.id.max(0));
        rows.truncate(self.count as usize);
        let mut items = Vec::new();
        for row in rows.into_iter().rev() {
            if self.kind.as_ref().is_none_or(|kind| *kind == row.value)
                && glob::matches(self.pattern, &row.name)
            {
                items.push(row.name);
                items.extend(self.has_values.then(|| bytes(row.value)));
            }
        }
        Reply::array([Reply::text(cursor.to_string()), Reply::array(items)])
    }
}

fn highest_id(cursor: &[u8]) -> Result<Value, Error> {
    match str::from_utf8(cursor)
        .ok()
        .and_then(|text| text.parse::<u64>().ok())
    {
        None => Err(Error::new("invalid cursor")),
        Some(0) => Ok(Integer(i64::MAX)),
        Some(id) => Ok(Integer(id.try_into().unwrap_or(i64::MAX))),
    }
}

fn scan_keys(store: &mut Store, args: &[Bytes]) -> Outcome {
    let (id, page) = (highest_id(&args[0])?, Page::parse(Options(&args[1..]), None)?);
    let sql = format!(
        "SELECT id, key, type FROM redis_keys WHERE {IS_LIVE} AND id <= ?2 ORDER BY id DESC LIMIT ?3 + 1"
    );
    let rows = store.rows(&sql, [Integer(store.now), id, Integer(page.count)])?;
    Ok(page.reply(rows.into_iter().map(Element::read).collect()))
}

fn scan(store: &mut Store, args: &[Bytes], layout: &'static Layout) -> Outcome {
    let (id, collection) = (highest_id(&args[1])?, store.open(layout, &args[0])?);
    // Redis ignores the options if the key is missing.
    let options = if collection.length == 0 { &[] } else { &args[2..] };
    let page = Page::parse(Options(options), Some(layout))?;
    let clause = "AND id <= ? ORDER BY id DESC LIMIT ? + 1";
    Ok(page.reply(collection.select(store, clause, &[id, Integer(page.count)])?))
}

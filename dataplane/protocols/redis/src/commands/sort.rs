//! `SORT` and `SORT_RO`.

use super::arguments::{Options, integer};
use super::{Outcome, Spec, ensure, read, write};
use crate::error::{Error, Failure};
use crate::number;
use crate::resp::Reply;
use crate::store::{Element, HASH, LIST, SET, SORTED_SET, Store, bytes};
use bytes::Bytes;
use orion_api::Value::Integer;

pub(super) const COMMANDS: &[Spec] = &[
    write("sort", -2, |store, args| Sort::parse(args)?.run(store)),
    read("sort_ro", -2, |store, args| {
        let sort = Sort::parse(args)?;
        ensure(sort.destination.is_none(), "syntax error")?;
        sort.run(store)
    }),
];

#[derive(Default)]
struct Sort<'a> {
    key: Bytes,
    by: Option<&'a Bytes>,
    /// A `BY` pattern has no `*`.
    keeps_order: bool,
    gets: Vec<&'a Bytes>,
    offset: usize,
    count: Option<usize>,
    is_descending: bool,
    is_alphabetical: bool,
    destination: Option<&'a Bytes>,
}

/// What an item is sorted by. Between equal weights, the item itself decides.
#[derive(PartialEq, PartialOrd)]
enum Weight {
    Number(f64),
    Text(Option<Bytes>),
}

impl<'a> Sort<'a> {
    fn parse(args: &'a [Bytes]) -> Result<Sort<'a>, Error> {
        let (mut options, mut sort) = (Options(&args[1..]), Sort::default());
        sort.key = args[0].clone();
        while let Some(name) = options.name() {
            match name.as_str() {
                "asc" => sort.is_descending = false,
                "desc" => sort.is_descending = true,
                "alpha" => sort.is_alphabetical = true,
                "limit" => {
                    sort.offset = integer(options.value()?)?.max(0) as usize;
                    sort.count = integer(options.value()?)?.try_into().ok();
                }
                "store" => sort.destination = Some(options.value()?),
                "get" => sort.gets.push(options.value()?),
                "by" => sort.keeps_order |= !sort.by.insert(options.value()?).contains(&b'*'),
                _ => return Err(Error::syntax()),
            }
        }
        Ok(sort)
    }

    fn run(&self, store: &mut Store) -> Outcome {
        let mut values = Vec::new();
        let items = self.sorted(store)?.into_iter().skip(self.offset);
        for item in items.take(self.count.unwrap_or(usize::MAX)) {
            store.charge(self.gets.len() * size_of::<Reply>())?;
            for pattern in &self.gets {
                values.push(look_up(store, pattern, &item)?);
            }
            values.extend(self.gets.is_empty().then_some(Some(item)));
        }
        let Some(destination) = self.destination else {
            return Ok(Reply::array(values));
        };
        let items = Vec::from_iter((0..).zip(values).map(|(position, value)| Element {
            id: 0,
            name: value.unwrap_or_default(),
            value: Integer(position),
        }));
        store.replace(LIST, destination, &items)?;
        Ok(items.len().into())
    }

    fn sorted(&self, store: &mut Store) -> Outcome<Vec<Bytes>> {
        let found = store.find(&self.key)?.and_then(|entry| entry.layout);
        let layout = found.filter(|it| [SET, SORTED_SET].contains(it)).unwrap_or(LIST);
        let elements = store.open(layout, &self.key)?.all(store)?;
        let mut items = Vec::from_iter(elements.into_iter().map(|element| element.name));
        if !self.keeps_order {
            let weigh = |item: Bytes| Ok((self.weight(store, &item)?, item));
            let mut weighted = items.into_iter().map(weigh).collect::<Outcome<Vec<_>>>()?;
            weighted.sort_by(|a, b| a.partial_cmp(b).expect("no weight is NaN"));
            items = weighted.into_iter().map(|(_, item)| item).collect();
        } else if layout == SET {
            // A set has no order, and Redis uses this one where the result is stored.
            items.sort();
        }
        if self.is_descending {
            items.reverse();
        }
        Ok(items)
    }

    fn weight(&self, store: &mut Store, item: &Bytes) -> Outcome<Weight> {
        let text = match self.by {
            Some(pattern) => look_up(store, pattern, item)?,
            None => Some(item.clone()),
        };
        if self.is_alphabetical {
            return Ok(Weight::Text(text));
        }
        let number = match text.as_deref().unwrap_or_default() {
            [] => Some(0.0),
            text => number::float(text.trim_ascii_start()),
        };
        let number = number.ok_or_else(|| Error::new("One or more scores can't be converted into double"))?;
        Ok(Weight::Number(number))
    }
}

/// Resolves `#`, `prefix*suffix` or `prefix*suffix->field` for an item.
fn look_up(store: &mut Store, pattern: &Bytes, item: &Bytes) -> Outcome<Option<Bytes>> {
    store.charge(pattern.len() + item.len())?;
    let Some(star) = pattern.iter().position(|byte| *byte == b'*') else {
        return Ok((pattern == "#").then(|| item.clone()));
    };
    let rest = pattern.slice(star + 1..);
    let arrow = rest.windows(3).position(|it| it.starts_with(b"->"));
    let key = Bytes::from([&pattern[..star], &item[..], &rest[..arrow.unwrap_or(rest.len())]].concat());
    let found = match arrow {
        None => store.string(&key).map(|(value, _)| value),
        Some(arrow) => store.open(HASH, &key).and_then(|hash| {
            let field = hash.get(store, &rest.slice(arrow + 2..))?;
            Ok(field.map(|field| bytes(field.value)))
        }),
    };
    match found {
        Err(Failure::Refused(_)) => Ok(None),
        found => found,
    }
}

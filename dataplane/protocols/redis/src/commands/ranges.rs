//! Ranges of sorted sets: by rank, by score, or by the members' bytes.

use super::arguments::{Options, integer};
use super::collections::with_values;
use super::{Outcome, Spec, ensure, read, write};
use crate::error::Error;
use crate::number;
use crate::resp::Reply;
use crate::store::End::{self, Back, Front};
use crate::store::{Collection, Element, SORTED_SET, Store};
use bytes::Bytes;
use orion_api::Value::{self, Blob, Integer, Real};

pub(super) const COMMANDS: &[Spec] = &[
    read("zrange", -4, |store, args| range(store, args, None)),
    read("zrevrange", -4, |store, args| {
        range(store, args, Some((By::Rank, Back)))
    }),
    read("zrangebyscore", -4, |store, args| {
        range(store, args, Some((By::Score, Front)))
    }),
    read("zrevrangebyscore", -4, |store, args| {
        range(store, args, Some((By::Score, Back)))
    }),
    read("zrangebylex", -4, |store, args| {
        range(store, args, Some((By::Lex, Front)))
    }),
    read("zrevrangebylex", -4, |store, args| {
        range(store, args, Some((By::Lex, Back)))
    }),
    read("zcount", 4, |store, args| count(store, args, By::Score)),
    read("zlexcount", 4, |store, args| count(store, args, By::Lex)),
    write("zrangestore", -5, zrangestore),
    write("zremrangebyrank", 4, zremrangebyrank),
    write("zremrangebyscore", 4, |store, args| {
        remove(store, args, By::Score)
    }),
    write("zremrangebylex", 4, |store, args| remove(store, args, By::Lex)),
];

#[derive(Clone, Copy, PartialEq)]
enum By {
    Rank,
    Score,
    Lex,
}

/// The options of `ZRANGE`.
struct Query {
    by: By,
    from: End,
    offset: i64,
    /// Negative for no limit.
    limit: i64,
    has_scores: bool,
}

impl Query {
    /// `implied` is what the name of an older command says in place of options.
    fn parse(mut options: Options, implied: Option<(By, End)>) -> Result<Query, Error> {
        let ((mut by, mut from), mut offset, mut limit, mut has_scores) = (implied.unzip(), 0, -1, false);
        while let Some(name) = options.name() {
            match name.as_str() {
                "withscores" => has_scores = true,
                "limit" => (offset, limit) = (integer(options.value()?)?, integer(options.value()?)?),
                "rev" if from.is_none() => from = Some(Back),
                "byscore" if by.is_none() => by = Some(By::Score),
                "bylex" if by.is_none() => by = Some(By::Lex),
                _ => return Err(Error::syntax()),
            }
        }
        let (by, from) = (by.unwrap_or(By::Rank), from.unwrap_or(Front));
        ensure(by != By::Rank || limit == -1, "LIMIT needs BYSCORE or BYLEX")?;
        ensure(
            by != By::Lex || !has_scores,
            "WITHSCORES cannot be combined with BYLEX",
        )?;
        Ok(Query {
            by,
            from,
            offset,
            limit,
            has_scores,
        })
    }

    /// Runs the query for the arguments `key start stop`.
    fn run(&self, store: &mut Store, args: &[Bytes]) -> Outcome<Vec<Element>> {
        let (key, start, stop) = (&args[0], &args[1], &args[2]);
        if self.by == By::Rank {
            let (start, stop, set) = (integer(start)?, integer(stop)?, store.open(SORTED_SET, key)?);
            return Ok(set.slice(store, self.from, set.span(start, stop))?);
        }
        let bounds = if self.from == Front {
            [start, stop]
        } else {
            [stop, start]
        };
        let (set, mut filter) = Filter::open(store, key, self.by, bounds)?;
        filter.clause += &set.window(self.from);
        filter
            .args
            .extend([if self.offset < 0 { 0 } else { self.limit }, self.offset].map(Integer));
        Ok(set.select(store, &filter.clause, &filter.args)?)
    }
}

/// The SQL condition for a range of scores or members.
#[derive(Default)]
struct Filter {
    clause: String,
    args: Vec<Value>,
}

impl Filter {
    fn open(
        store: &mut Store,
        key: &Bytes,
        by: By,
        [min, max]: [&Bytes; 2],
    ) -> Outcome<(Collection, Filter)> {
        let mut filter = Filter::default();
        let add = if by == By::Lex {
            Filter::add_member
        } else {
            Filter::add_score
        };
        add(&mut filter, '>', min)?;
        add(&mut filter, '<', max)?;
        let set = store.open(SORTED_SET, key)?;
        // Such ranges are meant for sets with a single score. Naming it lets SQLite seek in the index.
        if by == By::Lex
            && let Some(lowest) = set.first(store, Front, 1)?.pop()
            && set
                .first(store, Back, 1)?
                .iter()
                .all(|highest| highest.value == lowest.value)
        {
            filter.add("score =", lowest.value);
        }
        Ok((set, filter))
    }

    fn add(&mut self, comparison: &str, value: Value) {
        self.clause.extend(["AND ", comparison, " ? "]);
        self.args.push(value);
    }

    fn add_score(&mut self, operator: char, bound: &Bytes) -> Result<(), Error> {
        let (or_equal, score) = bound
            .strip_prefix(b"(")
            .map_or(("=", &bound[..]), |score| ("", score));
        let score = number::float(score).ok_or_else(|| Error::new("min or max is not a float"))?;
        self.add(&format!("score {operator}{or_equal}"), Real(score));
        Ok(())
    }

    fn add_member(&mut self, operator: char, bound: &Bytes) -> Result<(), Error> {
        match (&bound[..], operator) {
            (b"-", '>') | (b"+", '<') => {}
            (b"-" | b"+", _) => self.clause += "AND 0 ",
            ([b'(', ..], _) => self.add(
                &format!("CAST(member AS BLOB) {operator}"),
                Blob(bound.slice(1..)),
            ),
            ([b'[', ..], _) => self.add(
                &format!("CAST(member AS BLOB) {operator}="),
                Blob(bound.slice(1..)),
            ),
            _ => return Err(Error::new("min and max must be - or +, or start with ( or [")),
        }
        Ok(())
    }
}

fn range(store: &mut Store, args: &[Bytes], implied: Option<(By, End)>) -> Outcome {
    let query = Query::parse(Options(&args[3..]), implied)?;
    let members = query.run(store, args)?;
    Ok(if query.has_scores {
        with_values(members)
    } else {
        Reply::array(members)
    })
}

fn zrangestore(store: &mut Store, args: &[Bytes]) -> Outcome {
    let query = Query::parse(Options(&args[4..]), None)?;
    ensure(!query.has_scores, "ZRANGESTORE does not take WITHSCORES")?;
    let members = query.run(store, &args[1..])?;
    store.replace(SORTED_SET, &args[0], &members)?;
    Ok(members.len().into())
}

fn count(store: &mut Store, args: &[Bytes], by: By) -> Outcome {
    let (set, filter) = Filter::open(store, &args[0], by, [&args[1], &args[2]])?;
    Ok(set.count(store, &filter.clause, &filter.args)?.into())
}

fn remove(store: &mut Store, args: &[Bytes], by: By) -> Outcome {
    let (set, filter) = Filter::open(store, &args[0], by, [&args[1], &args[2]])?;
    Ok(set.delete(store, &filter.clause, &filter.args)?.into())
}

fn zremrangebyrank(store: &mut Store, args: &[Bytes]) -> Outcome {
    let (start, stop) = (integer(&args[1])?, integer(&args[2])?);
    let set = store.open(SORTED_SET, &args[0])?;
    Ok(set.delete_slice(store, Front, set.span(start, stop))?.into())
}

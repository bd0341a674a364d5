//! Single members of sorted sets. See also `ranges` and `algebra`.

use super::arguments::{flag, float, keyword, optional_count, pairs};
use super::collections::{
    get, get_each, length, pop_any, pop_many, pop_many_now, random, remove, value, wait_for_any,
    wait_for_many, with_values,
};
use super::{Outcome, Spec, Wait, blocking, ensure, read, write};
use crate::error::Error;
use crate::resp::Reply;
use crate::store::End::{self, Back, Front};
use crate::store::{Element, SORTED_SET, Store};
use bytes::Bytes;
use orion_api::Value::{Blob, Integer, Real};

pub(super) const COMMANDS: &[Spec] = &[
    read("zcard", 2, |store, args| length(store, args, SORTED_SET)),
    read("zscore", 3, |store, args| get(store, args, SORTED_SET).map(value)),
    read("zmscore", -3, |store, args| {
        get_each(store, args, SORTED_SET, value)
    }),
    read("zrank", -3, |store, args| rank(store, args, Front)),
    read("zrevrank", -3, |store, args| rank(store, args, Back)),
    read("zrandmember", -2, |store, args| random(store, args, SORTED_SET)),
    write("zadd", -4, zadd),
    write("zincrby", 4, zincrby),
    write("zrem", -3, |store, args| remove(store, args, SORTED_SET)),
    write("zpopmin", -2, |store, args| pop(store, args, Front)),
    write("zpopmax", -2, |store, args| pop(store, args, Back)),
    write("zmpop", -4, |store, args| pop_many(store, args, SORTED_SET)),
    blocking("bzpopmin", -3, wait, |store, args| {
        pop_any(store, args, SORTED_SET, Front)
    }),
    blocking("bzpopmax", -3, wait, |store, args| {
        pop_any(store, args, SORTED_SET, Back)
    }),
    blocking(
        "bzmpop",
        -5,
        |args| wait_for_many(args, SORTED_SET),
        |store, args| pop_many_now(store, args, SORTED_SET),
    ),
];

fn wait(args: &[Bytes]) -> Result<Option<Wait>, Error> {
    wait_for_any(args, SORTED_SET)
}

/// The options of `ZADD`.
#[derive(Default)]
struct Flags {
    nx: bool,
    xx: bool,
    gt: bool,
    lt: bool,
    ch: bool,
    incr: bool,
}

impl Flags {
    /// Returns the flags, and the arguments that follow them.
    fn parse(mut words: &[Bytes]) -> Result<(Flags, &[Bytes]), Error> {
        let mut flags = Flags::default();
        while let [word, rest @ ..] = words {
            match keyword(word).as_str() {
                "nx" => flags.nx = true,
                "xx" => flags.xx = true,
                "gt" => flags.gt = true,
                "lt" => flags.lt = true,
                "ch" => flags.ch = true,
                "incr" => flags.incr = true,
                _ => break,
            }
            words = rest;
        }
        ensure(
            !(flags.nx && (flags.xx || flags.gt || flags.lt)),
            "NX cannot be combined with XX, GT or LT",
        )?;
        ensure(!(flags.gt && flags.lt), "GT cannot be combined with LT")?;
        ensure(
            !flags.incr || words.len() == 2,
            "INCR takes one score and one member",
        )?;
        Ok((flags, words))
    }

    /// Returns a member's new score, or `None` if a flag forbids the change.
    fn score(&self, old: Option<f64>, given: f64) -> Result<Option<f64>, Error> {
        let Some(old) = old else {
            return Ok((!self.xx).then_some(given));
        };
        let new = if self.incr { old + given } else { given };
        if self.nx || (self.gt && new <= old) || (self.lt && new >= old) {
            return Ok(None);
        }
        ensure(!new.is_nan(), "resulting score is not a number (NaN)")?;
        Ok(Some(new))
    }
}

pub(super) fn zadd(store: &mut Store, args: &[Bytes]) -> Outcome {
    let (flags, rest) = Flags::parse(&args[1..])?;
    add(store, &args[0], &flags, rest)
}

fn zincrby(store: &mut Store, args: &[Bytes]) -> Outcome {
    let flags = Flags {
        incr: true,
        ..Flags::default()
    };
    add(store, &args[0], &flags, &args[1..])
}

fn add(store: &mut Store, key: &Bytes, flags: &Flags, words: &[Bytes]) -> Outcome {
    let members = pairs(words)?
        .iter()
        .map(|[score, member]| Ok((float(score)?, member)));
    let members = members.collect::<Result<Vec<_>, Error>>()?;
    let (set, mut count, mut score) = (store.open(SORTED_SET, key)?, 0, None);
    for (given, member) in members {
        let old = set.get(store, member)?;
        score = flags.score(old.as_ref().map(Element::score), given)?;
        match (old, score) {
            (None, Some(new)) => count += i64::from(set.insert(store, member, Some(Real(new)))?),
            (Some(old), Some(new)) if new != old.score() => {
                let sql = "UPDATE redis_sorted_sets SET score = ? WHERE id = ?";
                store.execute(sql, [Real(new), Integer(old.id)])?;
                count += i64::from(flags.ch);
            }
            _ => {}
        }
    }
    Ok(if flags.incr {
        score.into()
    } else {
        Reply::Integer(count)
    })
}

fn rank(store: &mut Store, args: &[Bytes], from: End) -> Outcome {
    let (has_score, set) = (flag(&args[2..], "withscore")?, store.open(SORTED_SET, &args[0])?);
    let Some(member) = set.get(store, &args[1])? else {
        return Ok(if has_score { Reply::NullArray } else { Reply::Null });
    };
    let clause = match from {
        Front => "AND score <= ?2 AND (score < ?2 OR CAST(member AS BLOB) < ?3)",
        Back => "AND score >= ?2 AND (score > ?2 OR CAST(member AS BLOB) > ?3)",
    };
    let rank = Reply::Integer(set.count(store, clause, &[Real(member.score()), Blob(args[1].clone())])?);
    Ok(if has_score {
        Reply::array([rank, member.into_value()])
    } else {
        rank
    })
}

fn pop(store: &mut Store, args: &[Bytes], from: End) -> Outcome {
    let (count, set) = (optional_count(&args[1..])?, store.open(SORTED_SET, &args[0])?);
    let members = set.pop(store, from, count.unwrap_or(1))?;
    Ok(match count {
        None => Reply::array(members.into_iter().flat_map(Element::into_pair)),
        Some(_) => with_values(members),
    })
}

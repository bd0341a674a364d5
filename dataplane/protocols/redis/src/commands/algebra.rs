//! Unions, intersections and differences of sets and sorted sets.

use super::arguments::{Options, at_least, counted_keys, float, keyword};
use super::collections::with_values;
use super::{Outcome, Spec, ensure, read, write};
use crate::error::Error;
use crate::resp::Reply;
use crate::store::{Collection, Element, SET, SORTED_SET, Store};
use Operation::{Difference, Intersection, Union};
use bytes::Bytes;
use orion_api::Value::Real;
use std::collections::BTreeMap;

pub(super) const COMMANDS: &[Spec] = &[
    read("sunion", -2, |store, args| of_sets(store, args, Union)),
    read("sinter", -2, |store, args| of_sets(store, args, Intersection)),
    read("sdiff", -2, |store, args| of_sets(store, args, Difference)),
    read("sintercard", -3, sintercard),
    read("zintercard", -3, zintercard),
    read("zunion", -3, |store, args| of_sorted(store, args, Union)),
    read("zinter", -3, |store, args| of_sorted(store, args, Intersection)),
    read("zdiff", -3, |store, args| of_sorted(store, args, Difference)),
    write("sunionstore", -3, |store, args| store_set(store, args, Union)),
    write("sinterstore", -3, |store, args| {
        store_set(store, args, Intersection)
    }),
    write("sdiffstore", -3, |store, args| store_set(store, args, Difference)),
    write("zunionstore", -4, |store, args| store_sorted(store, args, Union)),
    write("zinterstore", -4, |store, args| {
        store_sorted(store, args, Intersection)
    }),
    write("zdiffstore", -4, |store, args| {
        store_sorted(store, args, Difference)
    }),
];

#[derive(Clone, Copy, PartialEq)]
enum Operation {
    Union,
    Intersection,
    Difference,
}

struct Operands {
    /// Each collection with the weight of its scores.
    inputs: Vec<(Collection, f64)>,
    aggregate: fn(f64, f64) -> f64,
    has_scores: bool,
}

impl Operands {
    fn new(collections: impl Iterator<Item = Outcome<Collection>>) -> Outcome<Operands> {
        let inputs = collections
            .map(|collection| Ok((collection?, 1.0)))
            .collect::<Outcome<_>>()?;
        Ok(Operands {
            inputs,
            aggregate: sum,
            has_scores: false,
        })
    }

    fn sets(store: &mut Store, keys: &[Bytes]) -> Outcome<Operands> {
        Operands::new(keys.iter().map(|key| store.open(SET, key)))
    }

    /// The keys may be sorted or plain sets.
    fn any_sets(store: &mut Store, keys: &[Bytes]) -> Outcome<Operands> {
        Operands::new(keys.iter().map(|key| {
            let is_plain = store.find(key)?.is_some_and(|entry| entry.layout == Some(SET));
            store.open(if is_plain { SET } else { SORTED_SET }, key)
        }))
    }

    /// Parses `numkeys key…` and the options.
    fn sorted_sets(store: &mut Store, args: &[Bytes], operation: Operation) -> Outcome<Operands> {
        let (keys, rest) = counted_keys(args)?;
        let mut operands = Operands::any_sets(store, keys)?;
        let mut options = Options(rest);
        while let Some(name) = options.name() {
            match name.as_str() {
                "withscores" => operands.has_scores = true,
                "weights" if operation != Difference => {
                    for (_, weight) in &mut operands.inputs {
                        *weight = float(options.value()?)?;
                    }
                }
                "aggregate" if operation != Difference => {
                    operands.aggregate = match keyword(options.value()?).as_str() {
                        "sum" => sum,
                        "min" => f64::min,
                        "max" => f64::max,
                        _ => return Err(Error::syntax().into()),
                    }
                }
                _ => return Err(Error::syntax().into()),
            }
        }
        Ok(operands)
    }

    /// Returns the result in the order of a sorted set.
    fn combine(&mut self, store: &mut Store, operation: Operation) -> Outcome<Vec<Element>> {
        if operation != Difference {
            self.inputs.sort_by_key(|(collection, _)| collection.length);
        }
        // An intersection or a difference reads its first input, and looks those members up in the others.
        let (read, probed) = self
            .inputs
            .split_at(if operation == Union { self.inputs.len() } else { 1 });
        let mut scores = BTreeMap::new();
        for (collection, weight) in read {
            for member in collection.all(store)? {
                let score = or_zero(member.score() * weight);
                scores
                    .entry(member.name)
                    .and_modify(|old| *old = (self.aggregate)(*old, score))
                    .or_insert(score);
            }
        }
        for (collection, weight) in probed {
            for (name, score) in std::mem::take(&mut scores) {
                let kept = match (collection.get(store, &name)?, operation) {
                    (Some(other), Intersection) => (self.aggregate)(score, other.score() * weight),
                    (None, Difference) => score,
                    _ => continue,
                };
                scores.insert(name, kept);
            }
        }
        let element = |(name, score)| Element {
            id: 0,
            name,
            value: Real(or_zero(score)),
        };
        let mut members = Vec::from_iter(scores.into_iter().map(element));
        members.sort_by(|a, b| a.score().total_cmp(&b.score()));
        Ok(members)
    }
}

/// Replaces NaN and negative zero with zero.
fn or_zero(score: f64) -> f64 {
    if score.is_nan() || score == 0.0 {
        0.0
    } else {
        score
    }
}

fn sum(a: f64, b: f64) -> f64 {
    or_zero(a + b)
}

fn of_sets(store: &mut Store, keys: &[Bytes], operation: Operation) -> Outcome {
    Ok(Reply::set(
        Operands::sets(store, keys)?.combine(store, operation)?,
    ))
}

fn store_set(store: &mut Store, args: &[Bytes], operation: Operation) -> Outcome {
    let members = Operands::sets(store, &args[1..])?.combine(store, operation)?;
    store.replace(SET, &args[0], &members)?;
    Ok(members.len().into())
}

/// Parses the option of `SINTERCARD` and `ZINTERCARD`, in which zero means no limit.
fn limit(options: &[Bytes]) -> Result<usize, Error> {
    let limit = match options {
        [] => 0,
        [option, limit] if keyword(option) == "limit" => at_least(0, limit)? as usize,
        _ => return Err(Error::syntax()),
    };
    Ok(if limit == 0 { usize::MAX } else { limit })
}

fn sintercard(store: &mut Store, args: &[Bytes]) -> Outcome {
    let (keys, options) = counted_keys(args)?;
    let limit = limit(options)?;
    let common = Operands::sets(store, keys)?.combine(store, Intersection)?;
    Ok(common.len().min(limit).into())
}

fn zintercard(store: &mut Store, args: &[Bytes]) -> Outcome {
    let (keys, options) = counted_keys(args)?;
    let (mut operands, limit) = (Operands::any_sets(store, keys)?, limit(options)?);
    Ok(operands.combine(store, Intersection)?.len().min(limit).into())
}

fn of_sorted(store: &mut Store, args: &[Bytes], operation: Operation) -> Outcome {
    let mut operands = Operands::sorted_sets(store, args, operation)?;
    let members = operands.combine(store, operation)?;
    Ok(if operands.has_scores {
        with_values(members)
    } else {
        Reply::array(members)
    })
}

fn store_sorted(store: &mut Store, args: &[Bytes], operation: Operation) -> Outcome {
    let mut operands = Operands::sorted_sets(store, &args[1..], operation)?;
    ensure(
        !operands.has_scores,
        "a command that stores its result does not take WITHSCORES",
    )?;
    let members = operands.combine(store, operation)?;
    store.replace(SORTED_SET, &args[0], &members)?;
    Ok(members.len().into())
}

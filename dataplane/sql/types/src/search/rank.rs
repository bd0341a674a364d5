//! How well a vector matches a query.

use super::vector::PLACE_MAX;
use super::{Operator, Position, Query, Vector};

/// The factor of each weight, from the lowest.
pub(crate) type Weights = [f32; 4];

/// The sum of 1 / n² for all n.
const SERIES_LIMIT: f64 = 1.644_934_066_85;

/// `ts_rank`: by how near the words are if the query asks for all of them, and else by how often they occur.
pub(crate) fn rank(vector: &Vector, query: &Query, weights: Weights, flags: i64) -> f32 {
    let mut terms = query.terms().0;

    terms.sort_by(|a, b| a.word.cmp(&b.word));
    terms.dedup_by(|a, b| a.word == b.word);
    if vector.0.is_empty() || terms.is_empty() {
        return 0.0;
    }
    let weight = |position: &Position| weights[usize::from(position.weight)];
    let unknown = [Position {
        place: PLACE_MAX,
        weight: 0,
    }];
    let found = |index: usize| {
        let all = vector.find(&terms[index].word, terms[index].is_prefix);
        all.map(|positions| {
            if positions.is_empty() {
                &unknown[..]
            } else {
                positions
            }
        })
    };
    let mut rank = 0_f32;
    if matches!(query, Query::Both(Operator::And | Operator::Phrase(_), ..)) && terms.len() > 1 {
        let mut nearness = None;
        for (index, own) in (0..terms.len()).flat_map(|index| found(index).map(move |own| (index, own))) {
            for other in (0..index).filter_map(|earlier| found(earlier).last()) {
                orion_heap::checkpoint(8 * own.len() * other.len());
                for (first, second) in own
                    .iter()
                    .flat_map(|first| other.iter().map(move |second| (first, second)))
                {
                    let closeness = match first.place.abs_diff(second.place) {
                        0 if first.place != PLACE_MAX => continue,
                        distance @ 1..=100 => {
                            (1.0 / (1.005 + 0.05 * (distance as f64 / 1.5 - 2.0).exp())) as f32
                        }
                        _ => 1e-30,
                    };
                    let pair = f64::from(weight(first) * weight(second) * closeness).sqrt() as f32;
                    nearness = Some(nearness.map_or(pair, |so_far: f32| {
                        (1.0 - (1.0 - f64::from(so_far)) * (1.0 - f64::from(pair))) as f32
                    }));
                }
            }
        }
        rank = nearness.unwrap_or(1e-20);
    } else {
        for positions in (0..terms.len()).flat_map(found) {
            let (mut sum, mut highest, mut its_square) = (0_f32, -1_f32, 1_f32);
            for (position, number) in positions.iter().zip(1_u16..) {
                let square = f32::from(number).powi(2);
                sum += weight(position) / square;
                if weight(position) > highest {
                    (highest, its_square) = (weight(position), square);
                }
            }
            rank = (f64::from(rank) + f64::from(highest + sum - highest / its_square) / SERIES_LIMIT) as f32;
        }
        rank /= terms.len() as f32;
    }
    normalized(rank.into(), vector, flags, (length(vector) + 1.0).log2())
}

/// `ts_rank_cd`: by the shortest stretches of the document that match.
pub(crate) fn cover_density(vector: &Vector, query: &Query, weights: Weights, flags: i64) -> f32 {
    let mut found = Vec::<Position>::new();
    for term in query.terms().0 {
        found.extend(
            vector
                .find(&term.word, term.is_prefix)
                .flatten()
                .filter(|position| term.accepts(position)),
        );
    }
    found.sort();
    found.dedup();
    // A lexeme without positions belongs to no cover.
    let mut placed = Vector(vector.0.clone());
    placed.0.retain(|_, positions| !positions.is_empty());
    let matches = |first: usize, last: usize| {
        query.matches(&placed, &|at| {
            (found[first].place..=found[last].place).contains(&at.place)
        })
    };
    let (mut rank, mut start, mut centers) = (0.0, 0, Vec::new());
    while let Some(last) = (start..found.len()).find(|last| matches(start, *last)) {
        let first = (start..=last)
            .rfind(|first| matches(*first, last))
            .unwrap_or(start);
        let inverse: f64 = found[first..=last]
            .iter()
            .map(|at| 1.0 / f64::from(weights[usize::from(at.weight)]))
            .sum();
        let noise = (found[last].place - found[first].place)
            .checked_sub(last - first)
            .unwrap_or((last - first) / 2);
        rank += (last - first + 1) as f64 / inverse / (1 + noise) as f64;
        centers.push((found[first].place + found[last].place) as f64 / 2.0);
        start = first + 1;
    }
    let spread: f64 = centers
        .windows(2)
        .filter(|pair| pair[1] > pair[0])
        .map(|pair| 1.0 / (pair[1] - pair[0]))
        .sum();
    if flags & 4 != 0 && spread > 0.0 {
        rank /= centers.len() as f64 / spread;
    }
    if found.is_empty() {
        0.0
    } else {
        normalized(rank, vector, flags, (length(vector) + 1.0).ln())
    }
}

fn length(vector: &Vector) -> f64 {
    vector
        .0
        .values()
        .map(|positions| positions.len().max(1))
        .sum::<usize>() as f64
}

fn normalized(mut rank: f64, vector: &Vector, flags: i64, log_length: f64) -> f32 {
    let words = vector.0.len() as f64;
    for (flag, divisor) in [
        (1, log_length),
        (2, length(vector)),
        (8, words),
        (16, (words + 1.0).log2()),
    ] {
        rank /= if flags & flag == 0 { 1.0 } else { divisor };
    }
    (if flags & 32 == 0 {
        rank
    } else {
        rank / (rank + 1.0)
    }) as f32
}

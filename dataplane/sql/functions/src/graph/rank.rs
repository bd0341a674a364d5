//! PageRank, by power iteration.

use super::edges::{Direction, Graph};
use crate::{Call, Result, Rows};

/// The iteration ends once the ranks together change by less than this.
const CHANGE_MIN: f64 = 1e-9;

/// The ranks add up to 1, and the highest comes first. A node without edges passes its rank to all nodes.
pub(super) fn pagerank(call: &Call<'_>) -> Result<Rows> {
    let damping = call.optional(4, Call::real)?.unwrap_or(0.85);
    if !(0.0..1.0).contains(&damping) {
        return Err(call.mismatch(4, "at least 0 and less than 1"));
    }
    let graph = Graph::open(call, Some(3), Direction::Out)?.complete()?;
    let count = graph.links.len();
    let totals = Vec::from_iter(
        graph
            .links
            .iter()
            .map(|edges| edges.iter().map(|(_, weight)| weight).sum::<f64>()),
    );
    let (mut ranks, mut change) = (vec![1.0 / count as f64; count], 1.0);
    while change > CHANGE_MIN {
        let mut next = vec![0.0; count];
        let mut shared = 1.0 - damping;
        for ((edges, total), rank) in graph.links.iter().zip(&totals).zip(&ranks) {
            call.work(4 + 2 * edges.len())?;
            match *total > 0.0 {
                true => edges
                    .iter()
                    .for_each(|(other, weight)| next[*other] += damping * rank * (weight / total)),
                false => shared += damping * rank,
            }
        }
        next.iter_mut().for_each(|rank| *rank += shared / count as f64);
        change = next.iter().zip(&ranks).map(|(new, old)| (new - old).abs()).sum();
        ranks = next;
    }
    let mut ranks = Vec::from_iter(ranks.into_iter().enumerate());
    ranks.sort_by(|a, b| b.1.total_cmp(&a.1));
    Ok(graph.rows(ranks, |node, rank| vec![node, rank.into()]))
}

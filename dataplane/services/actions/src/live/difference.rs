//! The edits that turn one ordered result into another.

use serde::Serialize;
use serde_json::value::RawValue;
use std::collections::{HashMap, VecDeque};

/// Both lists are in rising order of their indexes. A row that has changed or moved is in both.
#[derive(Serialize)]
pub(super) struct Difference<'a> {
    /// With the indexes of the old result.
    removed: Vec<Edit<'a>>,
    /// With the indexes of the new result.
    added: Vec<Edit<'a>>,
}

#[derive(Serialize)]
struct Edit<'a> {
    index: usize,
    row: &'a RawValue,
}

/// `None` if the results are equal.
pub(super) fn between<'a>(old: &'a [Box<RawValue>], new: &'a [Box<RawValue>]) -> Option<Difference<'a>> {
    let mut places = HashMap::<&str, VecDeque<usize>>::new();
    for (index, row) in old.iter().enumerate() {
        places.entry(row.get()).or_default().push_back(index);
    }
    let sources = Vec::from_iter(new.iter().map(|row| places.get_mut(row.get())?.pop_front()));
    // The rows that stay are a longest rising run of sources. `ends[n]` is the best last row for a run of n + 1.
    let (mut ends, mut previous) = (Vec::<usize>::new(), vec![None; new.len()]);
    for index in (0..new.len()).filter(|it| sources[*it].is_some()) {
        let length = ends.partition_point(|end| sources[*end] < sources[index]);
        previous[index] = length.checked_sub(1).map(|it| ends[it]);
        match ends.get_mut(length) {
            Some(end) => *end = index,
            None => ends.push(index),
        }
    }
    let (mut stays_in_old, mut stays_in_new) = (vec![false; old.len()], vec![false; new.len()]);
    for index in std::iter::successors(ends.last().copied(), |it| previous[*it]) {
        (stays_in_old[sources[index]?], stays_in_new[index]) = (true, true);
    }
    let edits = |rows: &'a [Box<RawValue>], stays: Vec<bool>| {
        let edited = rows.iter().enumerate().filter(|(index, _)| !stays[*index]);
        Vec::from_iter(edited.map(|(index, row)| Edit { index, row }))
    };
    let (removed, added) = (edits(old, stays_in_old), edits(new, stays_in_new));
    (removed.len() + added.len() > 0).then_some(Difference { removed, added })
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::rngs::SmallRng;
    use rand::{RngExt, SeedableRng};

    fn rows(values: impl IntoIterator<Item = u8>) -> Vec<Box<RawValue>> {
        let row = |value| serde_json::value::to_raw_value(&[value]).unwrap();
        values.into_iter().map(row).collect()
    }

    #[test]
    fn the_edits_give_the_new_result() {
        let mut rng = SmallRng::seed_from_u64(1);
        for _ in 0..2000 {
            let [old, new] =
                [(); 2].map(|()| rows((0..rng.random_range(0..8)).map(|_| rng.random_range(0..5))));
            let mut copy = Vec::from_iter(old.iter().map(|it| it.get()));
            if let Some(Difference { removed, added }) = between(&old, &new) {
                for edit in removed.iter().rev() {
                    assert_eq!(copy.remove(edit.index), edit.row.get());
                }
                added
                    .iter()
                    .for_each(|edit| copy.insert(edit.index, edit.row.get()));
            }
            assert_eq!(copy, Vec::from_iter(new.iter().map(|it| it.get())));
        }
    }

    #[test]
    fn a_row_that_moves_is_the_only_edit() {
        let (old, new) = (rows([1, 2, 3, 4]), rows([4, 1, 2, 3]));
        let expected = r#"{"removed":[{"index":3,"row":[4]}],"added":[{"index":0,"row":[4]}]}"#;
        assert_eq!(crate::rows::encode(&between(&old, &new)), expected);
        assert!(between(&old, &old).is_none());
    }
}

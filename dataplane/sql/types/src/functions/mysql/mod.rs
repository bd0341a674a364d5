//! The functions of MySQL's dialect. `_my_left` is MySQL's `left`, and `_my__cast` a helper of the translator.

pub(super) mod calendar;
pub(super) mod documents;
pub(super) mod encodings;
pub(super) mod jsons;
pub(super) mod lists;
pub(super) mod numbers;
mod paths;
pub(super) mod search;
pub(super) mod strings;
pub(super) mod times;

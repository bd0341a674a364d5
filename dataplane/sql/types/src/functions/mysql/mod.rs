//! The functions of MySQL's dialect. `_my_left` is MySQL's `left`, and `_my__cast` a helper of the translator.

pub(super) mod jsons;
pub(super) mod numbers;
pub(super) mod search;
pub(super) mod strings;
pub(super) mod times;

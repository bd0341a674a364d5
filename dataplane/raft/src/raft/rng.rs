//! What is left to chance in openraft, held by a test: random numbers, which are the times until elections, are chosen by a simulation
//! on this thread.

use super::runtime::RaftRng;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use std::cell::RefCell;

thread_local! {
    static CHOSEN: RefCell<Option<SmallRng>> = const { RefCell::new(None) };
}

/// On this thread from now on; with none they are any again.
pub fn choose(seed: Option<u64>) {
    CHOSEN.set(seed.map(SmallRng::seed_from_u64));
}

/// See the head.
#[derive(Debug)]
pub struct Chosen;

impl RaftRng for Chosen {
    type Rng = SmallRng;

    fn rng() -> SmallRng {
        let seed = CHOSEN.with_borrow_mut(|chosen| chosen.as_mut().map(RngExt::random::<u64>));
        SmallRng::seed_from_u64(seed.unwrap_or_else(rand::random))
    }
}

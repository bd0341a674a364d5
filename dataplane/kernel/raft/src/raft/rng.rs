//! A seedable, thread-local random number generator for openraft, which makes election timeouts deterministic
//! in simulations.

use super::runtime::RaftRng;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use std::cell::RefCell;

thread_local! {
    static CHOSEN: RefCell<Option<SmallRng>> = const { RefCell::new(None) };
}

/// Seeds the generator of this thread. `None` restores unseeded randomness.
pub fn choose(seed: Option<u64>) {
    CHOSEN.set(seed.map(SmallRng::seed_from_u64));
}

/// The generator that [`choose`] seeds.
#[derive(Debug)]
pub struct Chosen;

impl RaftRng for Chosen {
    type Rng = SmallRng;

    fn rng() -> SmallRng {
        let seed = CHOSEN.with_borrow_mut(|chosen| chosen.as_mut().map(RngExt::random::<u64>));
        SmallRng::seed_from_u64(seed.unwrap_or_else(rand::random))
    }
}

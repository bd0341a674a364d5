//! Seeds for randomized tests. Each is printed, so that a failure can be repeated.

use rand::SeedableRng;
use rand::rngs::SmallRng;
use std::ops::Range;

/// A seed: `ORION_TEST_SEED`, or any. Printed, so that a failure can be run again.
pub fn seed() -> u64 {
    let ordered = std::env::var("ORION_TEST_SEED")
        .ok()
        .and_then(|seed| seed.parse().ok());
    let seed = ordered.unwrap_or_else(rand::random);
    println!("ORION_TEST_SEED={seed}");
    seed
}

/// The generator and the number of rounds; `ORION_SEED` and `ORION_ROUNDS` order others.
pub fn seeded(rounds: u64) -> (SmallRng, u64) {
    let seeds = of_rounds(rounds);
    (
        SmallRng::seed_from_u64(seeds.start),
        seeds.end.wrapping_sub(seeds.start),
    )
}

/// A seed for each round, counting up from `ORION_SEED`, so that each round can be repeated alone.
pub fn of_rounds(rounds: u64) -> Range<u64> {
    let ordered = |name: &str| {
        let value = std::env::var(name).ok().filter(|value| !value.is_empty())?;
        Some(
            value
                .parse()
                .unwrap_or_else(|_| panic!("{name} must be a number, and is {value:?}")),
        )
    };
    let seed: u64 = ordered("ORION_SEED").unwrap_or(20_261_121);
    let rounds = ordered("ORION_ROUNDS").unwrap_or(rounds);
    println!("ORION_SEED={seed} ORION_ROUNDS={rounds}");
    seed..seed.wrapping_add(rounds)
}

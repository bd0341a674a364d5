//! The two tiers of tests. `make test` runs the short tier. `make test-long` also runs the tests marked
//! `#[ignore = "long"]`, and sets `ORION_TEST_LONG=1` so that randomized tests draw more cases.

/// Whether this run belongs to the long tier.
pub fn is_long() -> bool {
    std::env::var_os("ORION_TEST_LONG").is_some_and(|value| value == "1")
}

/// Picks the value for the current tier, such as a number of cases, seeds or rounds.
pub fn pick<T>(short: T, long: T) -> T {
    if is_long() { long } else { short }
}

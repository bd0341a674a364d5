//! [`Random`], a generator that can live in shared memory.

use std::ops::Range;

/// SplitMix64. Its sequence must never change, because tests name their seeds.
#[derive(Clone, Copy, Debug)]
#[repr(C)]
pub struct Random(pub u64);

impl Random {
    /// The next 64 bits.
    pub fn bits(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// A number of the range, which must not be empty.
    pub fn within(&mut self, range: Range<u64>) -> u64 {
        range.start + self.bits() % (range.end - range.start)
    }

    /// True once in `times` calls, on average.
    pub fn one_in(&mut self, times: u64) -> bool {
        self.bits().is_multiple_of(times)
    }

    /// One of the choices.
    pub fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.within(0..choices.len() as u64) as usize]
    }

    /// A time that is mostly below `typical`, and now and then up to twenty times as long.
    pub fn latency(&mut self, typical: u64) -> u64 {
        let longest = if self.one_in(50) { 20 * typical } else { typical };
        self.within(typical / 4..longest)
    }
}

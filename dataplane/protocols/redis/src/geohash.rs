//! Places as Redis stores them: a sorted set's score interleaves 26 bits of latitude and longitude.

use std::ops::Range;

const BITS: u32 = 26;

/// The latitude at which the map of Web Mercator ends.
const LATITUDE_MAX: f64 = 85.051_128_78;

/// The radius of the earth that Redis measures with, in metres.
const RADIUS: f64 = 6_372_797.560_856;

/// A longitude and a latitude.
#[derive(Clone, Copy)]
pub(crate) struct Place(pub(crate) f64, pub(crate) f64);

impl Place {
    pub(crate) fn is_valid(self) -> bool {
        self.0.abs() <= 180.0 && self.1.abs() <= LATITUDE_MAX
    }

    /// The middle of the cell with this score.
    pub(crate) fn of_score(score: f64) -> Place {
        let middle = |shift: u32, most: f64| {
            let cell: u64 = (0..32)
                .map(|bit| (score as u64 >> (2 * bit + shift) & 1) << bit)
                .sum();
            let edge = |cell: u64| -most + cell as f64 / f64::from(1 << BITS) * (2.0 * most);
            ((edge(cell) + edge(cell + 1)) / 2.0).clamp(-most, most)
        };
        Place(middle(1, 180.0), middle(0, LATITUDE_MAX))
    }

    pub(crate) fn score(self) -> u64 {
        interleaved(cell(self.0, 180.0), cell(self.1, LATITUDE_MAX))
    }

    /// The standard geohash. Its last letter is always 0.
    pub(crate) fn geohash(self) -> String {
        const LETTERS: &[u8; 32] = b"0123456789bcdefghjkmnpqrstuvwxyz";
        let bits = interleaved(cell(self.0, 180.0), cell(self.1, 90.0));
        let letters =
            (1..=10).map(|place| char::from(LETTERS[(bits >> (2 * BITS - 5 * place) & 31) as usize]));
        letters.chain(['0']).collect()
    }

    /// The distance in metres on a sphere.
    pub(crate) fn distance(self, other: Place) -> f64 {
        let half_sine = |a: f64, b: f64| ((b.to_radians() - a.to_radians()) / 2.0).sin();
        let (x, y) = (half_sine(self.0, other.0), half_sine(self.1, other.1));
        2.0 * RADIUS
            * (y * y + self.1.to_radians().cos() * other.1.to_radians().cos() * x * x)
                .sqrt()
                .min(1.0)
                .asin()
    }

    /// The ranges of the scores of all places that are at most so many metres to its side, and above or below it.
    pub(crate) fn surroundings(self, [across, along]: [f64; 2]) -> Vec<Range<u64>> {
        let height = (along / RADIUS).to_degrees();
        let [south, north] =
            [self.1 - height, self.1 + height].map(|it| it.clamp(-LATITUDE_MAX, LATITUDE_MAX));
        let sine = (across / RADIUS / 2.0).min(1.0).sin() / north.max(-south).to_radians().cos();
        let width = if across > RADIUS {
            180.0
        } else {
            (2.0 * sine.min(1.0).asin()).to_degrees()
        };
        // The cells west of -180 have negative numbers. The margins make up for rounding.
        let columns = [cell(self.0 - width, 180.0) - 1, cell(self.0 + width, 180.0) + 1];
        let rows = [
            (cell(south, LATITUDE_MAX) - 1).max(0),
            cell(north, LATITUDE_MAX) + 1,
        ];
        let span = (columns[1] - columns[0]).max(rows[1] - rows[0]);
        let shift = span.ilog2().saturating_sub(1);
        let mut starts = Vec::new();
        for column in columns[0] >> shift..=columns[1] >> shift {
            // The longitude 180 has a cell of its own, beyond the last one.
            let wrapped = [(column << shift).rem_euclid(1 << BITS), 1 << BITS];
            for column in &wrapped[..if wrapped[0] == 0 { 2 } else { 1 }] {
                starts.extend(
                    (rows[0] >> shift..=rows[1] >> shift).map(|row| interleaved(*column, row << shift)),
                );
            }
        }
        starts.sort_unstable();
        starts.dedup();
        let size = 1 << (2 * shift);
        let runs = starts.chunk_by(|a, b| a + size == *b);
        runs.map(|run| run[0]..run[run.len() - 1] + size).collect()
    }
}

fn cell(degrees: f64, most: f64) -> i64 {
    ((degrees + most) / (2.0 * most) * f64::from(1 << BITS)).floor() as i64
}

fn interleaved(column: i64, row: i64) -> u64 {
    (0..=BITS)
        .map(|bit| ((column >> bit & 1) << 1 | row >> bit & 1).cast_unsigned() << (2 * bit))
        .sum()
}

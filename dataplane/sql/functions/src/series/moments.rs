//! Variance, correlation and regression.
//!
//! The sums are exact. A large offset or an outlier that has left a moving window thus costs no accuracy.

use crate::{Aggregate, Call, Result};
use rusqlite::types::Value;

/// LIMIT: the magnitude of a value, so that the products of the sums stay finite.
const MAGNITUDE_MAX: f64 = 1e130;

/// A sum without rounding, as floats whose digits do not overlap. This is Shewchuk's algorithm.
#[derive(Default)]
struct Sum(Vec<f64>);

impl Sum {
    fn add(&mut self, mut term: f64) {
        self.0.retain_mut(|part| {
            let (large, small) = if part.abs() > term.abs() {
                (*part, term)
            } else {
                (term, *part)
            };
            term = large + small;
            *part = small - (term - large);
            *part != 0.0
        });
        self.0.extend(Some(term).filter(|it| *it != 0.0));
    }

    fn add_product(&mut self, a: f64, b: f64) {
        self.add(a * b);
        self.add(a.mul_add(b, -(a * b)));
    }

    fn rounded(&self) -> f64 {
        self.0.iter().fold(0.0, |sum, part| sum + part)
    }
}

/// The sums over the rows `(y, x)` that have no NULL.
#[derive(Default)]
struct Sums {
    count: f64,
    y: Sum,
    x: Sum,
    yy: Sum,
    xx: Sum,
    xy: Sum,
}

/// What the results are computed from.
pub(super) struct Summary {
    count: f64,
    pub(super) mean_y: f64,
    pub(super) mean_x: f64,
    /// The sums of the products of the deviations from the means.
    pub(super) yy: f64,
    xx: f64,
    pub(super) xy: f64,
}

impl Summary {
    pub(super) fn covariance(&self, products: f64, correction: f64) -> Option<f64> {
        (self.count > correction).then(|| products / (self.count - correction))
    }

    pub(super) fn correlation(&self) -> Option<f64> {
        (self.xx > 0.0 && self.yy > 0.0).then(|| (self.xy / self.xx.sqrt() / self.yy.sqrt()).clamp(-1.0, 1.0))
    }

    pub(super) fn slope(&self) -> Option<f64> {
        (self.xx > 0.0).then(|| self.xy / self.xx)
    }
}

pub(super) struct Moments {
    sums: Sums,
    result: fn(&Summary) -> Option<f64>,
}

impl Moments {
    pub(super) fn start(result: fn(&Summary) -> Option<f64>) -> Box<dyn Aggregate> {
        let sums = Sums::default();
        Box::new(Moments { sums, result })
    }

    fn count(&mut self, row: &Call<'_>, sign: f64) -> Result<()> {
        if row.has_null() {
            return Ok(());
        }
        let read = |place| match row.real(place)? {
            value if value.abs() <= MAGNITUDE_MAX => Ok(value),
            _ => Err(row.mismatch(place, &format!("at most {MAGNITUDE_MAX:e}"))),
        };
        let (sums, y) = (&mut self.sums, read(0)?);
        if row.arguments.len() == 2 {
            let x = read(1)?;
            sums.x.add(sign * x);
            sums.xx.add_product(sign * x, x);
            sums.xy.add_product(sign * x, y);
        }
        sums.count += sign;
        sums.y.add(sign * y);
        sums.yy.add_product(sign * y, y);
        Ok(())
    }
}

impl Aggregate for Moments {
    fn add(&mut self, row: &Call<'_>) -> Result<()> {
        self.count(row, 1.0)
    }

    fn remove(&mut self, row: &Call<'_>) -> Result<()> {
        self.count(row, -1.0)
    }

    fn value(&self, _: &Call<'_>) -> Result<Value> {
        let Sums {
            count,
            y,
            x,
            yy,
            xx,
            xy,
        } = &self.sums;
        // This is (n Σab - Σa Σb) / n.
        let centred = |products: &Sum, a: &Sum, b: &Sum| {
            let mut sum = Sum::default();
            products.0.iter().for_each(|part| sum.add_product(*count, *part));
            for part in &a.0 {
                b.0.iter().for_each(|other| sum.add_product(-part, *other));
            }
            sum.rounded() / count
        };
        let summary = Summary {
            count: *count,
            mean_y: y.rounded() / count,
            mean_x: x.rounded() / count,
            yy: centred(yy, y, y).max(0.0),
            xx: centred(xx, x, x).max(0.0),
            xy: centred(xy, x, y),
        };
        Ok((self.result)(&summary).into())
    }
}

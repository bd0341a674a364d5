//! Buckets of time, statistics, rates and the filling of gaps.

mod buckets;
mod gaps;
mod moments;
mod ordered;
mod spelling;

pub(crate) use buckets::BUCKETS;

use crate::{Body, Call, Frame, Function, Result};
use moments::Moments;
use ordered::{End, Percentile, Series};
use orion_sql_types::{Local, Zone};
use rusqlite::types::{Value, ValueRef};

pub(crate) static FUNCTIONS: &[Function] = &[
    Function::scalar("time_bucket", 2..=4, buckets::bucket),
    Function::scalar("parse_time", 1..=1, parse_time),
    Function::aggregate("first", 2, || End::start(|new, old| new < old)),
    Function::aggregate("last", 2, || End::start(|new, old| new >= old)),
    Function::aggregate("variance var_samp", 1, || {
        Moments::start(|it| it.covariance(it.yy, 1.0))
    }),
    Function::aggregate("var_pop", 1, || Moments::start(|it| it.covariance(it.yy, 0.0))),
    Function::aggregate("stddev stddev_samp", 1, || {
        Moments::start(|it| Some(it.covariance(it.yy, 1.0)?.sqrt()))
    }),
    Function::aggregate("stddev_pop", 1, || {
        Moments::start(|it| Some(it.covariance(it.yy, 0.0)?.sqrt()))
    }),
    Function::aggregate("covar_samp", 2, || Moments::start(|it| it.covariance(it.xy, 1.0))),
    Function::aggregate("covar_pop", 2, || Moments::start(|it| it.covariance(it.xy, 0.0))),
    Function::aggregate("corr", 2, || Moments::start(|it| it.correlation())),
    Function::aggregate("regr_slope", 2, || Moments::start(|it| it.slope())),
    Function::aggregate("regr_intercept", 2, || {
        Moments::start(|it| Some(it.mean_y - it.slope()? * it.mean_x))
    }),
    Function::aggregate("median", 1, || Percentile::start(1.0, ordered::between)),
    Function::aggregate("percentile", 2, || Percentile::start(100.0, ordered::between)),
    Function::aggregate("percentile_cont", 2, || Percentile::start(1.0, ordered::between)),
    Function::aggregate("percentile_disc", 2, || {
        Percentile::start(1.0, ordered::at_or_above)
    }),
    Function::aggregate("delta", 2, || Series::start(ordered::delta)),
    Function::aggregate("increase", 2, || Series::start(ordered::increase)),
    Function::aggregate("rate", 2, || Series::start(ordered::rate)),
    Function {
        names: "locf",
        arguments: 1..=1,
        body: Body::Window(Frame::UpToRow, || Box::<gaps::Latest>::default()),
    },
    Function {
        names: "interpolate",
        arguments: 2..=2,
        body: Body::Window(Frame::FromRow, || Box::<gaps::Interpolation>::default()),
    },
];

const SECOND: i64 = 1_000_000;

/// A time in millionths: of a second since 1970, or of the unit of any other number.
type Time = i128;

/// `parse_time(text)` returns the seconds since 1970, or NULL for a value that is not the text of a time.
fn parse_time(call: &Call<'_>) -> Result<Value> {
    let time = call.timestamp(0, &Zone::default());
    Ok(time.map_or(Value::Null, |time| Value::Real(time.0 as f64 / SECOND as f64)))
}

/// Reads the arguments that are times.
pub(crate) trait TimeArguments {
    /// A number, its text, or a text in ISO 8601. A text without an offset is in UTC.
    fn time(&self, place: usize) -> Result<Time>;
    /// A text in ISO 8601. A text without an offset is in `zone`.
    fn timestamp(&self, place: usize, zone: &Zone) -> Result<Local>;
}

impl TimeArguments for Call<'_> {
    fn time(&self, place: usize) -> Result<Time> {
        let of_real = |number: f64| {
            let millionths = (number.fract() * SECOND as f64).round() as Time;
            (number.abs() < 1e19).then(|| number.trunc() as Time * Time::from(SECOND) + millionths)
        };
        let number = match self.raw(place) {
            ValueRef::Integer(number) => Some(Time::from(number) * Time::from(SECOND)),
            ValueRef::Real(number) => of_real(number),
            // Up to eight digits could be a date.
            ValueRef::Text(text) if text.iter().take_while(|byte| byte.is_ascii_digit()).count() > 8 => {
                str::from_utf8(text)
                    .ok()
                    .and_then(|text| of_real(text.parse().ok()?))
            }
            _ => None,
        };
        number.map_or_else(|| Ok(self.timestamp(place, &Zone::default())?.0.into()), Ok)
    }

    fn timestamp(&self, place: usize, zone: &Zone) -> Result<Local> {
        let text = self.raw(place).as_str().ok();
        let time = text.and_then(|text| spelling::parse(text, zone));
        time.ok_or_else(|| self.mismatch(place, "a number or a time such as '2024-03-01 10:00:00'"))
    }
}

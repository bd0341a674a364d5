//! A [`Position`] in the feed. Its text is the id of the event that ends there.

use orion_api::Code;
use orion_web::HttpError;
use std::fmt;
use std::str::FromStr;

/// A place in a row of the feed's table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// The id of the row.
    pub row: i64,
    /// The row's random number. It tells apart histories that have diverged, such as after a restore.
    pub(crate) tag: i64,
    /// The number of the row's bytes before the position. `None` stands for all of them.
    pub(crate) offset: Option<usize>,
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.row, self.tag)?;
        self.offset.map_or(Ok(()), |offset| write!(f, "-{offset}"))
    }
}

/// Where a subscriber wants to start.
#[derive(Clone, Copy, Debug)]
pub enum Start {
    /// At the oldest transaction that is retained whole.
    Oldest,
    /// At the first event since the feed was turned on.
    Beginning,
    /// At the next commit.
    Now,
    /// After an event.
    After(Position),
}

impl FromStr for Start {
    type Err = HttpError;

    fn from_str(text: &str) -> Result<Start, HttpError> {
        let position = || {
            let mut numbers = text.splitn(3, '-');
            Some(Position {
                row: numbers.next()?.parse().ok()?,
                tag: numbers.next()?.parse().ok()?,
                offset: numbers.next().map(str::parse).transpose().ok()?,
            })
        };
        match text {
            "0" => Ok(Start::Beginning),
            "now" => Ok(Start::Now),
            _ => position().map(Start::After).ok_or_else(|| not_an_id(text)),
        }
    }
}

pub(crate) fn not_an_id(text: &str) -> HttpError {
    let message = format!("{text:?} is not a position in the change feed; use the id of an event, 0 or now");
    HttpError::new(Code::InvalidRequest, message)
}

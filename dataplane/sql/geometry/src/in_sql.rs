//! Lets geometry run within the limits of an SQL function.

use crate::{Error, Limits, Result};
use orion_extension::{Call, Error as Failure};

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        match error {
            Error::Refused(reason) => Failure::Refused(reason),
            Error::Deadline => Failure::Deadline,
            Error::Memory => Failure::Memory,
        }
    }
}

impl Limits for Call<'_> {
    fn work(&self, steps: usize) -> Result<()> {
        (self.host.allows_work(steps).then_some(())).ok_or(Error::Deadline)
    }

    fn hold(&self, bytes: usize) -> Result<()> {
        (self.host.allows_memory(bytes).then_some(())).ok_or(Error::Memory)
    }
}

//! Lets a connection run one query on an earlier state of its database, with the schema of that state.

use crate::{Belief, Error, Stream, state};
use orion_api::Moment;
use orion_session::Session;

/// What a connection has set aside while it reads the past.
pub struct Present<C> {
    stream: (Session, Option<String>, bool),
    belief: Belief<C>,
}

impl<C> Present<C> {
    /// Turns a connection's stream and belief to the past. The session checks the token at the first request.
    pub fn leave(stream: &mut Stream, belief: &mut Belief<C>, moment: &str) -> Result<Present<C>, Error> {
        let invalid =
            |why: &dyn std::fmt::Display| Error::new(state::INVALID_PARAMETER_VALUE, why.to_string());
        if Moment::split(belief.database()).1.is_some() {
            return Err(invalid(&"an earlier state has no past of its own"));
        }
        let moment = Moment::parse_relative(moment).map_err(|why| invalid(&why))?;
        let past = belief.of_state(&format!("{}@{moment}", belief.database()));
        Ok(Present {
            stream: stream.exchange((stream.session().naming(past.database()), None, false)),
            belief: std::mem::replace(belief, past),
        })
    }

    /// Turns them back.
    pub fn restore(self, stream: &mut Stream, belief: &mut Belief<C>) {
        *belief = self.belief;
        if let (session, Some(baton), _) = stream.exchange(self.stream) {
            session.close_later(baton);
        }
    }
}

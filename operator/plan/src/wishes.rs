//! What a spec asks for and is not carried out, and the database can do without: it is served, and that is said.

use crate::Seen;
use crate::steps::Planner;
use orion_crds::database::{condition, reason};

impl Planner<'_> {
    /// Only where there is such a wish.
    pub(super) fn say_unsupported(&mut self) {
        let observed = self.observed;
        let spec = &observed.database.spec;
        let wants_failover = spec.failover.as_ref().is_some_and(|failover| {
            failover.automatic.unwrap_or_default() || failover.max_staleness.is_some()
        });
        let wishes = [
            (!spec.standbys.is_empty(), "standbys"),
            (wants_failover, "failover"),
        ];
        let wishes = wishes.into_iter().filter(|(is_wished, _)| *is_wished);
        let names: Vec<&str> = wishes.map(|(_, name)| name).collect();
        let message = match (&observed.refused, &observed.made) {
            (Some(why), Seen::Known(Some(made))) if self.is_ours(made) => {
                format!("the group does not take a change; the database serves as before: {why}")
            }
            _ if names.is_empty() => return,
            _ => format!(
                "this version does not carry out {}; the database serves without it",
                names.join(", ")
            ),
        };
        self.say(condition::SPEC_SUPPORTED, false, reason::NOT_SUPPORTED, message);
    }
}

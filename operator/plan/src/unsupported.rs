//! Reports optional settings that this version does not support, in the condition SpecSupported. The database
//! serves without them.

use crate::Seen;
use crate::planner::Planner;
use orion_crds::database::{condition, reason};

impl Planner<'_> {
    /// Sets the condition only if the spec has an unsupported setting, or the group refused a change.
    pub(super) fn report_unsupported(&mut self) {
        let observed = self.observed;
        let spec = &observed.database.spec;
        let wants_failover = spec.failover.as_ref().is_some_and(|failover| {
            failover.automatic.unwrap_or_default() || failover.max_staleness.is_some()
        });
        let requested = [
            (!spec.standbys.is_empty(), "standbys"),
            (wants_failover, "failover"),
        ];
        let requested = requested.into_iter().filter(|(is_requested, _)| *is_requested);
        let names: Vec<&str> = requested.map(|(_, name)| name).collect();
        let message = match (&observed.refused, &observed.actual) {
            (Some(why), Seen::Known(Some(actual))) if self.is_ours(actual) => {
                format!("the group refused a change; the database serves with its previous settings: {why}")
            }
            _ if names.is_empty() => return,
            _ => format!(
                "this version does not support {}; the database serves without it",
                names.join(", ")
            ),
        };
        self.set_condition(condition::SPEC_SUPPORTED, false, reason::NOT_SUPPORTED, message);
    }
}

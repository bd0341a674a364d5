//! Reports optional settings that this version does not support, in the condition SpecSupported. The database
//! serves without them.

use crate::Seen;
use crate::planner::Planner;
use orion_crds::database::{condition, reason};

impl Planner<'_> {
    /// Sets the condition only if the spec has an unsupported setting, or the group refused a change.
    pub(super) fn report_unsupported(&mut self) {
        let observed = self.observed;
        let failover = observed.database.spec.failover.as_ref();
        let is_automatic = failover.is_some_and(|failover| failover.automatic == Some(true));
        let message = match (&observed.refused, &observed.actual) {
            (Some(why), Seen::Known(Some(actual))) if self.is_ours(actual) => {
                format!("the group refused a change; the database serves with its previous settings: {why}")
            }
            _ if is_automatic => "failover.automatic of a Database has no effect, because failover takes a whole group; set failover.automatic and failover.standbyGroups in the ReplicationGroup instead".to_owned(),
            _ => return,
        };
        self.set_condition(condition::SPEC_SUPPORTED, false, reason::NOT_SUPPORTED, message);
    }
}

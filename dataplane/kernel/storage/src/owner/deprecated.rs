//! Former names of released items, kept so that code that uses them still compiles.

use super::{Chains, Error, RecoveryRequest};
use orion_api::GroupName;

/// The former name of [`RecoveryRequest`].
#[deprecated(note = "use `RecoveryRequest`")]
pub type Wish = RecoveryRequest;

/// The former name of `GroupHistory`.
pub use super::GroupHistory as Life;

impl Chains {
    /// The former name of [`Self::record_request`].
    #[deprecated(note = "use `record_request`")]
    pub async fn wish(&self, group: &GroupName, request: RecoveryRequest) -> Result<RecoveryRequest, Error> {
        self.record_request(group, request).await
    }
}

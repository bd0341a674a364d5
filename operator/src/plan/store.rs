//! Object stores that a group in a cluster cannot use.
//!
//! Pods share no volume, so a `file://` URL names a folder that is read-only, ends with its pod (`/tmp`), or is private to one
//! member. Even a group of one could never grow, replace its member or be recovered, as the URL cannot change. The schema admits
//! such URLs for servers without a cluster.

use orion_crds::ReplicationGroup;
use orion_crds::condition::Status;
use orion_crds::group::reason;
use orion_plan::Finding;

/// Whether the store is a folder: no member is added then.
pub(super) fn is_private(group: &ReplicationGroup) -> bool {
    group.spec.object_store.url.starts_with("file:")
}

/// Whether the group is not started at all. One that has begun goes on serving, so that its data can be exported.
pub(super) fn is_refused(group: &ReplicationGroup) -> bool {
    is_private(group) && !group.has_begun()
}

/// The condition of this type that says what to write instead.
pub(super) fn refusal(type_: &'static str) -> Finding {
    let message = "objectStore.url: pods share no folder, so file:// would lose data; create a group with \
        s3://bucket/prefix, gs://bucket/prefix or az://container/prefix instead";
    Finding::new(type_, Status::False, reason::NOT_SUPPORTED, message)
}

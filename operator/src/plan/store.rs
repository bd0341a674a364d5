//! Rejects object stores that a group on Kubernetes cannot use.
//!
//! Pods share no volume, so a `file://` URL names a directory that is read-only, is lost with its pod
//! (`/tmp`), or is private to one member. The URL cannot change, so even a group of one could never grow,
//! replace its member or be recovered. The schema allows such URLs for standalone servers.

use orion_crds::ReplicationGroup;
use orion_crds::condition::Status;
use orion_crds::group::reason;
use orion_plan::Finding;

/// Whether the store is a folder: no member is added then.
pub(super) fn is_private(group: &ReplicationGroup) -> bool {
    group.spec.object_store.url.starts_with("file:")
}

/// Whether the group is not started at all. One that has begun goes on serving, so that its data can be
/// exported.
pub(super) fn is_refused(group: &ReplicationGroup) -> bool {
    is_private(group) && !group.has_begun()
}

/// The condition of this type that says what to write instead.
pub(super) fn refusal(type_: &'static str) -> Finding {
    let message = "objectStore.url: pods share no folder, so file:// would lose data; create a group with \
        s3://bucket/prefix, gs://bucket/prefix or az://container/prefix instead";
    Finding::new(type_, Status::False, reason::NOT_SUPPORTED, message)
}

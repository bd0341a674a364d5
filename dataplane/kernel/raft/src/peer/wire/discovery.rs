//! Messages for discovery and joining a group, and for the read-index and object-store checks.

use orion_api::admin::{Role, Topology};

/// A greeting. Answered by every node, also by one that has no group yet.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Hello {
    /// The newest protocol version that the caller supports ([`PROTOCOL`](super::PROTOCOL)).
    #[prost(uint32, tag = "1")]
    pub protocol: u32,
    /// The caller's id.
    #[prost(fixed64, tag = "2")]
    pub node: u64,
    /// Where the caller is reached by its peers, `host:port`.
    #[prost(string, tag = "3")]
    pub address: String,
    /// Its release, for people.
    #[prost(string, tag = "4")]
    pub release: String,
    /// The newest log format that it can read.
    #[prost(uint32, tag = "5")]
    pub format_level: u32,
    /// The oldest protocol that it speaks.
    #[prost(uint32, tag = "6")]
    pub(crate) oldest_protocol: u32,
}

impl Hello {
    /// The oldest and the newest that it speaks.
    pub(crate) fn protocols(&self) -> (u32, u32) {
        (self.oldest_protocol, self.protocol)
    }

    /// Returns an error with upgrade advice unless this node supports one of the other node's protocol
    /// versions.
    pub(crate) fn check_speaks(&self, (oldest, newest): (u32, u32)) -> Result<(), String> {
        if self.oldest_protocol <= newest && oldest <= self.protocol {
            return Ok(());
        }
        Err(format!(
            "release {} speaks protocols {} to {}, but its peer speaks {oldest} to {newest}: upgrade through an intermediate release",
            self.release, self.oldest_protocol, self.protocol
        ))
    }
}

/// The response to a [`Hello`]: the identity of the called node and its groups.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Known {
    /// The called node's own greeting.
    #[prost(message, optional, tag = "1")]
    pub own: Option<Hello>,
    /// The groups that it is a member of.
    #[prost(message, repeated, tag = "2")]
    pub groups: Vec<KnownGroup>,
}

/// A group, as one of its members knows it.
#[derive(Clone, PartialEq, prost::Message)]
pub struct KnownGroup {
    /// Its name.
    #[prost(string, tag = "1")]
    pub name: String,
    /// The leader's node id; 0 if it is not known.
    #[prost(fixed64, tag = "2")]
    pub leader: u64,
    /// Its members.
    #[prost(message, repeated, tag = "3")]
    pub members: Vec<KnownMember>,
    /// The incarnation of the group.
    #[prost(uint64, tag = "4")]
    pub incarnation: u64,
    // Tag 5 was used.
    /// It has no databases, and takes none any more.
    #[prost(bool, tag = "6")]
    pub has_ended: bool,
}

/// A member, and where its peers reach it.
#[derive(Clone, PartialEq, prost::Message)]
pub struct KnownMember {
    /// Its id.
    #[prost(fixed64, tag = "1")]
    pub node: u64,
    /// `host:port`.
    #[prost(string, tag = "2")]
    pub address: String,
    /// It votes.
    #[prost(bool, tag = "3")]
    pub votes: bool,
}

/// A request to join a group. It may be repeated until it succeeds. Members also use it to report a new
/// address.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Join {
    /// Its id.
    #[prost(fixed64, tag = "1")]
    pub node: u64,
    /// Where its peers reach it.
    #[prost(string, tag = "2")]
    pub address: String,
    /// Whether the node wants to vote once it has caught up. It applies only to the first join; afterwards
    /// the membership decides the role.
    #[prost(bool, tag = "3")]
    pub votes: bool,
    /// The newest log format that it can read.
    #[prost(uint32, tag = "4")]
    pub format_level: u32,
    /// The node that founded the group according to the caller's object store, if the caller has checked.
    #[prost(fixed64, optional, tag = "5")]
    pub founder: Option<u64>,
    /// If it does not vote, it is a learner and not a read replica.
    #[prost(bool, tag = "6")]
    pub is_learner: bool,
    /// The cloud that it runs in.
    #[prost(string, optional, tag = "7")]
    pub cloud: Option<String>,
    /// Its region.
    #[prost(string, optional, tag = "8")]
    pub region: Option<String>,
    /// Its zone.
    #[prost(string, optional, tag = "9")]
    pub zone: Option<String>,
    /// Whether it has a root key for encryption.
    #[prost(bool, tag = "10")]
    pub has_root_key: bool,
}

impl Join {
    /// The role that the caller asks for.
    pub fn role(&self) -> Role {
        match (self.votes, self.is_learner) {
            (true, _) => Role::Voter,
            (false, true) => Role::Learner,
            (false, false) => Role::ReadReplica,
        }
    }

    /// Where the caller runs.
    pub fn topology(&self) -> Topology {
        Topology {
            cloud: self.cloud.clone(),
            region: self.region.clone(),
            zone: self.zone.clone(),
        }
    }
}

/// The response to a [`Join`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct Joined {
    /// The node is a member with the requested role and address.
    #[prost(bool, tag = "1")]
    pub done: bool,
    /// A progress description for the caller's log.
    #[prost(string, tag = "2")]
    pub detail: String,
}

/// A follower wants to answer strong reads.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct ReadIndex {
    /// Confirm leadership with a quorum even if the lease holds.
    #[prost(bool, tag = "1")]
    pub by_quorum: bool,
}

/// The response to a [`ReadIndex`]. Applying this index covers every write acknowledged before the request.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct ReadAt {
    /// Index in the group's log.
    #[prost(uint64, tag = "1")]
    pub index: u64,
}

/// A leader that cannot write to the object store asks whether a member can.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct TryStore {}

/// The answer to a [`TryStore`].
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct Stored {
    /// It has just written an object.
    #[prost(bool, tag = "1")]
    pub works: bool,
    /// Size of the node's page cache.
    #[prost(uint64, tag = "2")]
    pub cached_bytes: u64,
}

//! Tracks the address of each peer ([`Links`]) and the connections to it ([`Link`]).
//!
//! An address comes from the group's membership or from the peer itself, which greets the other nodes when it
//! starts. The peer's own address takes precedence until the membership changes. This matters when all nodes
//! restart with new addresses: the membership is then stale, and no leader could be elected to update it.
//!
//! Connections are opened on demand and reopened after a failure. The host name is resolved again each time.

use super::Error;
use super::batch::Batcher;
use super::connect::CONNECT;
use super::generated::peer_client::PeerClient;
use super::transport::{Dial, Traffic, Transport};
use super::wire::{FROM, GROUP, Hello, INCARNATION, Known, KnownGroup, PROTOCOLS, TO};
use orion_api::client::cause;
use orion_api::{GroupName, NodeId};
use orion_core::incarnation::Incarnation;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::runtime::Handle;
use tonic::metadata::AsciiMetadataValue;

/// The largest message. An entry is at most a bit more than 1 MiB, unless a keyed request makes a larger one.
pub(super) const MESSAGE_BYTES_MAX: usize = 320 << 20;

/// Connections of this node to the others.
pub struct Links {
    own: Hello,
    dial: Box<dyn Dial>,
    /// The runtime for forwarded requests.
    requests: Handle,
    known: Mutex<HashMap<u64, Place>>,
}

/// Where a peer is.
#[derive(Debug, Default)]
struct Place {
    /// The address that the membership last reported.
    in_membership: String,
    link: Option<Arc<Link>>,
}

/// Connections to one peer at one address.
#[derive(Debug)]
pub struct Link {
    /// Where it is.
    pub address: String,
    /// The peer's last heartbeat response said that its log cannot grow.
    pub(super) is_full: AtomicBool,
    /// Each snapshot that the peer is receiving or installing holds a clone.
    pub(super) snapshots: Arc<()>,
    from: AsciiMetadataValue,
    to: AsciiMetadataValue,
    protocols: AsciiMetadataValue,
    /// For small, urgent calls.
    pub control: PeerClient<Transport>,
    /// For entries.
    pub log: PeerClient<Transport>,
    /// For snapshots and forwarded requests.
    pub(crate) bulk: PeerClient<Transport>,
    /// For small forwarded requests.
    pub(super) batches: Batcher,
}

impl Links {
    pub(super) fn new(own: Hello, dial: Box<dyn Dial>, requests: Handle) -> Links {
        Links {
            own,
            dial,
            requests,
            known: Mutex::default(),
        }
    }

    /// The connections to a peer, if it is known where that is.
    pub fn to(&self, node: NodeId) -> Option<Arc<Link>> {
        self.known.lock().get(&node.0)?.link.clone()
    }

    /// Whether a peer is being sent a snapshot, or installs it.
    pub fn takes_snapshot(&self, node: NodeId) -> bool {
        self.to(node)
            .is_some_and(|link| Arc::strong_count(&link.snapshots) > 1)
    }

    /// Whether a peer has told this leader that its disk is full, or hangs.
    pub fn is_full(&self, node: NodeId) -> bool {
        self.to(node)
            .is_some_and(|link| link.is_full.load(Ordering::Relaxed))
    }

    /// Records a node's address from the group's membership.
    pub fn learn_from_membership(&self, node: NodeId, address: &str) {
        let known = &mut *self.known.lock();
        let place = known.entry(node.0).or_default();
        if place.in_membership != address {
            place.in_membership = address.to_owned();
            self.place(place, node, address);
        }
    }

    /// Records the address that a node reported itself.
    pub fn learn_from_itself(&self, node: NodeId, address: &str) {
        let known = &mut *self.known.lock();
        self.place(known.entry(node.0).or_default(), node, address);
    }

    fn place(&self, place: &mut Place, node: NodeId, address: &str) {
        if node.0 == self.own.node || address.is_empty() {
            return;
        }
        if place.link.as_ref().is_some_and(|link| link.address == address) {
            return;
        }
        match self.link(Some(node), address) {
            Ok(link) => {
                tracing::info!(peer = %node, address, "learned a peer's address");
                place.link = Some(Arc::new(link));
            }
            Err(error) => {
                tracing::warn!(peer = %node, address, %error, "invalid peer address")
            }
        }
    }

    /// Greets the node at `address` and records its address.
    pub async fn greet(&self, address: &str) -> Result<Known, Error> {
        self.hello(address, self.own.clone()).await
    }

    /// Like [`Links::greet`], but does not announce this node's address.
    pub async fn ask(&self, address: &str) -> Result<Known, Error> {
        self.hello(address, self.nowhere()).await
    }

    /// Asks a known peer for its view of a group, over the existing link. Returns `None` if the call fails, a
    /// different node responds, or the peer has not started the group.
    pub async fn ask_of(&self, node: NodeId, group: &GroupName) -> Option<KnownGroup> {
        let link = self.to(node)?;
        let greeting = link.request(None, self.nowhere());
        let answer = tokio::time::timeout(CONNECT, link.control.clone().hello(greeting)).await;
        let known = answer.ok()?.ok()?.into_inner();
        known.own.filter(|own| own.node == node.0)?;
        known
            .groups
            .into_iter()
            .find(|known| known.name == group.as_str())
    }

    fn nowhere(&self) -> Hello {
        Hello {
            address: String::new(),
            ..self.own.clone()
        }
    }

    async fn hello(&self, address: &str, own: Hello) -> Result<Known, Error> {
        let link = self.link(None, address)?;
        let call = |detail: String| Error::Call {
            address: address.to_owned(),
            detail,
        };
        let greeting = link.request(None, own);
        // If the peer is down or silent, the connection fails long before this timeout.
        let answer = tokio::time::timeout(CONNECT, link.control.clone().hello(greeting))
            .await
            .map_err(|_| call("no answer in time".into()))?;
        let known = match answer {
            Ok(answer) => answer.into_inner(),
            Err(status) => return Err(self.not_greeted(address, &status).await),
        };
        let own = known
            .own
            .as_ref()
            .ok_or_else(|| call("the peer did not identify itself".into()))?;
        let speaks = self.own.check_speaks(own.protocols());
        speaks.map_err(|why| call(format!("the peer runs release {}; {why}", own.release)))?;
        self.learn_from_itself(NodeId(own.node), &own.address);
        Ok(known)
    }

    /// Distinguishes a certificate mismatch from an unreachable peer.
    async fn not_greeted(&self, address: &str, status: &tonic::Status) -> Error {
        let why = match cause::<rustls::Error>(status) {
            Some(why) => Some(why.to_string()),
            None if !is_silence(status) && self.dial.lacks_tls(address).await => {
                Some("this node has no certificate".to_owned())
            }
            None => None,
        };
        let (address, detail) = (address.to_owned(), status.message().to_owned());
        match why {
            Some(why) => Error::Handshake { address, why },
            None => Error::Call { address, detail },
        }
    }

    fn link(&self, node: Option<NodeId>, address: &str) -> Result<Link, Error> {
        let client = |traffic| {
            let transport = self.dial.dial(address, traffic)?;
            Ok::<_, Error>(
                PeerClient::new(transport)
                    .max_decoding_message_size(MESSAGE_BYTES_MAX)
                    .max_encoding_message_size(MESSAGE_BYTES_MAX),
            )
        };
        Ok(Link {
            address: address.to_owned(),
            is_full: AtomicBool::new(false),
            snapshots: Arc::default(),
            from: id_text(self.own.node),
            to: id_text(node.map_or(0, |node| node.0)),
            protocols: AsciiMetadataValue::try_from(format!(
                "{}-{}",
                self.own.oldest_protocol, self.own.protocol
            ))
            .expect("digits are ASCII"),
            control: client(Traffic::Raft)?,
            log: client(Traffic::Raft)?,
            bulk: client(Traffic::Requests)?,
            batches: Batcher::new(client(Traffic::Batches)?, self.requests.clone()),
        })
    }
}

impl Link {
    /// A call about `group` for this very peer.
    pub fn request<T>(&self, group: Option<(&GroupName, Incarnation)>, message: T) -> tonic::Request<T> {
        let mut request = tonic::Request::new(message);
        let metadata = request.metadata_mut();
        metadata.insert(FROM, self.from.clone());
        metadata.insert(TO, self.to.clone());
        metadata.insert(PROTOCOLS, self.protocols.clone());
        if let Some((group, incarnation)) = group
            && let Ok(group) = AsciiMetadataValue::try_from(group.as_str())
        {
            metadata.insert(GROUP, group);
            metadata.insert(INCARNATION, AsciiMetadataValue::from(incarnation.0));
        }
        request
    }
}

/// Whether the connection failed or timed out, in which case another attempt would take as long.
fn is_silence(status: &tonic::Status) -> bool {
    cause::<tonic::ConnectError>(status).is_some()
        || cause::<hyper::Error>(status).is_some_and(hyper::Error::is_timeout)
}

/// A node id as it stands in metadata.
fn id_text(node: u64) -> AsciiMetadataValue {
    let text = NodeId(node).to_string();
    // Sixteen digits are ASCII.
    AsciiMetadataValue::try_from(text).unwrap_or_else(|_| AsciiMetadataValue::from(node))
}

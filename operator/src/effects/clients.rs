//! Caches one admin API client per pod in [`Clients`], so that reconciles reuse its connections.

use super::keys::Key;
use super::nodes::{REPLY, REPLY_BYTES_MAX};
use super::{Endpoint, Error, unix_now};
use crate::cache::ObjectKey;
use crate::names::PEER;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use orion_api::client::{Client, Trust};
use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// Half of the time that an admin token holds.
const AGE_MAX: Duration = Duration::from_secs(1800);

/// How the operator connects to a group's nodes.
///
/// INVARIANT: a token for an HTTPS group is never sent unencrypted. Tested by
/// `no_https_client_is_made_without_an_authority`.
#[derive(Clone, Debug)]
pub(super) enum Transport {
    /// In the clear.
    Http,
    /// HTTPS, with the CA certificate as PEM.
    Https(String, Trust),
    /// HTTPS, but the CA is currently unknown.
    Unknown,
}

impl Transport {
    pub(super) fn https(pem: &[u8]) -> Transport {
        match (std::str::from_utf8(pem), Trust::only(pem, PEER)) {
            (Ok(text), Ok(trust)) => Transport::Https(text.to_owned(), trust),
            _ => Transport::Unknown,
        }
    }

    /// The CA certificate, as PEM.
    pub(super) fn authority(&self) -> Option<&str> {
        match self {
            Transport::Https(pem, _) => Some(pem),
            Transport::Http | Transport::Unknown => None,
        }
    }
}

/// The CA of each group's nodes, as of its last reconcile. The Databases' Secrets contain it too.
#[derive(Default)]
pub(super) struct Authorities {
    seen: Mutex<HashMap<ObjectKey, String>>,
}

impl Authorities {
    /// Records the CA. Returns whether it has changed since the last reconcile.
    pub(super) fn changes(&self, group: &ObjectKey, transport: &Transport) -> bool {
        let Some(now) = transport.authority() else {
            return false;
        };
        let mut seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        let before = seen.insert(group.clone(), now.to_owned());
        before.is_some_and(|before| before != now)
    }

    /// The group is gone.
    pub(super) fn forget(&self, group: &ObjectKey) {
        let mut seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        seen.remove(group);
    }
}

struct Kept {
    url: String,
    /// Of the key that signed its token.
    key: Option<String>,
    /// The CA that the client trusts.
    authority: Option<String>,
    made: Instant,
    client: Client,
}

/// By the pods' identities.
#[derive(Default)]
pub(super) struct Clients {
    kept: Mutex<HashMap<String, Kept>>,
}

impl Clients {
    /// The client of a pod that has an address.
    pub(super) fn of(
        &self,
        pod: &Pod,
        endpoint: &Endpoint,
        (key, transport): (Option<&Key>, &Transport),
    ) -> Result<Option<Client>, Error> {
        let Some(url) = endpoint(pod) else { return Ok(None) };
        let (url, trust) = match transport {
            Transport::Http => (url, Trust::default()),
            Transport::Https(_, trust) => (url.replacen("http://", "https://", 1), trust.clone()),
            Transport::Unknown => return Ok(None),
        };
        let authority = transport.authority();
        let uid = pod.uid().unwrap_or_default();
        let public = key.map(Key::public);
        let mut kept = self.kept.lock().unwrap_or_else(PoisonError::into_inner);
        kept.retain(|_, kept| kept.made.elapsed() < AGE_MAX);
        if let Some(known) = kept
            .get(&uid)
            .filter(|kept| kept.url == url && kept.key == public && kept.authority.as_deref() == authority)
        {
            return Ok(Some(known.client.clone()));
        }
        let token = key.map(|key| key.admin_token(unix_now()));
        let client = Client::trusting(&url, token.as_deref(), &trust)?;
        let client = client.local().within(REPLY).taking(REPLY_BYTES_MAX);
        let created = Kept {
            url,
            key: public,
            authority: authority.map(str::to_owned),
            made: Instant::now(),
            client: client.clone(),
        };
        kept.insert(uid, created);
        Ok(Some(client))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;

    #[test]
    fn another_authority_is_noticed_once() {
        let group = ObjectKey::new("default", "main");
        let signed_by = |pem: &str| Transport::Https(pem.to_owned(), Trust::default());
        let authorities = Authorities::default();
        let mut reconciles = ["a", "a", "b", "b"].map(signed_by).to_vec();
        reconciles.insert(3, Transport::Unknown);
        let changes = reconciles
            .iter()
            .map(|transport| authorities.changes(&group, transport));
        assert_eq!(changes.collect::<Vec<_>>(), [false, false, true, false, false]);
    }

    #[test]
    fn no_https_client_is_made_without_an_authority() {
        let endpoint: Endpoint = Arc::new(|_| Some("http://10.0.0.1:8091".into()));
        let root = |transport: &Transport| {
            let client = Clients::default().of(&Pod::default(), &endpoint, (None, transport));
            client.expect("no error").map(|client| client.root().to_owned())
        };
        assert_eq!(root(&Transport::Http).as_deref(), Some("http://10.0.0.1:8091"));
        assert_eq!(root(&Transport::https(b"nonsense")), None);
        assert_eq!(root(&Transport::Unknown), None);
    }
}

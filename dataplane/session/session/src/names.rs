//! Determines which database a request is for. The first of these sources that names one decides:
//!
//! 1. The name that the caller states. It may end with `@` and a moment, which `admission` resolves.
//! 2. The first labels of its host, if such a database exists. For `app.team.svc` and `app.team`, the
//!    candidates are `team.app` (the name of a database whose group is in another namespace) and then `app`.
//!    With any third label other than `svc`, only the first label is used.
//! 3. The database of its token, if the token is for exactly one.
//! 4. The configured default.
//!
//! This module is pure: it returns the candidates ([`Meant`]), and `admission` looks them up. A name from
//! source 1 or 3 must exist. Sources 2 and 4 are guesses, because the host may be any name for this machine.

use crate::{Caller, Error};
use orion_api::{Code, DatabaseId, Moment};
use std::net::IpAddr;

/// The candidate names for a request's database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Meant {
    /// Exactly this database.
    Named(String),
    /// The first of these names that exists, or else the default database.
    Host(Vec<String>),
    /// The first of these names that exists: the host's names, then the token's database. Never the default.
    Token(Vec<String>),
    /// The request names no database.
    Unsaid,
}

impl Meant {
    /// The candidates that a caller's name and host give.
    pub(crate) fn of(caller: &Caller) -> Result<Meant, Error> {
        Ok(match caller.name.clone()? {
            Some(mut name) => {
                name.truncate(Moment::split(&name).0.len());
                Meant::Named(name)
            }
            None => (caller.host.as_deref().and_then(names_of)).map_or(Meant::Unsaid, Meant::Host),
        })
    }

    /// Uses the database of the request's token instead of the default database.
    pub(crate) fn or_token(self, database: impl FnOnce() -> Option<String>) -> Meant {
        match self {
            Meant::Host(_) | Meant::Unsaid => match database() {
                Some(name) => Meant::Token([self.names(), &[name]].concat()),
                None => self,
            },
            named => named,
        }
    }

    /// Whether the default database is the last candidate.
    pub(crate) fn has_default(&self) -> bool {
        matches!(self, Meant::Host(_) | Meant::Unsaid)
    }

    /// Returns the names to look up, in order, without the default database.
    pub(crate) fn names(&self) -> &[String] {
        match self {
            Meant::Named(name) => std::slice::from_ref(name),
            Meant::Host(names) | Meant::Token(names) => names,
            Meant::Unsaid => &[],
        }
    }
}

/// Whether a host names this database.
pub fn is_host_of(host: &str, database: &str) -> bool {
    names_of(host).is_some_and(|names| names.iter().any(|name| name == database))
}

/// Returns the database names that a host may stand for. IP addresses and `localhost` stand for none.
fn names_of(host: &str) -> Option<Vec<String>> {
    if host.starts_with('[') {
        return None;
    }
    let name = host.split_once(':').map_or(host, |(name, _)| name);
    if name.eq_ignore_ascii_case("localhost") || name.parse::<IpAddr>().is_ok() {
        return None;
    }
    // Hosts are case-insensitive (RFC 3986, 3.2.2), and database names are lowercase.
    let name = name.to_ascii_lowercase();
    let mut labels = name.split('.').filter(|label| !label.is_empty());
    let first = labels.next()?;
    let namespace = labels.next();
    let is_service = matches!(labels.next(), None | Some("svc"));
    let elsewhere = namespace
        .filter(|_| is_service)
        .map(|namespace| format!("{namespace}.{first}"));
    Some(elsewhere.into_iter().chain([first.to_owned()]).collect())
}

/// The error for a name that matches no database.
pub(crate) fn not_found(name: &str) -> Error {
    Error::new(
        Code::DatabaseNotFound,
        format!("there is no database {name:?}; create it with `orion db create {name}`"),
    )
}

/// The error for a name that belongs to another database than the one with the required id.
pub(crate) fn other_database(name: &str, id: DatabaseId) -> Error {
    Error::new(
        Code::DatabaseNotFound,
        format!(
            "the request is for database {id}, but {name:?} is another database on the server that it reached; \
             nothing was done; the database was replaced, or its move named a wrong --forward-url, so connect \
             to a server of its group"
        ),
    )
}

/// The error for a request that names no database when there is no default.
pub(crate) fn unnamed() -> Error {
    Error::new(
        Code::NamespaceNotFound,
        "the request names no database: put its name into the path (/name/…), the host (name.host), or the header x-namespace",
    )
}

/// Replaces an error's advice about URLs and headers with that of another protocol. The error may come from
/// a node of an earlier release.
pub fn replace_http_advice(error: &mut orion_api::hrana::Error, advice: &str) {
    let cause = match error.known_code() {
        Some(Code::AuthMissing) => "a token is needed",
        Some(Code::NamespaceNotFound) => "found no database to use",
        Some(Code::AuthForbidden)
            if let Some((cause, _)) = error.message.split_once("; a request names its database") =>
        {
            cause
        }
        _ => return,
    };
    error.message = format!("{cause}; {advice}");
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of_host(host: &str) -> Result<Meant, Error> {
        let host = Some(host.to_owned());
        Meant::of(&Caller {
            host,
            ..Caller::new(None, None)
        })
    }

    #[test]
    fn a_name_outranks_the_host() {
        let host = Some("four.example:80".to_owned());
        let named = Caller {
            host,
            ..Caller::new(Some("three"), None)
        };
        assert_eq!(Meant::of(&named), Ok(Meant::Named("three".into())));
        let names = vec!["example.four".into(), "four".into()];
        assert_eq!(of_host("four.example:80"), Ok(Meant::Host(names)));
        assert_eq!(Meant::of(&Caller::new(None, None)), Ok(Meant::Unsaid));
    }

    #[test]
    fn only_the_host_of_a_service_names_a_namespace() {
        for host in ["app.db", "app.db.svc:8091", "app.db.svc.cluster.local."] {
            assert_eq!(names_of(host).expect("a name"), ["db.app", "app"], "{host}");
        }
        for host in ["app.db.example.com", "app.db.example:8091"] {
            assert_eq!(names_of(host).expect("a name"), ["app"], "{host}");
        }
    }

    #[test]
    fn addresses_have_no_label() {
        for host in [
            "127.0.0.1:8091",
            "127.0.0.1",
            "[::1]:8091",
            "[::1]",
            "localhost:8091",
            "",
        ] {
            assert_eq!(of_host(host), Ok(Meant::Unsaid), "{host}");
        }
        for host in ["app", "app:8091", "app.", "App"] {
            let names = vec!["app".into()];
            assert_eq!(of_host(host), Ok(Meant::Host(names)), "{host}");
        }
    }
}

//! What clients and tools ask about the server and their connection.

use super::Connection;
use crate::commands::arguments::keyword;
use crate::commands::{Action, Spec};
use crate::error::Error;
use crate::glob;
use crate::resp::Reply;
use bytes::Bytes;

/// Clients choose their commands by this version.
pub(super) const REDIS_VERSION: &str = "7.2.0";

/// LIMIT: the length of a connection's name.
const NAME_BYTES_MAX: usize = 1024;

/// The settings of Redis that describe how Orion behaves.
const SETTINGS: [[&str; 2]; 8] = [
    ["appendfsync", "always"],
    ["appendonly", "yes"],
    ["databases", "1"],
    ["maxmemory", "0"],
    ["maxmemory-policy", "noeviction"],
    ["notify-keyspace-events", ""],
    ["save", ""],
    ["timeout", "0"],
];

impl Connection {
    pub(super) fn client(&mut self, args: &[Bytes]) -> Result<Reply, Error> {
        match (keyword(&args[0]).as_str(), &args[1..]) {
            ("id", []) => Ok(self.id.into()),
            ("getname", []) => Ok(self.name.clone().into()),
            ("setname", [name]) => {
                self.name = client_name(name)?;
                Ok(Reply::OK)
            }
            // No command shows a library's name or version, so they are not kept.
            ("setinfo", [_, _]) => Ok(Reply::OK),
            _ => Err(Error::subcommand("client", &args[0])),
        }
    }

    pub(super) fn info(&mut self, args: &[Bytes]) -> Result<Reply, Error> {
        let server = format!(
            "redis_version:{REDIS_VERSION} orion_version:{} redis_mode:standalone uptime_in_seconds:{}",
            env!("CARGO_PKG_VERSION"),
            self.server.started.elapsed().as_secs(),
        );
        let database = self.session.as_ref().and_then(|session| session.database());
        let blocked = database.map_or(0, |database| self.server.waiters.blocked(database));
        let clients = format!("blocked_clients:{blocked}");
        // Every node accepts writes, so each is a master to its clients.
        let sections = [
            ("Server", server.as_str()),
            ("Clients", clients.as_str()),
            ("Memory", "maxmemory:0 maxmemory_policy:noeviction"),
            ("Persistence", "loading:0 aof_enabled:1"),
            ("Replication", "role:master connected_slaves:0"),
            ("Cluster", "cluster_enabled:0"),
        ];
        let is_asked = |name: &str| args.iter().any(|word| word.eq_ignore_ascii_case(name.as_bytes()));
        let wants_all = args.is_empty() || ["all", "default", "everything"].into_iter().any(is_asked);
        let wanted = sections
            .into_iter()
            .filter(|(name, _)| wants_all || is_asked(name));
        let texts = wanted.map(|(name, fields)| format!("# {name}\r\n{}\r\n", fields.replace(' ', "\r\n")));
        Ok(Reply::text(Vec::from_iter(texts).join("\r\n")))
    }
}

/// An empty word removes the name.
pub(super) fn client_name(word: &[u8]) -> Result<Option<Bytes>, Error> {
    match word.len() <= NAME_BYTES_MAX && word.iter().all(u8::is_ascii_graphic) {
        true => Ok((!word.is_empty()).then(|| Bytes::copy_from_slice(word))),
        false => Err(Error::new(format!(
            "a client name has up to {NAME_BYTES_MAX} visible ASCII characters"
        ))),
    }
}

/// `COMMAND DOCS` is refused, which makes redis-cli use its own help.
pub(super) fn command(args: &[Bytes]) -> Result<Reply, Error> {
    let subcommand = args
        .first()
        .map_or_else(|| "info".to_owned(), |word| keyword(word));
    match (subcommand.as_str(), args.get(1..).unwrap_or_default()) {
        ("count", []) => Ok(Spec::all().count().into()),
        ("list", []) => Ok(Reply::array(Spec::all().map(|spec| Reply::text(spec.name)))),
        ("info", []) => Ok(Reply::array(Spec::all().map(describe))),
        ("info", names) if names.len() <= Spec::all().count() => Ok(Reply::array(
            names.iter().map(|name| Spec::named(name).map(describe)),
        )),
        _ => Err(Error::subcommand("command", subcommand.as_bytes())),
    }
}

/// The positions of keys are left at zero. Only cluster clients need them.
fn describe(spec: &Spec) -> Reply {
    let flag = match spec.action {
        Action::Control(_) => None,
        _ if spec.writes() => Some("write"),
        _ => Some("readonly"),
    };
    let mut fields = vec![
        Reply::text(spec.name),
        spec.arity.into(),
        Reply::set(flag.map(Reply::Status)),
    ];
    fields.resize(6, Reply::Integer(0));
    fields.resize(10, Reply::Array(Vec::new()));
    Reply::Array(fields)
}

pub(super) fn config(args: &[Bytes]) -> Result<Reply, Error> {
    if keyword(&args[0]) != "get" || args.len() < 2 {
        return Err(Error::subcommand("config", &args[0]));
    }
    let is_asked = |name: &str| {
        args[1..]
            .iter()
            .any(|it| glob::matches(keyword(it).as_bytes(), name.as_bytes()))
    };
    let asked = SETTINGS.into_iter().filter(|[name, _]| is_asked(name));
    Ok(Reply::Map(asked.map(|pair| pair.map(Reply::text)).collect()))
}

pub(crate) fn time() -> Reply {
    let now = orion_core::clock::now_ms();
    Reply::array([now / 1000, now % 1000 * 1000].map(|part| Reply::text(part.to_string())))
}

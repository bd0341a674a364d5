//! The optional parts of the server, each of which is a cargo feature. A build refuses by name whatever needs a
//! wing that it lacks.

use orion_api::Code;
use orion_extension::Extension;
use orion_web::{HttpError, Routes};

#[cfg(feature = "functions")]
use orion_functions as _;

struct Wing {
    name: &'static str,
    is_built: bool,
    /// Its routes on the HTTP port, without what follows these paths.
    paths: &'static [&'static str],
}

macro_rules! wings {
    ($($name:literal: $paths:expr,)*) => {
        [$(Wing { name: $name, is_built: cfg!(feature = $name), paths: &$paths }),*]
    };
}

const WINGS: [Wing; 16] = wings! {
    "actions": [
        "/{database}/live", "/{database}/locks", "/{database}/procedures", "/{database}/sagas",
        "/{database}/schedules", "/{database}/ttl", "/{database}/webhooks", "/v1/transaction",
    ],
    "aql": [],
    "bench": [],
    "bolt": [],
    "buckets": [
        "/{database}/bucket", "/{database}/buckets", "/{database}/counter", "/{database}/kv", "/{database}/set",
    ],
    "console": ["/_orion/console"],
    "cql": [],
    "feed": ["/{database}/changes"],
    "functions": [],
    "grpc": [],
    "lake": [],
    "mcp": ["/{database}/mcp"],
    "mysql": [],
    "postgres": [],
    "redis": [],
    "turso-api": ["/v1/locations", "/v1/organizations"],
};

/// The names of the wings of this build.
pub(crate) fn built() -> Vec<&'static str> {
    WINGS.iter().filter(|it| it.is_built).map(|it| it.name).collect()
}

/// Fails with the reason if this build lacks the wing.
pub(crate) fn require(name: &str) -> Result<(), String> {
    built().contains(&name).then_some(()).ok_or_else(|| lack_of(name))
}

pub(crate) fn lack_of(name: &str) -> String {
    format!("this needs the wing \"{name}\", which this build lacks")
}

/// Routes that refuse the requests for missing wings.
pub(crate) fn refusals() -> Routes {
    let mut routes = Routes::default();
    for wing in WINGS.iter().filter(|it| !it.is_built) {
        let name = wing.name;
        for path in wing
            .paths
            .iter()
            .flat_map(|it| ["", "/", "/{*rest}"].map(|end| format!("{it}{end}")))
        {
            routes.add(None, &path, move |_| async move {
                Err(HttpError::new(Code::NotFound, lack_of(name)))
            });
        }
    }
    routes
}

/// Explains the unknown names in a statement.
struct Missing;

orion_extension::register!(Missing);

impl Extension for Missing {
    fn explain(&self, message: &str) -> Option<String> {
        let (kind, name) = message
            .rsplit_once(": ")
            .filter(|_| cfg!(not(feature = "functions")))?;
        let starts_with = |starts: &[&str]| starts.iter().any(|it| name.to_ascii_lowercase().starts_with(it));
        let is_function = [
            "no such function",
            "unknown function",
            "no such collation sequence",
        ]
        .iter()
        .any(|it| kind.ends_with(it));
        match is_function || (kind.ends_with("no such table") && starts_with(&["graph_", "time_buckets"])) {
            true if starts_with(&["pg", "mysql"]) => {
                Some("; the dialects need the wing \"postgres\" or \"mysql\"".to_owned())
            }
            true => Some("; this build lacks the wing \"functions\", which may have it".to_owned()),
            false => None,
        }
    }
}

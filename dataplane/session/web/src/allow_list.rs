//! Checks a URL that a tenant wants the server to contact against the prefixes in the configuration.

use url::Url;

/// Parsing has resolved `..`. A proxy could still find it behind an escape or a path parameter.
pub fn has_plain_path(url: &Url) -> bool {
    (url.path().bytes()).all(|byte| byte.is_ascii_alphanumeric() || b"/-_.~".contains(&byte))
}

/// Whether the URL equals one of the prefixes or lies under one.
pub fn covers(prefixes: &[Url], url: &Url) -> bool {
    let covers = |prefix: &Url| {
        let rest = url.path().strip_prefix(prefix.path().trim_end_matches('/'));
        prefix.origin() == url.origin() && rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    };
    has_plain_path(url) && prefixes.iter().any(covers)
}

//! The URLs that tenants may make the server contact.

use super::Error;
use orion_web::allow_list;
use url::Url;

const URL_BYTES_MAX: usize = 1024;

/// The prefixes in `buckets.peer_urls`.
pub(crate) struct AllowList(pub Vec<Url>);

impl AllowList {
    /// Returns the normal form of a database's URL, if the URL equals a prefix or lies under one.
    pub fn check(&self, text: &str) -> Result<String, Error> {
        let url = Url::parse(text).map_err(|_| Error::Url)?;
        let path = url.path().trim_end_matches('/');
        let normal = url.origin().ascii_serialization() + path;
        let has_other_parts = normal != url.as_str().trim_end_matches('/');
        if path.is_empty()
            || !allow_list::has_plain_path(&url)
            || has_other_parts
            || normal.len() > URL_BYTES_MAX
        {
            return Err(Error::Url);
        }
        match allow_list::covers(&self.0, &url) {
            true => Ok(normal),
            false => Err(Error::NotAllowed(normal)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_databases_under_a_prefix_are_allowed() {
        let list = AllowList(
            ["https://eu.example", "https://us.example/shop/"]
                .map(|it| it.parse().unwrap())
                .into(),
        );
        assert_eq!(
            list.check("https://EU.example:443/app/").unwrap(),
            "https://eu.example/app"
        );
        assert_eq!(
            list.check("https://us.example/shop").unwrap(),
            "https://us.example/shop"
        );
        for url in [
            "http://eu.example/app",
            "https://eu.example:444/app",
            "https://eu.example.test/app",
            "https://us.example/shopping",
            "https://us.example/shop/%2e%2e/app",
        ] {
            assert!(matches!(list.check(url), Err(Error::NotAllowed(_))), "{url}");
        }
        for url in [
            "app",
            "https://eu.example",
            "https://a:b@eu.example/app",
            "https://eu.example/app?",
            "https://eu.example/app#",
            "https://us.example/shop/..;/app",
            "https://us.example/shop/..%2fapp",
        ] {
            assert_eq!(list.check(url), Err(Error::Url), "{url}");
        }
    }
}

//! Removes the store's address from the errors of its client, because tenants can get their text.

use orion_core::error_chain;
use std::error::Error;

/// The text of an error and its causes, without URLs and without the body of the reply, which can name the bucket.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Redacted(String, #[source] Option<std::io::Error>);

pub(super) fn redact(mut error: object_store::Error) -> object_store::Error {
    use object_store::Error::*;
    if let Generic { source, .. }
    | NotFound { source, .. }
    | AlreadyExists { source, .. }
    | Precondition { source, .. }
    | NotModified { source, .. }
    | PermissionDenied { source, .. }
    | Unauthenticated { source, .. } = &mut error
        && let text = error_chain::text(&**source)
        && text.contains("://")
        && super::Corruption::find(&**source).is_none()
    {
        let io = error_chain::of(&**source as &dyn Error).find_map(|it| it.downcast_ref::<std::io::Error>());
        *source = Box::new(Redacted(without_address(&text), io.map(|it| it.kind().into())));
    }
    error
}

fn without_address(text: &str) -> String {
    let (text, body) = text.split_at(text.find(['<', '{']).unwrap_or(text.len()));
    let words = text
        .split_whitespace()
        .map(|word| if word.contains("://") { "(URL)" } else { word });
    let code = body
        .split_once("<Code>")
        .and_then(|(_, rest)| rest.split_once('<'));
    Vec::from_iter(words.chain(code.map(|(code, _)| code))).join(" ")
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_status_and_its_code_stay() {
        let text = "Error performing PUT https://b1.example.com/root/x in 2s - status code: 429 Too Many Requests: \
            <Error><Code>SlowDown</Code><BucketName>b1</BucketName></Error>";
        assert_eq!(
            super::without_address(text),
            "Error performing PUT (URL) in 2s - status code: 429 Too Many Requests: SlowDown"
        );
    }
}

//! Formats an error with its causes ([`text`]), or iterates over them ([`of`]).

use std::error::Error;

/// Joins an error and its causes into one line, outermost first. Some libraries end a message with its cause,
/// which is then not repeated.
pub fn text(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        let said = cause.to_string();
        if !text
            .strip_suffix(&said)
            .is_some_and(|before| before.ends_with(' '))
        {
            text.push_str(": ");
            text.push_str(&said);
        }
        source = cause.source();
    }
    text
}

/// The error and its causes, outermost first. This includes the error inside an `io::Error`, which `source()`
/// skips.
pub fn of<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(error), |&error| {
        match error.downcast_ref::<std::io::Error>() {
            Some(io) => io.get_ref().map(|inner| inner as &(dyn Error + 'static)),
            None => error.source(),
        }
    })
}

#[cfg(test)]
mod tests {
    use std::io;

    #[derive(Debug, thiserror::Error)]
    #[error("outer")]
    struct Outer(#[source] io::Error);

    #[test]
    fn a_cause_that_the_message_includes_is_not_repeated() {
        let source = Box::new(Outer(io::Error::other("inner")));
        let error = object_store::Error::Generic { store: "S3", source };
        assert_eq!(super::text(&error), "Generic S3 error: outer: inner");
    }

    #[test]
    fn an_error_within_an_io_error_is_found_and_printed_once() {
        let error = Outer(io::Error::other(Outer(io::ErrorKind::StorageFull.into())));
        let kinds = super::of(&error).filter_map(|cause| cause.downcast_ref::<io::Error>());
        let kinds: Vec<_> = kinds.map(io::Error::kind).collect();
        assert_eq!(kinds, [io::ErrorKind::Other, io::ErrorKind::StorageFull]);
        assert_eq!(super::text(&error).matches("outer").count(), 2);
    }
}

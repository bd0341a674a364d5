//! PREPARE and EXECUTE. An EXECUTE runs the statement's text with its arguments in place of the parameters.

use crate::error::{Error, state};
use crate::executor::Executor;
use crate::rows::Output;
use orion_lexer::postgres::tokens;
use std::collections::BTreeMap;

/// LIMIT: the texts that a connection has prepared with PREPARE.
const BYTES_MAX: usize = 1 << 20;

/// The types of the parameters and the text of each statement.
#[derive(Default)]
pub(crate) struct Named(pub BTreeMap<String, (Vec<String>, String)>);

fn parameter(token: &str) -> Option<usize> {
    token.strip_prefix('$')?.parse::<usize>().ok()?.checked_sub(1)
}

/// Replaces each parameter with what `argument` returns for its index.
fn filled(text: &str, argument: impl Fn(usize) -> Option<String>) -> String {
    let piece = |token: &str| {
        parameter(token)
            .and_then(&argument)
            .unwrap_or_else(|| token.to_owned())
    };
    tokens(text).map(|(at, _)| piece(&text[at])).collect()
}

impl Executor {
    pub async fn prepare_named(&mut self, name: &str, types: &[String], text: &str) -> Result<(), Error> {
        if self.named.0.contains_key(name) {
            return Err(Error::new(
                state::DUPLICATE_PREPARED_STATEMENT,
                format!("prepared statement \"{name}\" already exists"),
            ));
        }
        if self
            .named
            .0
            .iter()
            .map(|(name, (_, text))| 256 + name.len() + text.len())
            .sum::<usize>()
            + text.len()
            > BYTES_MAX
        {
            return Err(Error::new(
                state::PROGRAM_LIMIT_EXCEEDED,
                "the connection has prepared too many statements; deallocate some",
            ));
        }
        let typed = filled(text, |index| {
            Some(format!("(${}::{})", index + 1, types.get(index)?))
        });
        let translation = self.translate_now(&typed, &[]).await?;
        let schema = self.belief.schema().ok_or_else(Error::outdated)?;
        let inferred = translation
            .plan
            .parameters
            .iter()
            .skip(types.len())
            .map(|ty| schema.type_name(ty.plain()));
        self.named.0.insert(
            name.to_owned(),
            (types.iter().cloned().chain(inferred).collect(), text.to_owned()),
        );
        Ok(())
    }

    /// The statement that an EXECUTE stands for.
    pub fn named_text(&self, name: &str, arguments: &[String]) -> Result<String, Error> {
        let missing = || {
            Error::new(
                state::INVALID_SQL_STATEMENT_NAME,
                format!("prepared statement \"{name}\" does not exist"),
            )
        };
        let (types, text) = self.named.0.get(name).ok_or_else(missing)?;
        if types.len() != arguments.len() {
            return Err(Error::syntax(format!(
                "wrong number of parameters for prepared statement \"{name}\""
            )));
        }
        let longest = arguments.iter().chain(types).map(String::len).max().unwrap_or(0);
        if longest * text.matches('$').count() > 16 * BYTES_MAX {
            return Err(Error::new(
                state::PROGRAM_LIMIT_EXCEEDED,
                "the arguments of EXECUTE are too long",
            ));
        }
        // With the subquery, an argument is computed once, and a column does not get the name of its type.
        Ok(filled(text, |index| {
            Some(format!(
                "(SELECT ({})::{} AS \"?column?\")",
                arguments.get(index)?,
                types.get(index)?
            ))
        }))
    }

    pub async fn execute_named(
        &mut self,
        name: &str,
        arguments: &[String],
        is_last: bool,
    ) -> Result<Output, Error> {
        let text = self.named_text(name, arguments)?;
        self.run_typed(super::Call::of(&text), is_last).await
    }
}

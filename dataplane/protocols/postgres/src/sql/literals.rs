//! String literals that stand for booleans or blobs.
//!
//! In PostgreSQL a literal takes the type of the column that it meets, so people and some drivers write `'t'`
//! and `'\x00ff'`. SQLite would store both as text, and take `'t'` for false. Such literals get their types
//! like parameters do, and are then cast.

use super::tokens::{Node, Token};
use super::{Query, Schema, infer, with_statement};
use crate::error::Error;
use crate::values::Kind;

/// The type that a token may stand for.
fn possible_kind(node: &Node<'_>) -> Option<Kind> {
    match node.token {
        Token::String if node.is_any(&["'t'", "'f'", "'true'", "'false'"]) => Some(Kind::Boolean),
        Token::String if node.text.starts_with("'\\x") => Some(Kind::Bytes),
        _ => None,
    }
}

/// Returns a statement's text, with each such literal replaced.
fn rewrite(nodes: &[Node<'_>], replace: &mut impl FnMut(&str, Kind) -> String) -> String {
    let mut text = String::new();
    for node in nodes {
        text += node.space;
        if node.is_group() {
            text.extend(["(", &rewrite(&node.inner, replace)]);
        }
        match possible_kind(node) {
            Some(kind) => text += &replace(node.text, kind),
            None => text += node.text,
        }
    }
    text
}

/// Returns the text of a statement that has such literals.
pub(super) fn untyped_text(nodes: &[Node<'_>]) -> Option<String> {
    fn has_any(nodes: &[Node<'_>]) -> bool {
        nodes
            .iter()
            .any(|node| possible_kind(node).is_some() || has_any(&node.inner))
    }
    has_any(nodes).then(|| text_of(nodes))
}

/// Returns a statement's text as the client wrote it.
pub(super) fn text_of(nodes: &[Node<'_>]) -> String {
    rewrite(nodes, &mut |literal, _| literal.to_owned())
}

/// Translates such a text, which has this many parameters, with the types that `schema` gives its literals.
pub(crate) fn with_typed_literals(text: &str, parameters: usize, schema: &Schema) -> Result<String, Error> {
    let mut kinds = vec![None; parameters];
    let mut as_parameter = |_: &str, _| {
        kinds.push(None);
        format!(" ${} ", kinds.len())
    };
    let probe = with_statement(text, |nodes| rewrite(nodes, &mut as_parameter))?;
    infer(&probe, schema, &mut kinds)?;
    let mut inferred = kinds.into_iter().skip(parameters);
    let mut as_cast = |literal: &str, kind: Kind| match inferred.next().flatten() == Some(kind) {
        true => format!("{literal}::{} ", kind.postgres_type()),
        false => literal.to_owned(),
    };
    let typed = with_statement(text, |nodes| rewrite(nodes, &mut as_cast))?;
    Ok(with_statement(&typed, |nodes| Query::new(nodes, &[]))??.sql)
}

//! The names and types of a statement's result columns, where SQLite reports none or others than PostgreSQL.

use super::casts;
use super::query::without_with;
use super::scope::Scope;
use super::tokens::{Node, Token, items};
use crate::catalog;
use crate::values::Kind;

pub(crate) struct Hint {
    /// SQLite names an expression by its text. PostgreSQL names `count(*)` `count`, and `id::text` `id`.
    pub name: Option<String>,
    pub kind: Option<Kind>,
}

/// One entry for each item of the result list. `None` is a `*`.
pub(crate) struct Hints(Vec<Option<Hint>>);

impl Hints {
    pub const NONE: Hints = Hints(Vec::new());

    pub(super) fn new(nodes: &[Node<'_>], scope: &Scope<'_>) -> Hints {
        let mut lists: Vec<_> = result_lists(nodes)
            .map(|list| items(list).map(split_alias))
            .collect();
        let mut hints = Vec::new();
        while let Some((expression, alias)) = lists.first_mut().and_then(Iterator::next) {
            let others: Option<Vec<_>> = lists[1..].iter_mut().map(|list| Some(list.next()?.0)).collect();
            hints.push(expression.last().filter(|last| !last.is("*")).map(|_| Hint {
                name: alias.is_none().then(|| name_of(expression)).flatten(),
                kind: others.and_then(|others| scope.common_kind(others.into_iter().chain([expression]))),
            }));
        }
        Hints(hints)
    }

    /// The hint for one of `count` columns. The columns between the first and the last `*` have none.
    pub fn of_column(&self, index: usize, count: usize) -> Option<&Hint> {
        let added = count.checked_sub(self.0.len())?;
        let at = match added {
            0 => index,
            _ if index < self.0.iter().position(Option::is_none)? => index,
            _ if index > self.0.iter().rposition(Option::is_none)? + added => index - added,
            _ => return None,
        };
        self.0.get(at)?.as_ref()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn has_star(&self) -> bool {
        self.0.iter().any(Option::is_none)
    }

    pub fn size(&self) -> usize {
        size_of_val(&self.0[..])
    }
}

/// The result list of each part of a compound SELECT, each row of a VALUES, or the list after RETURNING.
pub(super) fn result_lists<'n, 'a>(nodes: &'n [Node<'a>]) -> impl Iterator<Item = &'n [Node<'a>]> {
    let nodes = without_with(nodes);
    let is_query = nodes
        .first()
        .is_some_and(|first| first.is_any(&["SELECT", "VALUES"]));
    let mut is_in_values = false;
    nodes.iter().enumerate().filter_map(move |(at, node)| {
        is_in_values = is_query && (node.is("VALUES") || is_in_values && node.token != Token::Word);
        if is_in_values && node.is_group() {
            return Some(&node.inner[..]);
        }
        if !node.is(if is_query { "SELECT" } else { "RETURNING" }) {
            return None;
        }
        // The FROM of IS DISTINCT FROM is no clause.
        let pairs = nodes[at..].windows(2);
        let list = &nodes[at + 1..][..pairs
            .take_while(|it| !it[1].is_clause() || it[0].is("DISTINCT") && it[1].is("FROM"))
            .count()];
        Some(&list[usize::from(list.first()?.is_any(&["DISTINCT", "ALL"]))..])
    })
}

/// Splits an item of a result list into its expression and its alias.
pub(super) fn split_alias<'n, 'a>(item: &'n [Node<'a>]) -> (&'n [Node<'a>], Option<&'n Node<'a>>) {
    let is_alias = |last: &Node<'_>| {
        (last.is_name() || last.token == Token::String)
            && !last.is_any(&["END", "ISNULL", "NOTNULL", "PRECISION", "VARYING", "ZONE"])
    };
    match item {
        [expression @ .., word, alias] if word.is("AS") => (expression, Some(alias)),
        [.., before, alias] if before.ends_operand() && is_alias(alias) => {
            (&item[..item.len() - 1], Some(alias))
        }
        _ => (item, None),
    }
}

fn name_of(expression: &[Node<'_>]) -> Option<String> {
    let (mut operand, mut rest) = expression.split_at(
        expression
            .iter()
            .position(|node| node.is("::"))
            .unwrap_or(expression.len()),
    );
    let is_cast = !rest.is_empty();
    while rest.first().is_some_and(|node| node.is("::")) {
        rest = &rest[1..];
        casts::take_type(&mut rest);
    }
    while matches!(operand, [_, dot, ..] if dot.is(".")) {
        operand = &operand[2..];
    }
    let name = match operand {
        _ if !rest.is_empty() => return None,
        [name] if name.is_any(&catalog::KEYWORD_FUNCTIONS) => name.name(),
        [name] if is_cast && name.is_name() => name.unquoted(),
        [name] if name.token == Token::Parameter => "?column?".into(),
        [cast, group] if cast.is("CAST") => match casts::split(&group.inner)?.0 {
            [name] if name.is_name() => name.unquoted(),
            inner => return name_of(inner),
        },
        [name, group] if name.is_name() && group.is_group() => name.name(),
        [name, group, word, _] if group.is_group() && word.is_any(&["FILTER", "OVER"]) => name.name(),
        _ => return None,
    };
    Some(name.into_owned())
}

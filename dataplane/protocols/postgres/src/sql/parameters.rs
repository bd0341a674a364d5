//! Infers the types of parameters from where they are used.
//!
//! Some drivers ask for the types and encode their values accordingly. Others send every value as text, and
//! SQLite would then store `true` as a word, and find that `count(*) > '1'` never holds.

use super::casts;
use super::columns::{result_lists, split_alias};
use super::scope::{ARITHMETIC, CHOOSERS, COMPARISONS, Scope, branches, declared_kind};
use super::tokens::{Node, items, take, walk};
use super::translate::is_subquery;
use crate::values::Kind;

/// The first type that a parameter gets is kept, so the most reliable uses come first.
pub(super) fn infer(nodes: &[Node<'_>], scope: &mut Scope<'_>) {
    walk(nodes, &mut |nodes| from_casts(nodes, scope));
    from_insert(nodes, scope);
    walk(nodes, &mut |nodes| from_comparisons(nodes, scope));
    walk(nodes, &mut |nodes| from_operands(nodes, scope));
}

/// Records that `expression` should have the type `kind`.
fn expect(expression: &[Node<'_>], kind: Option<Kind>, scope: &mut Scope<'_>) {
    let Some(known) = kind else { return };
    match expression {
        [group] if group.is_group() && !is_subquery(&group.inner) => {
            items(&group.inner).for_each(|item| expect(item, kind, scope))
        }
        [node] => {
            if let Some(parameter) = node.parameter().and_then(|index| scope.parameters.get_mut(index)) {
                parameter.get_or_insert(known);
            }
        }
        [name, group] if name.is_any(&CHOOSERS) => {
            items(&group.inner).for_each(|item| expect(item, kind, scope))
        }
        _ if known.is_number() && expression.iter().any(|node| node.is_any(&ARITHMETIC)) => {
            // A driver would truncate the 1.5 of `count * $1` if the parameter were an integer.
            let scales = known == Kind::Integer && expression.iter().any(|node| node.is_any(&["*", "/"]));
            let kind = if scales { Some(Kind::Numeric) } else { kind };
            expression
                .split(|node| node.is_any(&ARITHMETIC))
                .for_each(|operand| expect(operand, kind, scope));
        }
        _ => {}
    }
}

fn from_casts(nodes: &[Node<'_>], scope: &mut Scope<'_>) {
    for (at, pair) in nodes.windows(2).enumerate() {
        let cast = match pair {
            [_, colons] if colons.is("::") => Some((&pair[..1], casts::take_type(&mut &nodes[at + 2..]))),
            [word, group] if word.is("CAST") => casts::split(&group.inner),
            _ => None,
        };
        if let Some((operand @ [node], name)) = cast
            && !node.is_group()
        {
            expect(operand, casts::kind_of(&name), scope);
        }
    }
}

fn from_insert(nodes: &[Node<'_>], scope: &mut Scope<'_>) -> Option<()> {
    let mut rest = &nodes[nodes.iter().position(|node| node.is("INTO"))? + 1..];
    if rest.get(1)?.is(".") {
        rest = &rest[2..];
    }
    let columns = scope.schema.get(&*rest.split_off_first()?.name())?;
    if take(&mut rest, &["AS"]) {
        rest.split_off_first();
    }
    let kinds: Vec<Option<Kind>> = match rest.first()?.is_group() {
        false => columns.iter().map(declared_kind).collect(),
        true => {
            let kind = |item: &[Node<'_>]| {
                let name = item[0].name();
                columns
                    .iter()
                    .find(|it| it.name.as_ref().is_some_and(|it| it.eq_ignore_ascii_case(&name)))
                    .and_then(declared_kind)
            };
            items(&rest.split_off_first()?.inner).map(kind).collect()
        }
    };
    // The lengths differ if the table has generated columns, and then the positions are unknown.
    for row in result_lists(rest).filter(|row| items(row).count() == kinds.len()) {
        items(row)
            .zip(&kinds)
            .for_each(|(item, kind)| expect(split_alias(item).0, *kind, scope));
    }
    Some(())
}

/// Whether a node ends an operand of a comparison.
fn is_boundary(node: &Node<'_>) -> bool {
    node.is_clause()
        || node.is_any(&COMPARISONS)
        || node.is_any(&[
            ",", "AND", "OR", "NOT", "CASE", "WHEN", "THEN", "ELSE", "END", "AS", "DISTINCT", "ASC", "DESC",
        ])
}

/// Handles comparisons, and the assignments of an UPDATE, which look the same.
fn from_comparisons(nodes: &[Node<'_>], scope: &mut Scope<'_>) {
    for (at, operator) in nodes
        .iter()
        .enumerate()
        .filter(|(_, node)| node.is_any(&COMPARISONS))
    {
        let before = &nodes[..at - usize::from(at > 0 && nodes[at - 1].is("NOT"))];
        let left = before.rsplit(is_boundary).next().unwrap_or_default();
        let mut after = &nodes[at + 1..];
        take(&mut after, &["NOT"]);
        take(&mut after, &["DISTINCT", "FROM"]);
        if take(&mut after, &["CASE"]) {
            let case = after
                .split(|node| node.is_any(&["END", "CASE"]))
                .next()
                .unwrap_or_default();
            let kind = scope.kind_of(left);
            branches(case).for_each(|branch| expect(branch, kind, scope));
            continue;
        }
        for right in after
            .split(is_boundary)
            .take(if operator.is("BETWEEN") { 2 } else { 1 })
        {
            match (left, right) {
                // Row values: `(a, b) > ($1, $2)`.
                ([a], [b]) if items(&a.inner).count() > 1 && !is_subquery(&a.inner) && !operator.is("IN") => {
                    items(&a.inner)
                        .zip(items(&b.inner))
                        .for_each(|(a, b)| equate(a, b, scope));
                }
                _ => equate(left, right, scope),
            }
        }
    }
}

fn equate(left: &[Node<'_>], right: &[Node<'_>], scope: &mut Scope<'_>) {
    expect(right, scope.kind_of(left), scope);
    expect(left, scope.kind_of(right), scope);
}

fn from_operands(nodes: &[Node<'_>], scope: &mut Scope<'_>) {
    let mut opener: Option<&Node<'_>> = None;
    let (mut is_condition, mut is_searched_case) = (false, false);
    for piece in nodes.split_inclusive(is_boundary) {
        let closer = piece.last().filter(|last| is_boundary(last));
        let operand = &piece[..piece.len() - usize::from(closer.is_some())];
        let follows = |words: &[&str]| opener.is_some_and(|opener| opener.is_any(words));
        let kind = match operand {
            _ if follows(&["LIMIT", "OFFSET"]) => Some(Kind::Integer),
            [_] if is_condition && !closer.is_some_and(|it| it.is_any(&COMPARISONS) || it.is("NOT")) => {
                Some(Kind::Boolean)
            }
            [_] => None,
            _ => scope.kind_of(operand).or_else(|| {
                operand
                    .iter()
                    .any(|node| node.is_any(&ARITHMETIC))
                    .then_some(Kind::Numeric)
            }),
        };
        expect(operand, kind, scope);
        for call in operand
            .windows(2)
            .filter(|call| call[0].is_any(&["substr", "substring", "round"]))
        {
            items(&call[1].inner)
                .skip(1)
                .for_each(|item| expect(item, Some(Kind::Integer), scope));
        }
        if follows(&["CASE"]) {
            is_searched_case = operand.is_empty();
        }
        is_condition = closer.is_some_and(|closer| match closer.is("WHEN") {
            true => is_searched_case,
            false => {
                closer.is_any(&["WHERE", "HAVING", "ON", "OR"])
                    || closer.is("AND") && !follows(&["BETWEEN"])
                    || closer.is("NOT") && !follows(&["IS"])
            }
        });
        opener = closer;
    }
}

//! Rewrites the PostgreSQL syntax that drivers and tools generate: `$1`, `::`, `E'…'`, schema names, `~`,
//! and the relations and functions of the catalog. The catalog's arrays are JSON.
//!
//! INVARIANT: all other text stays as it was written, because SQLite stores the text of definitions. Tested
//! by `sqlite_syntax_is_not_changed`.

use super::casts;
use super::tokens::{Node, Token, items, string, take, walk};
use crate::catalog::{self, Definition};
use crate::error::{Error, state};
use crate::values::no_date_arithmetic;

/// LIMIT: the casts of one operand. Each copies its text.
const CASTS_MAX: usize = 8;

/// Whether a statement can use the catalog. A view or a trigger cannot, because other clients run it too.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Catalog {
    Visible,
    Hidden,
}

pub(super) struct Translation {
    pub sql: String,
    pub parameters: usize,
    pub needs_settings: bool,
    /// Whether it had a FOR UPDATE or FOR SHARE. The database's write lock replaces the row locks.
    pub locks: bool,
}

struct Translator {
    catalog: Catalog,
    parameters: usize,
    needs_settings: bool,
    locks: bool,
    /// The catalog's relations that the statement needs. They become common table expressions.
    relations: Vec<&'static Definition>,
    /// The arguments of the catalog's definition that is being expanded.
    arguments: Option<Vec<String>>,
}

pub(super) fn translate(mut nodes: &[Node<'_>], catalog: Catalog) -> Result<Translation, Error> {
    let mut parameters = 0;
    walk(nodes, &mut |nodes| {
        parameters = nodes
            .iter()
            .filter_map(Node::parameter)
            .fold(parameters, |count, index| count.max(index + 1));
    });
    let mut translator = Translator {
        catalog,
        parameters,
        needs_settings: false,
        locks: false,
        relations: Vec::new(),
        arguments: None,
    };
    let mut sql = translator.text(nodes)?;
    let mut tables = Vec::new();
    while let Some(&relation) = translator.relations.get(tables.len()) {
        tables.push(format!(
            "\"{}\" AS {}",
            relation.name,
            translator.expand(relation, Vec::new())?
        ));
    }
    if !tables.is_empty() {
        if take(&mut nodes, &["WITH"]) {
            take(&mut nodes, &["RECURSIVE"]);
            sql = format!(",{}", translator.text(nodes)?);
        }
        sql = format!("WITH {} {sql}", tables.join(", "));
    }
    Ok(Translation {
        sql,
        parameters,
        needs_settings: translator.needs_settings,
        locks: translator.locks,
    })
}

impl Translator {
    fn text(&mut self, nodes: &[Node<'_>]) -> Result<String, Error> {
        let mut out = String::with_capacity(nodes.len() * 8);
        self.write(nodes, &mut out).map(|()| out)
    }

    fn write(&mut self, nodes: &[Node<'_>], out: &mut String) -> Result<(), Error> {
        // Where the current operand and the open CASE expressions begin in `out`.
        let (mut operand, mut cases) = (out.len(), Vec::new());
        let (mut rest, has_casts) = (nodes, nodes.iter().any(|node| node.is("::")));
        let divides = has_casts && nodes.iter().any(|node| node.is("/"));
        while let Some(node) = rest.first() {
            let previous = nodes[..nodes.len() - rest.len()].last();
            if node.is("::") {
                let mut sql = out.split_off(operand);
                let mut source = previous;
                for _ in 0..CASTS_MAX {
                    if take(&mut rest, &["::"]) {
                        let name = casts::take_type(&mut rest);
                        // This cast should avoid an integer division, but SQLite's NUMERIC keeps integers.
                        let name = if divides && matches!(&*name, "numeric" | "decimal") {
                            "real"
                        } else {
                            &name
                        };
                        sql = self.cast(sql, source.take(), name)?;
                    }
                }
                if take(&mut rest, &["::"]) {
                    return Err(Error::new(
                        state::STATEMENT_TOO_COMPLEX,
                        "an expression has too many casts",
                    ));
                }
                push_separated(out, &sql);
                continue;
            }
            out.push_str(node.space);
            if has_casts && !previous.is_some_and(|previous| continues_operand(previous, node)) {
                cases.extend(node.is("CASE").then_some(out.len()));
                operand = cases.pop_if(|_| node.is("END")).unwrap_or(out.len());
            }
            match self.construct(previous, &mut rest)? {
                Some(sql) => push_separated(out, &sql),
                None => rest
                    .split_off_first()
                    .map_or(Ok(()), |node| self.token(node, out))?,
            }
        }
        Ok(())
    }

    fn token(&mut self, node: &Node<'_>, out: &mut String) -> Result<(), Error> {
        match (node.token, node.parameter(), &self.arguments) {
            (Token::Group, ..) => {
                out.push('(');
                self.write(&node.inner, out)?;
                out.push_str(node.text);
            }
            (Token::Escaped, ..) => out.extend([" ", &orion_lexer::names::string(&string(node)?)]),
            // SQLite would number `$2` and `$1` in the order of their appearance.
            (Token::Parameter, Some(_), None) => out.extend(["?", &node.text[1..]]),
            (Token::Parameter, Some(index), Some(arguments)) => out.extend(["(", &arguments[index], ")"]),
            (Token::Parameter, None, Some(_)) => {
                self.needs_settings = true;
                out.push_str(&format!("?{}", self.parameters + 1));
            }
            (Token::Parameter, None, None) => {
                return Err(Error::syntax(format!(
                    "near \"{}\": parameters are written $1, $2 and so on",
                    node.text
                )));
            }
            _ => out.push_str(node.text),
        }
        Ok(())
    }

    /// Removes a construct of PostgreSQL from the front of `rest`, and returns its translation. A schema name
    /// is removed even if this returns `None`.
    fn construct(
        &mut self,
        previous: Option<&Node<'_>>,
        rest: &mut &[Node<'_>],
    ) -> Result<Option<String>, Error> {
        if previous.is_some_and(|previous| previous.is(".")) {
            return Ok(None);
        }
        if let [schema, dot, _, ..] = rest
            && dot.is(".")
            && matches!(&*schema.name(), "public" | "pg_catalog")
        {
            *rest = &rest[2..];
        }
        if take(rest, &["COLLATE", "pg_catalog", ".", "default"]) {
            return Ok(Some(String::new()));
        }
        let is_infix = || previous.is_some_and(Node::ends_operand);
        let is_sign = |node: Option<&Node<'_>>| node.is_some_and(|node| node.is_any(&["+", "-"]));
        let (sql, length) = match *rest {
            [word, group, ..] if word.is("now") && group.is_group() && group.inner.is_empty() => {
                if is_sign(previous) || is_sign(rest.get(2)) {
                    return Err(no_date_arithmetic());
                }
                ("(datetime('now', 'subsec'))".to_owned(), 2)
            }
            [word, sign, ..]
                if word.is_any(&["current_date", "current_timestamp"]) && is_sign(Some(sign)) =>
            {
                return Err(no_date_arithmetic());
            }
            [word, mode, more @ ..]
                if word.is("FOR")
                    && mode.is_any(&["UPDATE", "SHARE", "NO"])
                    && is_infix()
                    && self.catalog == Catalog::Visible =>
            {
                self.locks = true;
                (
                    String::new(),
                    2 + more.iter().take_while(|node| !node.is_clause()).count(),
                )
            }
            [index, ..] if index.is("[1]") && index.space.is_empty() && is_infix() => ("->> 0".to_owned(), 1),
            [operator, ..] if operator.is_any(&["~", "!~", "~*", "!~*"]) && is_infix() => {
                (infix(operator), 1)
            }
            [word, group, ..]
                if word.is("OPERATOR")
                    && matches!(&group.inner[..], [schema, _, _] if schema.is("pg_catalog")) =>
            {
                (infix(&group.inner[2]), 2)
            }
            [equals, any, group, ..] if equals.is("=") && any.is("ANY") && group.is_group() => {
                (self.any(&group.inner)?, 3)
            }
            [word, group, ..] if word.is("ARRAY") && is_subquery(&group.inner) => {
                let rows = self.text(&group.inner)?;
                (
                    format!("(WITH _array(_item) AS ({rows}) SELECT json_group_array(_item) FROM _array)"),
                    2,
                )
            }
            [word, group, ..] if word.is("CAST") => match casts::split(&group.inner) {
                Some((operand, name)) if casts::is_foreign(&name) => {
                    let sql = self.text(operand)?;
                    (
                        self.cast(sql, operand.first().filter(|_| operand.len() == 1), &name)?,
                        2,
                    )
                }
                _ => return Ok(None),
            },
            [name, ..]
                if self.catalog == Catalog::Visible && matches!(name.token, Token::Word | Token::Quoted) =>
            {
                return self.catalog_name(previous, rest);
            }
            _ => return Ok(None),
        };
        *rest = &rest[length..];
        Ok(Some(sql))
    }

    fn any(&mut self, inner: &[Node<'_>]) -> Result<String, Error> {
        if inner
            .first()
            .is_some_and(|first| first.token == Token::Parameter || first.is("ARRAY"))
        {
            return Err(Error::unsupported(
                "arrays are not supported; send JSON, and use IN (SELECT value FROM json_each($1))",
            ));
        }
        let sql = self.text(inner)?;
        Ok(match is_subquery(inner) {
            true => format!("IN ({sql})"),
            false => format!("IN (SELECT value FROM json_each({sql}))"),
        })
    }

    fn cast(&mut self, sql: String, source: Option<&Node<'_>>, type_name: &str) -> Result<String, Error> {
        let constant =
            source.filter(|node| matches!(node.token, Token::String | Token::Escaped | Token::Parameter));
        // `'name'::regclass` is used as an oid, and `oid::regclass` as a name.
        let function = if constant.is_some() {
            format!("to_{type_name}")
        } else {
            format!("{type_name}out")
        };
        match catalog::function(&function, 1).filter(|_| self.catalog == Catalog::Visible) {
            Some(function) => self.expand(function, vec![sql]),
            None => casts::translate(&sql, constant, type_name),
        }
    }

    fn catalog_name(
        &mut self,
        previous: Option<&Node<'_>>,
        rest: &mut &[Node<'_>],
    ) -> Result<Option<String>, Error> {
        if previous.is_some_and(|previous| previous.is_any(&["AS", "INTO"])) {
            return Ok(None);
        }
        match *rest {
            [schema, dot, name, after @ ..] if dot.is(".") && schema.name() == "information_schema" => {
                let Some(relation) = catalog::relation(&format!("information_schema.{}", name.name())) else {
                    return Ok(None);
                };
                self.require(relation);
                *rest = after;
                Ok(Some(match after.first() {
                    Some(next) if next.is(".") => name.text.to_owned(),
                    Some(next) if next.is("AS") || next.is_name() => format!("\"{}\"", relation.name),
                    _ => format!("\"{}\" AS {}", relation.name, name.text),
                }))
            }
            [name, group, after @ ..] if group.is_group() && name.token == Token::Word => {
                let Some(function) = catalog::function(&name.name(), items(&group.inner).count()) else {
                    return Ok(None);
                };
                let arguments = items(&group.inner)
                    .map(|item| self.text(item))
                    .collect::<Result<_, _>>()?;
                let sql = self.expand(function, arguments)?;
                *rest = after;
                let is_table =
                    function.returns_rows && previous.is_some_and(|it| it.is_any(&["FROM", "JOIN", ","]));
                Ok(Some(if is_table { rows_of(&sql, name, rest) } else { sql }))
            }
            [name, after @ ..] if name.is_any(&catalog::KEYWORD_FUNCTIONS) => {
                *rest = after;
                catalog::function(&name.name(), 0)
                    .map(|function| self.expand(function, Vec::new()))
                    .transpose()
            }
            [name, ..] => {
                catalog::relation_of(name)
                    .into_iter()
                    .for_each(|relation| self.require(relation));
                Ok(None)
            }
            [] => Ok(None),
        }
    }

    fn require(&mut self, relation: &'static Definition) {
        if !self.relations.iter().any(|known| known.name == relation.name) {
            self.relations.push(relation);
        }
    }

    fn expand(&mut self, definition: &Definition, arguments: Vec<String>) -> Result<String, Error> {
        let outer = self.arguments.replace(arguments);
        let sql = self.text(&definition.body);
        self.arguments = outer;
        Ok(format!("({})", sql?))
    }
}

/// Appends `sql` so that it does not join the word before it.
fn push_separated(out: &mut String, sql: &str) {
    if !out.is_empty() && !out.ends_with([' ', '(']) {
        out.push(' ');
    }
    out.push_str(sql);
}

pub(super) fn is_subquery(inner: &[Node<'_>]) -> bool {
    inner
        .first()
        .is_some_and(|first| first.is_any(&["SELECT", "WITH", "VALUES"]))
}

fn continues_operand(previous: &Node<'_>, node: &Node<'_>) -> bool {
    previous.is_any(&[".", "OVER"])
        || node.is(".")
        || (previous.is_name() && node.is_group())
        || (previous.is_group() && node.is_any(&["FILTER", "OVER"]))
}

fn infix(operator: &Node<'_>) -> String {
    let sql = match operator.text {
        "~" => "REGEXP ",
        "!~" => "NOT REGEXP ",
        "~*" => "REGEXP '(?i)' ||",
        "!~*" => "NOT REGEXP '(?i)' ||",
        other => other,
    };
    sql.to_owned()
}

/// Turns an array into a table, and removes `[WITH ORDINALITY] [AS] alias [(columns)]` from `rest`.
fn rows_of(array: &str, function: &Node<'_>, rest: &mut &[Node<'_>]) -> String {
    let has_ordinality = take(rest, &["WITH", "ORDINALITY"]);
    take(rest, &["AS"]);
    let alias = rest
        .first()
        .filter(|node| node.is_name())
        .inspect(|_| *rest = &rest[1..]);
    let alias = alias.map_or(function.text, |node| node.text);
    let list = rest
        .first()
        .filter(|node| node.is_group())
        .inspect(|_| *rest = &rest[1..]);
    let mut names = list
        .into_iter()
        .flat_map(|list| items(&list.inner))
        .map(|item| item[0].text);
    let mut columns = format!("value AS {}", names.next().unwrap_or(alias));
    if has_ordinality {
        columns = format!("{columns}, key + 1 AS {}", names.next().unwrap_or("ordinality"));
    }
    format!("(SELECT {columns} FROM json_each({array})) AS {alias}")
}

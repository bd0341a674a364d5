//! Turns the source of a default, a check or an index into the form that PostgreSQL shows, which spells out
//! each conversion. An expression with a construct that this file lacks is shown as it was written.

use super::text::{Node, forms};
use crate::analyze::compare::comparison_type;
use crate::analyze::expr::{KEYWORD_FUNCTIONS, symbol_of};
use crate::analyze::scope::Relation;
use crate::analyze::{Analyzer, Destination, Origin, Typed, overload, qualified};
use crate::postgres::call::{function_name, plain_arguments};
use crate::postgres::coerce::common_type;
use crate::postgres::extensions;
use crate::reader::{self, Reader, name_of};
use crate::schema::{Schema, Table};
use crate::sql::string;
use crate::tree::sql;
use orion_sql_types::functions::quote_identifier;
use orion_sql_types::{Base, Type, Value, Zone, raw, text};
use sqlparser::ast::{self, BinaryOperator, Expr, Function, FunctionArguments, InTarget, UnaryOperator};

/// LIMIT: a deeper expression is shown as it was written.
const DEPTH_MAX: usize = 40;

/// What an expression can name.
#[derive(Clone, Copy)]
pub(super) enum Subject<'t> {
    /// Nothing. It is a default of this type.
    Default(Type),
    Columns(&'t Table),
    /// OLD and NEW.
    Rows(&'t Table),
    /// VALUE, which has this type.
    Value(Type),
}

impl Subject<'_> {
    fn enter(self, analyzer: &mut Analyzer<'_>) {
        match self {
            Subject::Default(_) => {}
            Subject::Columns(table) => drop(analyzer.enter_table(table)),
            Subject::Rows(table) => {
                for row in ["old", "new"] {
                    let relation = analyzer.relation_of(table, &table.columns, "");
                    analyzer.scope().relations.push(Relation {
                        name: row.to_owned(),
                        ..relation
                    });
                }
            }
            Subject::Value(ty) => analyzer.domain_value = Some(Typed::new(sql!("value"), ty)),
        }
    }
}

#[derive(Clone)]
pub(super) struct Expression {
    pub node: Node,
    pub ty: Type,
    /// The oids of the objects that it names.
    pub used: Vec<u32>,
    /// The extensions whose functions and types it names.
    pub extensions: Vec<&'static str>,
}

impl Expression {
    /// The texts of a value that a column or a domain of this type gets.
    pub fn stored_forms(self, ty: Type) -> String {
        let node = if self.ty == ty {
            self.node
        } else {
            Node::Stored(Box::new(self.node))
        };
        forms(|style| node.text(style))
    }

    /// Reads a stored source for a client that sees `schema`.
    pub fn new(source: &str, subject: Subject<'_>, schema: &Schema) -> Expression {
        let zone = Zone::default();
        let mut analyzer = Analyzer::new(schema.without_path(), &zone, Destination::Schema, Vec::new());
        subject.enter(&mut analyzer);
        let mut writer = Writer {
            analyzer,
            schema,
            subject,
            depth: 0,
        };
        let read = reader::read(source, |reader| {
            let expr = reader.expr()?;
            let ty = writer.analyzer.expr(&expr)?.ty;
            let term = writer
                .term(&expr)
                .map(|term| match (subject, term.literal.is_some()) {
                    (Subject::Default(ty), true) => writer.converted(term, ty),
                    (_, true) => writer.converted(term, Base::Text.ty()),
                    (_, false) => term.node,
                });
            Ok((term, ty, bare(&expr).to_string()))
        });
        let (node, ty, source) = read.unwrap_or((None, Base::Text.ty(), source.to_owned()));
        let written = || {
            qualified(&source, None, schema.without_path(), schema, &|analyzer| {
                subject.enter(analyzer)
            })
        };
        Expression {
            node: node.unwrap_or_else(|| Node::Written(written())),
            ty,
            used: writer.analyzer.used_oids(),
            extensions: writer.analyzer.used_extensions(),
        }
    }
}

fn bare(mut expr: &Expr) -> &Expr {
    while let Expr::Nested(inner) = expr {
        expr = inner;
    }
    expr
}

#[derive(Clone)]
struct Term {
    node: Node,
    ty: Type,
    /// The value of a string or a NULL that has not met its type yet.
    literal: Option<Value>,
    /// Whether it has a domain, whose conversion to `ty` shows.
    has_domain: bool,
}

impl Term {
    fn new(node: Node, ty: Type) -> Term {
        Term {
            node,
            ty,
            literal: None,
            has_domain: false,
        }
    }
}

/// The types in which PostgreSQL takes two operands. It has operators between the types of one family.
fn operand_types(given: [Type; 2], chosen: [Type; 2]) -> [Type; 2] {
    let families: [fn(Base) -> bool; 3] = [Base::is_integer, Base::is_float, |base| {
        matches!(base, Base::Date | Base::Timestamp | Base::Timestamptz)
    }];
    let is_kept = |side: usize| {
        let types = [given[side], chosen[0], chosen[1]];
        families
            .iter()
            .any(|family| types.iter().all(|ty| ty.scalar().is_some_and(family)))
    };
    [0, 1].map(|side| match chosen[side].scalar() {
        _ if is_kept(side) => given[side],
        Some(Base::Varchar) => Base::Text.ty(),
        _ => chosen[side],
    })
}

struct Writer<'a> {
    analyzer: Analyzer<'a>,
    /// The definitions under the client's search path.
    schema: &'a Schema,
    subject: Subject<'a>,
    depth: usize,
}

impl Writer<'_> {
    fn term(&mut self, expr: &Expr) -> Option<Term> {
        self.depth += 1;
        let term = (self.depth < DEPTH_MAX)
            .then(|| self.any_term(bare(expr)))
            .flatten();
        self.depth -= 1;
        term
    }

    fn terms<'e>(&mut self, exprs: impl IntoIterator<Item = &'e Expr>) -> Option<Vec<Term>> {
        exprs.into_iter().map(|expr| self.term(expr)).collect()
    }

    fn condition(&mut self, expr: &Expr) -> Option<Node> {
        self.term(expr).map(|term| self.converted(term, Base::Bool.ty()))
    }

    fn any_term(&mut self, expr: &Expr) -> Option<Term> {
        let typed = self.analyzer.expr(expr).ok()?;
        let test = |node: Node, words| Node::Test(Box::new(node), words);
        let node = match expr {
            Expr::Value(_) if typed.ty.is(Base::Unknown) => {
                let literal = typed.value().cloned();
                return Some(Term {
                    literal,
                    ..Term::new(Node::Atom(expr.to_string()), typed.ty)
                });
            }
            Expr::Value(_) | Expr::Interval(_) | Expr::UnaryOp { .. } if let Some(value) = typed.value() => {
                self.constant(value, typed.ty)?
            }
            Expr::Identifier(_) | Expr::CompoundIdentifier(_) => return self.column(expr, &typed),
            Expr::TypedString(literal) => {
                return self.cast(&Expr::Value(literal.value.clone()), &literal.data_type);
            }
            Expr::Cast { expr, data_type, .. } => return self.cast(expr, data_type),
            Expr::Array(array) => self.array(&array.elem, typed.ty)?,
            Expr::Function(function) => self.function(function, typed.ty)?,
            Expr::BinaryOp {
                op: op @ (BinaryOperator::And | BinaryOperator::Or),
                ..
            } => self.logic(expr, op)?,
            Expr::BinaryOp { left, op, right } => {
                let operands = [self.term(left)?, self.term(right)?];
                self.operator(&symbol_of(op), operands)?
            }
            Expr::UnaryOp {
                op: UnaryOperator::Not,
                expr,
            } => Node::Not(Box::new(self.condition(expr)?)),
            Expr::UnaryOp {
                op: UnaryOperator::Minus,
                expr,
            } => {
                let operand = self.term(expr)?;
                Node::Operator(None, "-".to_owned(), Box::new(self.converted(operand, typed.ty)))
            }
            Expr::IsNull(operand) => test(self.term(operand)?.node, "IS NULL"),
            Expr::IsNotNull(operand) => test(self.term(operand)?.node, "IS NOT NULL"),
            Expr::IsTrue(operand) => test(self.condition(operand)?, "IS TRUE"),
            Expr::IsNotTrue(operand) => test(self.condition(operand)?, "IS NOT TRUE"),
            Expr::IsFalse(operand) => test(self.condition(operand)?, "IS FALSE"),
            Expr::IsNotFalse(operand) => test(self.condition(operand)?, "IS NOT FALSE"),
            Expr::IsDistinctFrom(left, right) => {
                let operands = [self.term(left)?, self.term(right)?];
                self.operator("IS DISTINCT FROM", operands)?
            }
            Expr::Between {
                expr,
                negated,
                low,
                high,
            } => {
                let (word, symbols) = if *negated {
                    ("OR", ["<", ">"])
                } else {
                    ("AND", [">=", "<="])
                };
                let [value, low, high] = [self.term(expr)?, self.term(low)?, self.term(high)?];
                let above = self.operator(symbols[0], [value.clone(), low])?;
                Node::Logic(word, vec![above, self.operator(symbols[1], [value, high])?])
            }
            Expr::Like {
                negated,
                any: false,
                expr: value,
                pattern,
                escape_char: None,
            }
            | Expr::ILike {
                negated,
                any: false,
                expr: value,
                pattern,
                escape_char: None,
            } => {
                let operator = if matches!(expr, Expr::Like { .. }) {
                    "~~"
                } else {
                    "~~*"
                };
                let operands = [self.term(value)?, self.term(pattern)?];
                self.operator(
                    &format!("{}{operator}", if *negated { "!" } else { "" }),
                    operands,
                )?
            }
            Expr::In {
                expr,
                target: InTarget::List(items),
                negated,
                ..
            } => self.in_list(expr, if *negated { ["<>", "ALL"] } else { ["=", "ANY"] }, items)?,
            Expr::AnyOp {
                left,
                compare_op,
                right,
                ..
            }
            | Expr::AllOp {
                left,
                compare_op,
                right,
            } => {
                let word = if matches!(expr, Expr::AnyOp { .. }) {
                    "ANY"
                } else {
                    "ALL"
                };
                let operands = [self.term(left)?, self.term(right)?];
                self.quantified([&symbol_of(compare_op), word], operands)?
            }
            Expr::AtTimeZone { timestamp, time_zone } => {
                let [time, zone] = [self.term(timestamp)?, self.term(time_zone)?];
                let zone = zone
                    .ty
                    .scalar()
                    .filter(|base| *base != Base::Interval)
                    .and(Some(zone))?;
                Node::InZone(
                    Box::new(time.node),
                    Box::new(self.converted(zone, Base::Text.ty())),
                )
            }
            Expr::Trim {
                trim_where: None | Some(ast::TrimWhereField::Both),
                trim_what: None,
                expr,
                trim_characters: None,
            } => {
                let operand = self.term(expr)?;
                Node::Call(
                    "TRIM(BOTH FROM ".to_owned(),
                    vec![if operand.literal.is_some() {
                        self.converted(operand, typed.ty)
                    } else {
                        operand.node
                    }],
                    ")",
                )
            }
            _ => return None,
        };
        Some(Term::new(node, typed.ty))
    }

    fn type_name(&self, ty: Type) -> String {
        match ty.base {
            // `character` alone has a length of 1.
            Base::Bpchar if ty.modifier < 0 => ty.to_string(),
            _ => self.schema.type_name(ty),
        }
    }

    /// A constant in the working form.
    fn constant(&self, value: &Value, ty: Type) -> Option<Node> {
        if *value == Value::Null {
            return Some(Node::Atom(format!("NULL::{}", self.type_name(ty))));
        }
        let text = text::output(raw(value), ty.plain(), self.analyzer.zone).ok()?;
        let is_unsigned = text.starts_with(|first: char| first.is_ascii_digit());
        Some(Node::Atom(match ty.scalar() {
            Some(Base::Bool) => (text == "t").to_string(),
            Some(Base::Int4) if is_unsigned => text.into_owned(),
            Some(Base::Numeric) if is_unsigned && text.contains('.') && ty.modifier < 0 => text.into_owned(),
            Some(Base::Numeric) if is_unsigned && text.contains('.') => {
                format!("{text}::{}", self.type_name(ty))
            }
            _ => format!("{}::{}", string(&text), self.type_name(ty)),
        }))
    }

    /// A literal that has met its type.
    fn typed_literal(&self, literal: &Value, ty: Type) -> Node {
        let Value::Text(written) = literal else {
            return Node::Atom(format!("NULL::{}", self.type_name(ty)));
        };
        // Nothing records the time zone in which a time was written.
        let value = text::input(written, ty.plain(), self.analyzer.zone)
            .ok()
            .filter(|_| ty.base != Base::Timestamptz);
        let constant = value.and_then(|value| self.constant(&value, ty));
        constant.unwrap_or_else(|| Node::Atom(format!("{}::{}", string(written), self.type_name(ty))))
    }

    /// The node after an implicit conversion.
    fn converted(&self, term: Term, to: Type) -> Node {
        match &term.literal {
            Some(literal) => self.typed_literal(literal, to.plain()),
            None if term.ty.plain() == to.plain() && !term.has_domain => term.node,
            None => self.conversion(term, to.plain()),
        }
    }

    fn conversion(&self, term: Term, to: Type) -> Node {
        let node = if term.ty.base.is_string() || to.base.is_string() {
            Node::Relabel
        } else {
            Node::Cast
        };
        node(Box::new(term.node), self.type_name(to))
    }

    fn column(&self, expr: &Expr, typed: &Typed) -> Option<Term> {
        let (table, position) = match (self.subject, &typed.origin, expr) {
            (Subject::Columns(table) | Subject::Rows(table), Origin::Column(_, position), _) => {
                (table, *position)
            }
            (.., Expr::Identifier(name))
                if name_of(name) == "value" || KEYWORD_FUNCTIONS.contains(&&*name_of(name)) =>
            {
                return Some(Term::new(Node::Atom(name.value.to_ascii_uppercase()), typed.ty));
            }
            _ => return None,
        };
        let column = table.columns.get(position)?;
        let name = match (self.subject, expr) {
            (Subject::Rows(_), Expr::CompoundIdentifier(path)) => {
                format!("{}.{}", name_of(&path[0]), quote_identifier(&column.name))
            }
            _ => quote_identifier(&column.name).into_owned(),
        };
        Some(Term {
            has_domain: column.extras.domain.is_some(),
            ..Term::new(Node::Atom(name), typed.ty)
        })
    }

    fn cast(&mut self, expr: &Expr, to: &ast::DataType) -> Option<Term> {
        let (ty, domain) = self.analyzer.schema.type_of(to).ok()?;
        let domain = self
            .schema
            .domain(domain)
            .map(|domain| self.schema.shown_path(&domain.name));
        let node = match bare(expr) {
            Expr::Array(array) if ty.is_array() && domain.is_none() && ty.modifier == ty.plain().modifier => {
                self.array(&array.elem, ty)?
            }
            _ => match (self.term(expr)?, &domain) {
                (term @ Term { literal: Some(_), .. }, Some(name)) => {
                    Node::Cast(Box::new(self.converted(term, ty)), name.clone())
                }
                (term, Some(name)) => Node::Cast(Box::new(term.node), name.clone()),
                (
                    Term {
                        literal: Some(literal),
                        ..
                    },
                    None,
                ) => self.typed_literal(&literal, ty),
                (term, None) if term.ty == ty && !term.has_domain => term.node,
                (term, None) => self.conversion(term, ty),
            },
        };
        Some(Term {
            has_domain: domain.is_some(),
            ..Term::new(node, ty)
        })
    }

    fn array(&mut self, items: &[Expr], ty: Type) -> Option<Node> {
        if items.is_empty() {
            return Some(Node::Atom(format!("ARRAY[]::{}", self.type_name(ty))));
        }
        let items = self
            .terms(items)?
            .into_iter()
            .map(|item| self.converted(item, ty.element()));
        Some(Node::Call("ARRAY[".to_owned(), items.collect(), "]"))
    }

    /// PostgreSQL makes one node of a chain of AND or of OR.
    fn logic(&mut self, mut expr: &Expr, operator: &BinaryOperator) -> Option<Node> {
        let mut nodes = Vec::new();
        while let Expr::BinaryOp { left, op, right } = bare(expr)
            && op == operator
        {
            nodes.push(self.condition(right)?);
            expr = left;
        }
        nodes.push(self.condition(expr)?);
        nodes.reverse();
        Some(Node::Logic(
            if *operator == BinaryOperator::And {
                "AND"
            } else {
                "OR"
            },
            nodes,
        ))
    }

    /// The types to which an operator converts its operands.
    fn parameters(symbol: &str, given: [Type; 2]) -> Option<[Type; 2]> {
        let text = Base::Text.ty();
        let is_text = |ty: &Type| ty.is(Base::Unknown) || ty.scalar().is_some_and(Base::is_string);
        let chosen = match symbol.trim_start_matches('!') {
            "=" | "<>" | "<" | "<=" | ">" | ">=" | "IS DISTINCT FROM" => {
                [comparison_type("=", given[0], given[1]).ok()?; 2]
            }
            // These have operators of their own, or of an extension.
            _ if given.iter().any(|ty| ty.base == Base::Citext) => return None,
            "~~" | "~~*" | "~" | "~*" if given[0].is(Base::Bpchar) => [given[0], text],
            "~~" | "~~*" | "~" | "~*" => [text; 2],
            "||" if given.iter().any(|ty| ty.is_array()) => return None,
            "||" if given.iter().any(|ty| ty.base.is_string()) => {
                given.map(|ty| if is_text(&ty) { text } else { ty })
            }
            _ => overload::choose(symbol, &given)
                .ok()?
                .parameters
                .try_into()
                .ok()?,
        };
        Some(operand_types(given, chosen))
    }

    fn operator(&self, symbol: &str, [left, right]: [Term; 2]) -> Option<Node> {
        let types = Writer::parameters(symbol, [left.ty, right.ty])?;
        let symbol = self.schema.operator_path(symbol, types);
        let left = Box::new(self.converted(left, types[0]));
        Some(Node::Operator(
            Some(left),
            symbol,
            Box::new(self.converted(right, types[1])),
        ))
    }

    fn quantified(&self, [symbol, word]: [&str; 2], [left, array]: [Term; 2]) -> Option<Node> {
        let types = Writer::parameters(symbol, [left.ty, array.ty.element()])?;
        let symbol = self.schema.operator_path(symbol, types);
        let array = Box::new(self.converted(array, types[1].array()?));
        Some(Node::Quantified(
            Box::new(self.converted(left, types[0])),
            format!("{symbol} {word}"),
            array,
        ))
    }

    /// PostgreSQL makes an array of a list of constants.
    fn in_list(&mut self, left: &Expr, words: [&str; 2], items: &[Expr]) -> Option<Node> {
        let left = self.term(left)?;
        let mut terms = self.terms(items)?;
        if terms.len() == 1 {
            return self.operator(words[0], [left, terms.remove(0)]);
        }
        self.analyzer
            .exprs(items)
            .ok()?
            .iter()
            .all(|item| item.value().is_some())
            .then_some(())?;
        let types = Vec::from_iter([&left].into_iter().chain(&terms).map(|term| term.ty.plain()));
        let ty = common_type(&types, "IN").ok()?.array()?;
        let array = Term::new(self.array(items, ty)?, ty);
        self.quantified(words, [left, array])
    }

    fn function(&mut self, function: &Function, result: Type) -> Option<Node> {
        let FunctionArguments::List(list) = &function.args else {
            let is_keyword = function.args == FunctionArguments::None;
            return is_keyword.then(|| Node::Atom(function.to_string().to_ascii_uppercase()));
        };
        let exprs = plain_arguments(&list.args).ok()?;
        if let Some((routine, _)) = self.analyzer.choose_routine(&function.name, &list.args).ok()? {
            let terms = self.terms(exprs)?;
            return Some(self.call(
                &self.schema.shown_path(&routine.name),
                terms,
                routine.inputs().map(|input| input.ty),
            ));
        }
        let name = function_name(&function.name).ok()?;
        if let ("nextval" | "currval", [sequence]) = (name.as_str(), &exprs[..]) {
            return Some(Node::Call(
                format!("{name}("),
                vec![self.sequence(sequence)?],
                ")",
            ));
        }
        let terms = self.terms(exprs)?;
        if matches!(name.as_str(), "coalesce" | "greatest" | "least") {
            return Some(self.call(&name.to_ascii_uppercase(), terms, std::iter::repeat(result)));
        }
        let given = Vec::from_iter(terms.iter().map(|term| term.ty));
        let (name, types) = match (name.as_str(), &given[..]) {
            ("nullif", [left, right]) => (
                "NULLIF".to_owned(),
                Writer::parameters("=", [*left, *right])?.into(),
            ),
            ("current_timestamp" | "localtimestamp" | "localtime", _) => (name.to_ascii_uppercase(), given),
            _ => {
                let types = overload::choose(&name, &given).ok()?.parameters;
                let extended = extensions::of_function(&name)
                    .map(|extension| self.schema.extension_path(extension, &name));
                (
                    extended.unwrap_or_else(|| quote_identifier(&name).into_owned()),
                    types,
                )
            }
        };
        Some(self.call(&name, terms, types))
    }

    fn call(&self, name: &str, terms: Vec<Term>, types: impl IntoIterator<Item = Type>) -> Node {
        let arguments = terms
            .into_iter()
            .zip(types)
            .map(|(term, ty)| self.converted(term, ty));
        Node::Call(format!("{name}("), arguments.collect(), ")")
    }

    fn sequence(&mut self, mut expr: &Expr) -> Option<Node> {
        while let Expr::Nested(inner) | Expr::Cast { expr: inner, .. } = expr {
            expr = inner;
        }
        let Value::Text(written) = self.term(expr)?.literal? else {
            return None;
        };
        let name = self
            .analyzer
            .schema
            .name_of(&reader::read(&written, Reader::path).ok()?)
            .ok()?;
        Some(Node::Atom(format!(
            "{}::regclass",
            string(&self.schema.shown_path(&name))
        )))
    }
}

//! Parses the calls that have a syntax of their own, where the `sqlparser` crate knows only a part of it.

use super::syntax::is_among;
use sqlparser::ast::{
    CastKind, DataType, DateTimeField, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArgumentList,
    FunctionArguments, Ident, Interval, ObjectName, Value,
};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

pub(crate) const UNITS: &str = "year quarter month week day hour minute second microsecond";

type Result<T> = std::result::Result<T, ParserError>;

/// Parses such a call, if one comes next.
pub(super) fn parse(parser: &mut Parser) -> Option<Result<Expr>> {
    let Token::Word(word) = &parser.peek_token_ref().token else {
        return None;
    };
    let has_list = parser.peek_nth_token_ref(1).token == Token::LParen;
    let rest: fn(&mut Parser) -> Result<Expr> = match word.keyword {
        Keyword::INTERVAL => interval,
        Keyword::MATCH => search,
        Keyword::CAST | Keyword::CONVERT if has_list => cast,
        Keyword::EXTRACT if has_list => extract,
        Keyword::CHAR if has_list => letters,
        _ => return None,
    };
    parser.advance_token();
    Some(rest(parser))
}

fn call(name: &str, arguments: Vec<Expr>) -> Expr {
    let args = arguments
        .into_iter()
        .map(FunctionArgExpr::Expr)
        .map(FunctionArg::Unnamed)
        .collect();
    Expr::Function(Function {
        name: Ident::new(name).into(),
        uses_odbc_syntax: false,
        parameters: FunctionArguments::None,
        args: FunctionArguments::List(FunctionArgumentList {
            duplicate_treatment: None,
            args,
            clauses: Vec::new(),
        }),
        within_group: Vec::new(),
        filter: None,
        null_treatment: None,
        over: None,
    })
}

/// The name of a unit in lower case, if a word is one. `day_minute` has the units from the first to the last.
pub(crate) fn unit_of(word: &str) -> Option<String> {
    let word = word.to_ascii_lowercase();
    let name = word.trim_start_matches("sql_tsi_");
    name.splitn(2, '_')
        .all(|part| is_among(part, UNITS))
        .then(|| name.to_owned())
}

fn unit(parser: &mut Parser) -> Option<Ident> {
    let Token::Word(word) = &parser.peek_token_ref().token else {
        return None;
    };
    let name = unit_of(&word.value)?;
    parser.advance_token();
    Some(Ident::new(name))
}

fn interval(parser: &mut Parser) -> Result<Expr> {
    match (parser.parse_expr()?, unit(parser)) {
        (Expr::Tuple(arguments), None) => Ok(call("interval", arguments)),
        (_, None) => parser.expected_ref("a unit", parser.peek_token_ref()),
        (value, Some(unit)) => Ok(Expr::Interval(Interval {
            value: Box::new(value),
            leading_field: Some(DateTimeField::Custom(unit)),
            leading_precision: None,
            last_field: None,
            fractional_seconds_precision: None,
        })),
    }
}

/// Becomes `extract(unit, time)`.
fn extract(parser: &mut Parser) -> Result<Expr> {
    parser.expect_token(&Token::LParen)?;
    let Some(unit) = unit(parser) else {
        return parser.expected_ref("a unit", parser.peek_token_ref());
    };
    parser.expect_keyword(Keyword::FROM)?;
    let time = parser.parse_expr()?;
    parser.expect_token(&Token::RParen)?;
    Ok(call("extract", vec![Expr::Identifier(unit), time]))
}

/// Takes all up to the parenthesis that ends a call, and returns the words between in lower case.
fn last_words(parser: &mut Parser) -> Result<String> {
    let (mut words, mut depth) = (Vec::new(), 0);
    loop {
        let next = parser.next_token();
        match &next.token {
            Token::RParen if depth == 0 => return Ok(words.join(" ").to_ascii_lowercase()),
            Token::RParen => depth -= 1,
            Token::LParen => depth += 1,
            Token::Comma if depth > 0 => {}
            Token::Word(word) => words.push(word.value.clone()),
            Token::Number(text, _) | Token::SingleQuotedString(text) => words.push(text.clone()),
            _ => return parser.expected("the end of the call", next),
        }
    }
}

/// A cast to a type whose name has its words and numbers, as `decimal 5 2`.
fn cast_to(value: Expr, words: String) -> Expr {
    Expr::Cast {
        kind: CastKind::Cast,
        expr: Box::new(value),
        data_type: DataType::Custom(ObjectName::from(Ident::new(words)), Vec::new()),
        format: None,
    }
}

fn cast(parser: &mut Parser) -> Result<Expr> {
    parser.expect_token(&Token::LParen)?;
    let value = parser.parse_expr()?;
    if parser.parse_keyword(Keyword::USING) {
        return Ok(cast_to(value, format!("char charset {}", last_words(parser)?)));
    }
    if !parser.consume_token(&Token::Comma) {
        parser.expect_keyword(Keyword::AS)?;
    }
    Ok(cast_to(value, last_words(parser)?))
}

/// CHAR(), perhaps with USING.
fn letters(parser: &mut Parser) -> Result<Expr> {
    parser.expect_token(&Token::LParen)?;
    let bytes = call("char", parser.parse_comma_separated(Parser::parse_expr)?);
    match parser.parse_keyword(Keyword::USING) {
        true => Ok(cast_to(bytes, format!("char charset {}", last_words(parser)?))),
        false => parser.expect_token(&Token::RParen).map(|_| bytes),
    }
}

/// MATCH … AGAINST becomes `match(modifier, query, columns…)`.
fn search(parser: &mut Parser) -> Result<Expr> {
    let has_list = parser.consume_token(&Token::LParen);
    let columns = parser.parse_comma_separated(Parser::parse_expr)?;
    if has_list {
        parser.expect_token(&Token::RParen)?;
    }
    parser.expect_keyword(Keyword::AGAINST)?;
    parser.expect_token(&Token::LParen)?;
    let query = parser.parse_subexpr(super::syntax::COMPARISON)?;
    let modifier = Expr::value(Value::SingleQuotedString(last_words(parser)?));
    Ok(call(
        "match",
        [modifier, query].into_iter().chain(columns).collect(),
    ))
}

//! Makes the `sqlparser` crate read MySQL's syntax.
//!
//! Its own tokenizer has other escapes and cannot hold binary strings, and its `MySqlDialect` binds several
//! operators in another order than MySQL. So the tokens come from our lexer, and [`Syntax`] has the
//! precedences.

use super::lexer::{Kind, Lexer, unquoted};
use crate::grammar::{STEPS, as_in};
use orion_sql_types::{Error, Result, state, text};
use sqlparser::ast::{BinaryOperator, CastKind, DataType, Expr, UnaryOperator};
use sqlparser::dialect::{Dialect, MySqlDialect, Precedence};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Location, Span, Token, TokenWithSpan};

/// The precedence of a prefix operator, which is above that of every infix one but `->`.
const PREFIX: u8 = 60;

/// LIMIT: the parser copies the left operand of each DIV and MOD.
const DIVISIONS_MAX: usize = 1000;

#[rustfmt::skip]
const SYMBOLS: [(&str, Token); 27] = [
    ("(", Token::LParen), (")", Token::RParen), (",", Token::Comma), (".", Token::Period), (";", Token::SemiColon),
    ("=", Token::Eq), ("<>", Token::Neq), ("!=", Token::Neq), ("<", Token::Lt), ("<=", Token::LtEq), (">", Token::Gt),
    (">=", Token::GtEq), ("<=>", Token::Spaceship), ("+", Token::Plus), ("-", Token::Minus), ("*", Token::Mul),
    ("/", Token::Div), ("%", Token::Mod), ("&", Token::Ampersand), ("|", Token::Pipe), ("^", Token::Caret),
    ("~", Token::Tilde), ("<<", Token::ShiftLeft), (">>", Token::ShiftRight), ("!", Token::ExclamationMark),
    ("->", Token::Arrow), ("->>", Token::LongArrow),
];

/// Words that the parser lacks, and what it gets in their place.
const REWRITES: [(&str, &str); 6] = [
    ("LOCK IN SHARE MODE", "FOR SHARE"),
    ("FROM DUAL", ""),
    ("SELECT DISTINCTROW", "SELECT DISTINCT"),
    ("AS CHAR CHARACTER SET utf8mb4", "AS CHAR"),
    ("AS CHAR CHARACTER SET utf8", "AS CHAR"),
    ("AS CHAR CHARSET utf8mb4", "AS CHAR"),
];

/// The words that may come before the result list of a SELECT, and those that end it.
const MODIFIERS: &str = "ALL DISTINCT DISTINCTROW HIGH_PRIORITY STRAIGHT_JOIN SQL_SMALL_RESULT SQL_BIG_RESULT \
    SQL_BUFFER_RESULT SQL_NO_CACHE SQL_CALC_FOUND_ROWS";
const CLAUSES: &str =
    "FROM WHERE GROUP HAVING WINDOW ORDER LIMIT UNION EXCEPT INTERSECT FOR LOCK INTO ON ) ;";

/// The words before a string that name its character set. A statement is always in UTF-8.
const INTRODUCERS: &str = "N _utf8 _utf8mb3 _utf8mb4 _binary";

pub(crate) fn is_among(word: &str, words: &str) -> bool {
    words.split(' ').any(|it| it.eq_ignore_ascii_case(word))
}

/// The tokens of a statement. The column of a token's span is its offset, and the slots are `$1`, `$2` and so
/// on.
pub(crate) fn tokens(source: &str, count_max: usize) -> Result<Vec<TokenWithSpan>> {
    let (mut tokens, mut slots, mut divisions) = (Vec::<TokenWithSpan>::new(), 0, 0);
    for (kind, at) in Lexer::new(source.as_bytes()).take(count_max + 1) {
        orion_heap::checkpoint(STEPS);
        let lexeme = &source[at.clone()];
        let invalid = || {
            let near = &source[at.start..];
            let message = format_args!("syntax error near '{}'", &near[..near.floor_char_boundary(80)]);
            Error::new(state::SYNTAX_ERROR, message)
        };
        let previous = tokens.last().map(|it| &it.token);
        let introducer = match previous {
            Some(Token::Word(word))
                if matches!(kind, Kind::Text | Kind::Hex) && word.quote_style.is_none() =>
            {
                let is_adjacent = word.value.len() > 1 || source[..at.start].ends_with(['n', 'N']);
                (is_adjacent && is_among(&word.value, INTRODUCERS)).then(|| word.value.to_ascii_lowercase())
            }
            _ => None,
        };
        let digits = || lexeme.get(2..).unwrap_or_default().trim_end_matches('\'');
        let token = match kind {
            // A word after a dot is a name, even if it is a keyword.
            Kind::Word if previous == Some(&Token::Period) || lexeme.len() > text::NAME_BYTES_MAX => {
                Token::make_word(lexeme, Some('`'))
            }
            Kind::Word => Token::make_word(lexeme, None),
            Kind::Quoted => {
                Token::make_word(&String::from_utf8_lossy(&unquoted(lexeme.as_bytes())), Some('`'))
            }
            Kind::Text => match String::from_utf8(unquoted(lexeme.as_bytes())).map_err(|_| invalid())? {
                text if text.contains('\0') || introducer.as_deref() == Some("_binary") => {
                    Token::HexStringLiteral(text::hex(text.as_bytes()))
                }
                text => Token::SingleQuotedString(text),
            },
            Kind::Hex if introducer.as_ref().is_some_and(|it| it != "_binary") => return Err(invalid()),
            Kind::Hex if lexeme.starts_with('0') => {
                Token::HexStringLiteral("0".repeat(lexeme.len() % 2) + digits())
            }
            Kind::Hex if digits().len() % 2 == 0 && digits().bytes().all(|it| it.is_ascii_hexdigit()) => {
                Token::HexStringLiteral(digits().to_owned())
            }
            Kind::Bits => Token::SingleQuotedByteStringLiteral(digits().to_owned()),
            Kind::Number => Token::Number(lexeme.to_owned(), false),
            Kind::Mark if lexeme != "?" => Token::Placeholder(lexeme.replace('?', "$")),
            Kind::Mark | Kind::Variable => {
                slots += 1;
                Token::Placeholder(format!("${slots}"))
            }
            Kind::Symbol => match lexeme {
                "&&" => Token::make_keyword("AND"),
                "||" => Token::make_keyword("OR"),
                ":=" => Token::Assignment,
                ":" => Token::Colon,
                _ => SYMBOLS
                    .iter()
                    .find(|it| it.0 == lexeme)
                    .ok_or_else(invalid)?
                    .1
                    .clone(),
            },
            Kind::Hex | Kind::Unclosed => return Err(invalid()),
        };
        let introducer = tokens.pop_if(|_| introducer.is_some());
        let start = introducer.map_or(Location::new(1, at.start as u64), |it| it.span.start);
        tokens.push(TokenWithSpan::new(
            token,
            Span::new(start, Location::new(1, at.end as u64)),
        ));
        if kind == Kind::Word {
            rewrite(&mut tokens, lexeme);
            divisions += usize::from(is_among(lexeme, "DIV MOD"));
        }
        if divisions > DIVISIONS_MAX {
            return Err(crate::reader::too_complex("has too many DIV and MOD operators"));
        }
    }
    Ok(tokens)
}

fn rewrite(tokens: &mut Vec<TokenWithSpan>, last: &str) {
    let ends_with_it = |words: &str| {
        words
            .rsplit(' ')
            .next()
            .is_some_and(|it| it.eq_ignore_ascii_case(last))
    };
    for (words, replacement) in REWRITES.iter().filter(|it| ends_with_it(it.0)) {
        let start = tokens.len().saturating_sub(words.split(' ').count());
        let found = Vec::from_iter(tokens[start..].iter().map(|it| it.token.to_string()));
        if found.join(" ").eq_ignore_ascii_case(words) {
            let span = tokens[start].span;
            let token = |word| TokenWithSpan::new(Token::make_keyword(word), span);
            tokens.splice(start.., replacement.split_terminator(' ').map(token));
        }
    }
}

/// The text of each item of the SELECT with which `source` starts. MySQL names a column by it.
pub(crate) fn items(source: &str) -> Vec<String> {
    let lexemes = Lexer::new(source.as_bytes()).skip(1).map(|it| it.1);
    let (mut items, mut item, mut depth) = (Vec::new(), 0..0, 0);
    for at in lexemes.skip_while(|at| is_among(&source[at.clone()], MODIFIERS)) {
        match &source[at.clone()] {
            word if depth == 0 && is_among(word, CLAUSES) && !source[item.clone()].ends_with('.') => break,
            "," if depth == 0 => items.push(source[std::mem::take(&mut item)].to_owned()),
            other => {
                depth += i32::from(other == "(") - i32::from(other == ")");
                item = if item.is_empty() { at } else { item.start..at.end };
            }
        }
    }
    items.push(source[item].to_owned());
    items
}

#[derive(Debug)]
pub(crate) struct Syntax;

type Parsed<T> = Option<std::result::Result<T, ParserError>>;

impl Dialect for Syntax {
    as_in! {
        MySqlDialect {};
        supports_string_literal_concatenation supports_bitwise_shift_operators supports_singular_value_keyword
        require_interval_qualifier supports_limit_comma supports_insert_set supports_table_hints supports_match_against
        supports_select_modifiers supports_update_order_by supports_cross_join_constraint
        supports_left_associative_joins_without_parens
    }

    as_in! {
        MySqlDialect {},
        dialect() -> std::any::TypeId;
        is_identifier_start(letter: char) -> bool;
        is_identifier_part(letter: char) -> bool;
        is_table_factor_alias(is_explicit: bool, keyword: &Keyword, parser: &mut Parser) -> bool;
    }

    fn prec_value(&self, precedence: Precedence) -> u8 {
        match precedence {
            Precedence::Xor => 7,
            Precedence::Eq | Precedence::Is => 17,
            Precedence::Between | Precedence::Like => 20,
            Precedence::Caret => 45,
            other => MySqlDialect {}.prec_value(other),
        }
    }

    fn get_next_precedence(&self, parser: &Parser) -> Parsed<u8> {
        orion_heap::checkpoint(STEPS);
        Some(Ok(match &parser.peek_token_ref().token {
            Token::ShiftLeft | Token::ShiftRight => self.prec_value(Precedence::Ampersand) + 1,
            Token::Arrow | Token::LongArrow => PREFIX + 1,
            Token::Word(word) if word.keyword == Keyword::MOD => self.prec_value(Precedence::MulDivModOp),
            _ => return None,
        }))
    }

    fn parse_prefix(&self, parser: &mut Parser) -> Parsed<Expr> {
        let op = match &parser.peek_token_ref().token {
            Token::Minus => Some(UnaryOperator::Minus),
            Token::Plus => Some(UnaryOperator::Plus),
            Token::Tilde => Some(UnaryOperator::BitwiseNot),
            Token::ExclamationMark => Some(UnaryOperator::Not),
            Token::Word(word) if word.keyword == Keyword::BINARY => None,
            _ => return None,
        };
        parser.advance_token();
        Some(parser.parse_subexpr(PREFIX).map(Box::new).map(|expr| match op {
            Some(op) => Expr::UnaryOp { op, expr },
            None => Expr::Cast {
                kind: CastKind::Cast,
                expr,
                data_type: DataType::Binary(None),
                format: None,
            },
        }))
    }

    fn parse_infix(&self, parser: &mut Parser, left: &Expr, precedence: u8) -> Parsed<Expr> {
        let op = match parser.parse_one_of_keywords(&[Keyword::DIV, Keyword::MOD])? {
            Keyword::DIV => BinaryOperator::MyIntegerDivide,
            _ => BinaryOperator::Modulo,
        };
        Some(parser.parse_subexpr(precedence).map(|right| Expr::BinaryOp {
            left: Box::new(left.clone()),
            op,
            right: Box::new(right),
        }))
    }
}

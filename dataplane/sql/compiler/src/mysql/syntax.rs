//! Makes the `sqlparser` crate read MySQL's syntax.
//!
//! Its own tokenizer has other escapes and cannot hold binary strings, and its `MySqlDialect` binds several
//! operators in another order than MySQL. So the tokens come from our lexer, and [`Syntax`] has the
//! precedences.

use super::lexer::{Kind, Lexer, unquoted};
use super::rewrite::Tokens;
use crate::grammar::{STEPS, as_in};
use orion_sql_types::{Error, Result, state, text};
use sqlparser::ast::{BinaryOperator, CastKind, DataType, Expr, UnaryOperator};
use sqlparser::dialect::{Dialect, MySqlDialect, Precedence};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Location, Span, Token, TokenWithSpan};

/// The precedence of a prefix operator, which is above that of every infix one but `->`.
const PREFIX: u8 = 60;

/// The precedence of IN and LIKE.
pub(super) const COMPARISON: u8 = 20;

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

/// The reserved words that may follow a table or an item of a result list. Any other word there is an alias.
const NO_ALIASES: &str = "FROM WHERE GROUP HAVING WINDOW ORDER LIMIT UNION EXCEPT INTERSECT FOR LOCK INTO ON USING JOIN INNER \
CROSS LEFT RIGHT NATURAL OUTER STRAIGHT_JOIN USE IGNORE FORCE SET PARTITION WITH SELECT VALUES LATERAL AND OR NOT NULL";

/// The words that may come before the result list of a SELECT, and those that end it.
const MODIFIERS: &str = "ALL DISTINCT DISTINCTROW HIGH_PRIORITY STRAIGHT_JOIN SQL_SMALL_RESULT SQL_BIG_RESULT \
    SQL_BUFFER_RESULT SQL_NO_CACHE SQL_CALC_FOUND_ROWS";
const CLAUSES: &str =
    "FROM WHERE GROUP HAVING WINDOW ORDER LIMIT UNION EXCEPT INTERSECT FOR LOCK INTO ON ) ;";

/// The words before a string that name its character set.
const INTRODUCERS: &str = "N _utf8 _utf8mb3 _utf8mb4 _binary _latin1 _ascii _latin2 _latin5 _latin7 _cp1250 _cp1251 _cp850 _cp866 \
_cp932 _koi8r _koi8u _ucs2 _utf16 _utf16le _utf32 _big5 _gbk _gb2312 _gb18030 _sjis _ujis _euckr _greek _hebrew _tis620";

pub(crate) fn is_among(word: &str, words: &str) -> bool {
    words.split(' ').any(|it| it.eq_ignore_ascii_case(word))
}

/// The tokens of a statement. The column of a token's span is its offset, and the slots are `$1`, `$2` and so
/// on.
pub(crate) fn tokens(source: &str, count_max: usize) -> Result<Vec<TokenWithSpan>> {
    let (mut tokens, mut slots, mut divisions) = (Tokens::default(), 0, 0);
    for (kind, at) in Lexer::new(source.as_bytes()).take(count_max + 1) {
        orion_heap::checkpoint(STEPS);
        let lexeme = &source[at.clone()];
        let invalid = || {
            let near = &source[at.start..];
            let message = format_args!("syntax error near '{}'", &near[..near.floor_char_boundary(80)]);
            Error::new(state::SYNTAX_ERROR, message)
        };
        let previous = tokens.all.last().map(|it| &it.token);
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
            Kind::Text => string(unquoted(lexeme.as_bytes()), introducer.as_deref())?,
            Kind::Hex
                if lexeme.starts_with('0')
                    || (digits().len() % 2 == 0 && digits().bytes().all(|it| it.is_ascii_hexdigit())) =>
            {
                let digits = "0".repeat(digits().len() % 2) + digits();
                match &introducer {
                    None => Token::HexStringLiteral(digits),
                    Some(set) => string(text::unhex(&digits).ok_or_else(invalid)?, Some(set))?,
                }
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
        let introducer = tokens.all.pop_if(|_| introducer.is_some());
        let start = introducer.map_or(Location::new(1, at.start as u64), |it| it.span.start);
        tokens.push(TokenWithSpan::new(
            token,
            Span::new(start, Location::new(1, at.end as u64)),
        ));
        if kind == Kind::Word {
            divisions += usize::from(is_among(lexeme, "DIV MOD"));
        }
        if divisions > DIVISIONS_MAX {
            return Err(crate::reader::too_complex("has too many DIV and MOD operators"));
        }
    }
    Ok(tokens.all)
}

/// The token for a string. A binary one differs from a hexadecimal literal, which can be a number too.
fn string(bytes: Vec<u8>, introducer: Option<&str>) -> Result<Token> {
    let set = introducer.unwrap_or("n");
    if !(is_among(set, "n _utf8 _utf8mb3 _utf8mb4 _binary")
        || (is_among(set, "_latin1 _ascii") && bytes.is_ascii()))
    {
        return Err(Error::unsupported(format_args!(
            "this string in the character set {}",
            &set[1..]
        )));
    }
    Ok(match str::from_utf8(&bytes) {
        Ok(text) if set != "_binary" && !text.contains('\0') => Token::SingleQuotedString(text.to_owned()),
        _ => Token::DoubleQuotedByteStringLiteral(text::hex(&bytes)),
    })
}

fn is_alias(keyword: Keyword) -> bool {
    keyword == Keyword::NoKeyword || !is_among(&format!("{keyword:?}"), NO_ALIASES)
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
        supports_limit_comma supports_insert_set supports_table_hints
        supports_select_modifiers supports_update_order_by supports_cross_join_constraint
        supports_left_associative_joins_without_parens
    }

    as_in! {
    MySqlDialect {},
    dialect() -> std::any::TypeId;
    is_identifier_start(letter: char) -> bool;
    is_identifier_part(letter: char) -> bool;
    }

    fn is_table_factor_alias(&self, is_explicit: bool, keyword: &Keyword, _: &mut Parser) -> bool {
        is_explicit || is_alias(*keyword)
    }

    fn is_select_item_alias(&self, is_explicit: bool, keyword: &Keyword, _: &mut Parser) -> bool {
        is_explicit || is_alias(*keyword)
    }

    fn supports_parens_around_table_factor(&self) -> bool {
        true
    }

    fn prec_value(&self, precedence: Precedence) -> u8 {
        match precedence {
            Precedence::Xor => 7,
            Precedence::Eq | Precedence::Is => 17,
            Precedence::Between | Precedence::Like => COMPARISON,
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
            _ => return super::calls::parse(parser),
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

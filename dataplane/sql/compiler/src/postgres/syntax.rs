//! Makes the `sqlparser` crate read PostgreSQL's syntax.

use crate::grammar::{self, as_in};
use crate::reader::{syntax, too_complex};
use orion_sql_types::{Error, Result, state};
use sqlparser::ast::Expr;
use sqlparser::dialect::{BindPlaceholderStyle, Dialect, PostgreSqlDialect, Precedence};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Token, TokenWithSpan, Tokenizer, Whitespace};

pub(crate) fn tokens(text: &str, count_max: usize) -> Result<Vec<TokenWithSpan>> {
    // The tokenizer cannot stop at a number of tokens.
    if text.len() > count_max && orion_lexer::postgres::tokens(text).nth(count_max).is_some() {
        return Err(too_complex("is too long; split it"));
    }
    let mut tokens = Vec::new();
    let counted = |token| {
        orion_heap::checkpoint(grammar::STEPS);
        token
    };
    Tokenizer::new(&PostgreSqlDialect {}, text)
        .tokenize_with_location_into_buf_with_mapper(&mut tokens, counted)
        .map_err(|error| syntax(error.into()))?;
    strengthen_locks(&mut tokens);
    quote_conflict_targets(&mut tokens);
    name_distances(&mut tokens);
    unwrap_operators(&mut tokens);
    zero_unknown_srids(&mut tokens);
    Ok(split_tokens(tokens))
}

/// Syntax of PostgreSQL that the parser lacks, with its name. In a pattern, `'` is a string, `0` a number,
/// and `…` any lexemes.
const LACKING: &[(&str, &str)] = &[
    (" VARIADIC ", "VARIADIC"),
    (" INTERVAL ( 0 ) ' ", "an interval with a precision"),
    (" AT LOCAL ", "AT LOCAL"),
    (" ' ' ", "a string that goes on in another literal"),
    (" UESCAPE ", "UESCAPE"),
    (" SUBSTRING (… SIMILAR ", "SUBSTRING with SIMILAR"),
    (" ON CONFLICT (… COLLATE ", "ON CONFLICT with a collation"),
    (
        " INSERT INTO … [ 0 ] … ) ",
        "a subscript in the target of a write",
    ),
    (" SET … ] = ", "a subscript in the target of a write"),
    (" ALL ( VALUES ", "ALL with VALUES"),
    (" ANY ( VALUES ", "ANY with VALUES"),
    (" @ @ ANY ( ", "@@ with ANY"),
    (" OVER (… EXCLUDE ", "EXCLUDE in a frame"),
    (" WINDOW … EXCLUDE ", "EXCLUDE in a frame"),
    (" FIRST BY ", "SEARCH in a recursive query"),
    (" ) CYCLE ", "CYCLE in a recursive query"),
    (" FROM … ) AS ( ", "a list of columns with types"),
    (" AS EXECUTE ", "CREATE TABLE with EXECUTE"),
    (" U & ", "an escape of Unicode in a name"),
    (" ) . * ", "the star of an expression"),
    (" FETCH FIRST ( ", "FETCH FIRST with an expression"),
    (" INDEX …_OPS ( ", "a parameter of an operator class"),
];

/// Turns a syntax error into a refusal, if the statement has syntax that only the parser lacks.
pub(crate) fn excused(error: Error, text: &str) -> Error {
    if error.state != state::SYNTAX_ERROR {
        return error;
    }
    let mut words = String::from(" ");
    for (at, _) in orion_lexer::postgres::tokens(text).filter(|(_, is_blank)| !is_blank) {
        match &text[at] {
            word if word.ends_with('\'') => words.push('\''),
            word if word.starts_with(|first: char| first.is_ascii_digit()) => words.push('0'),
            word => words += &word.to_ascii_uppercase(),
        }
        words.push(' ');
    }
    let is_there = |pattern: &str| {
        let rest = pattern.split('…').try_fold(&*words, |rest, part| {
            Some(&rest[rest.find(part)? + part.len() - 1..])
        });
        rest.is_some()
    };
    let found = LACKING.iter().find(|(pattern, _)| is_there(pattern));
    found.map_or(error, |(_, name)| Error::unsupported(name))
}

/// Turns `OPERATOR(pg_catalog.=) ANY`, which the parser lacks, into `= ANY`.
fn unwrap_operators(tokens: &mut [TokenWithSpan]) {
    let is = |token: &TokenWithSpan, keywords: &[Keyword]| matches!(&token.token, Token::Word(word) if keywords.contains(&word.keyword));
    for start in 0..tokens.len() {
        if !is(&tokens[start], &[Keyword::OPERATOR]) {
            continue;
        }
        let visible =
            (start + 1..tokens.len()).filter(|at| !matches!(tokens[*at].token, Token::Whitespace(_)));
        if let [open, _, dot, symbol, close, next] = Vec::from_iter(visible.take(6))[..]
            && [open, dot, close].map(|at| &tokens[at].token)
                == [&Token::LParen, &Token::Period, &Token::RParen]
            && is(&tokens[next], &[Keyword::ANY, Keyword::SOME, Keyword::ALL])
        {
            for at in (start..=close).filter(|at| *at != symbol) {
                tokens[at].token = Token::Whitespace(Whitespace::Space);
            }
        }
    }
}

/// Turns `geometry(point, -1)`, whose sign the parser refuses, into `geometry(point, 0)`, which means the same.
fn zero_unknown_srids(tokens: &mut [TokenWithSpan]) {
    for start in 0..tokens.len() {
        let names_shape = |name: &str| {
            ["geometry", "geography"]
                .iter()
                .any(|ty| name.eq_ignore_ascii_case(ty))
        };
        if !matches!(&tokens[start].token, Token::Word(word) if names_shape(&word.value)) {
            continue;
        }
        let visible =
            (start + 1..tokens.len()).filter(|at| !matches!(tokens[*at].token, Token::Whitespace(_)));
        if let [open, _, comma, sign, number] = Vec::from_iter(visible.take(5))[..]
            && [open, comma, sign].map(|at| &tokens[at].token)
                == [&Token::LParen, &Token::Comma, &Token::Minus]
            && let Token::Number(digits, _) = &mut tokens[number].token
        {
            *digits = "0".to_owned();
            tokens[sign].token = Token::Whitespace(Whitespace::Space);
        }
    }
}

/// Makes pgvector's distances operators like any other. The parser would split `<+>`, and would give `<=>` and
/// `<->` the precedence of a comparison.
fn name_distances(tokens: &mut [TokenWithSpan]) {
    for start in 0..tokens.len() {
        let (symbol, rest) = match &mut tokens[start..] {
            [first, ..] if matches!(first.token, Token::Spaceship | Token::TwoWayArrow) => {
                (first.token.to_string(), &mut [][..])
            }
            [first, rest @ ..]
                if first.token == Token::Lt
                    && rest.len() >= 2
                    && [&rest[0].token, &rest[1].token] == [&Token::Plus, &Token::Gt] =>
            {
                ("<+>".to_owned(), &mut rest[..2])
            }
            _ => continue,
        };
        rest.iter_mut()
            .for_each(|part| part.token = Token::Whitespace(Whitespace::Space));
        tokens[start].token = Token::CustomBinaryOperator(symbol);
    }
}

/// Reads `j->-1` as `j -> -1`, and ISNULL as IS NULL. The parser would take the sign for a part of the
/// operator, and that word for an alias.
fn split_tokens(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let parts = |index: usize| match &tokens[index].token {
        Token::CustomBinaryOperator(text) if text == "->-" => Some([Token::Arrow, Token::Minus]),
        Token::CustomBinaryOperator(text) if text == "->>-" => Some([Token::LongArrow, Token::Minus]),
        Token::Word(word) if word.quote_style.is_none() && word.value.eq_ignore_ascii_case("isnull") => {
            match &tokens[..index]
                .iter()
                .rfind(|before| !matches!(before.token, Token::Whitespace(_)))?
                .token
            {
                Token::Period | Token::LParen | Token::Comma => None,
                Token::Word(word)
                    if matches!(word.keyword, Keyword::AS | Keyword::SELECT | Keyword::FUNCTION) =>
                {
                    None
                }
                _ => Some(["IS", "NULL"].map(Token::make_keyword)),
            }
        }
        _ => None,
    };
    if (0..tokens.len()).all(|index| parts(index).is_none()) {
        return tokens;
    }
    let split = |(index, token): (usize, &TokenWithSpan)| match parts(index) {
        Some(parts) => parts.map(|part| Some(TokenWithSpan::new(part, token.span))),
        None => [Some(token.clone()), None],
    };
    tokens.iter().enumerate().flat_map(split).flatten().collect()
}

/// The quote of a name that is the text of an expression.
pub(crate) const EXPRESSION_QUOTE: char = '[';

/// The parser takes only names after ON CONFLICT, so each expression there becomes one.
fn quote_conflict_targets(tokens: &mut [TokenWithSpan]) {
    let is = |token: &Token, keyword| matches!(token, Token::Word(word) if word.keyword == keyword);
    for conflict in 0..tokens.len() {
        let is_solid = |index: &usize| !matches!(tokens[*index].token, Token::Whitespace(_));
        if !is(&tokens[conflict].token, Keyword::CONFLICT)
            || !(0..conflict)
                .rfind(is_solid)
                .is_some_and(|on| is(&tokens[on].token, Keyword::ON))
        {
            continue;
        }
        let open = (conflict + 1..tokens.len())
            .find(is_solid)
            .filter(|open| tokens[*open].token == Token::LParen);
        let (mut start, mut depth) = (open.map_or(tokens.len(), |open| open + 1), 0);
        let rest = start..tokens.len();
        for end in rest {
            orion_heap::checkpoint(4);
            match tokens[end].token {
                Token::LParen => depth += 1,
                Token::RParen if depth > 0 => depth -= 1,
                Token::Comma | Token::RParen if depth == 0 => {
                    let item = &mut tokens[std::mem::replace(&mut start, end + 1)..end];
                    if item.iter().any(|token| token.token == Token::LParen) {
                        let blank = |token: &mut TokenWithSpan| match std::mem::replace(
                            &mut token.token,
                            Token::Whitespace(Whitespace::Space),
                        ) {
                            Token::SingleQuotedString(text) => crate::sql::string(&text),
                            Token::Word(word) if word.quote_style.is_some() => {
                                crate::sql::quoted(&word.value)
                            }
                            other => other.to_string(),
                        };
                        let text: String = item.iter_mut().map(blank).collect();
                        item[0].token = Token::make_word(&text, Some(EXPRESSION_QUOTE));
                    }
                    if tokens[end].token == Token::RParen {
                        break;
                    }
                }
                _ => {}
            }
        }
    }
}

/// Turns FOR NO KEY UPDATE and FOR KEY SHARE, which the parser lacks, into FOR UPDATE and FOR SHARE.
fn strengthen_locks(tokens: &mut [TokenWithSpan]) {
    use Keyword::{FOR, KEY, NO, SHARE, UPDATE};
    let keyword = |token: &TokenWithSpan| match &token.token {
        Token::Whitespace(_) => None,
        Token::Word(word) => Some(word.keyword),
        _ => Some(Keyword::NoKeyword),
    };
    for start in 0..tokens.len() {
        if keyword(&tokens[start]) != Some(FOR) {
            continue;
        }
        let words = (start + 1..tokens.len()).filter_map(|index| Some((index, keyword(&tokens[index])?)));
        if let [(_, NO), (_, KEY), (end, UPDATE)] | [(_, KEY), (end, SHARE), ..] =
            Vec::from_iter(words.take(3))[..]
        {
            for token in &mut tokens[start + 1..end] {
                token.token = Token::Whitespace(Whitespace::Space);
            }
        }
    }
}
/// Must list every method that [`PostgreSqlDialect`] defines. Compare them when `sqlparser` is upgraded.
#[derive(Debug)]
pub(crate) struct Syntax;

impl Dialect for Syntax {
    as_in! {
        PostgreSqlDialect {};
        supports_cte_materialization supports_unicode_string_literal supports_filter_during_aggregation
        supports_group_by_expr supports_drop_group supports_alter_user_as_alter_role supports_create_group
        supports_create_role_if_not_exists allow_extract_custom allow_extract_single_quotes
        supports_create_index_with_clause supports_sql_option_without_value
        supports_explain_with_utility_options supports_listen_notify supports_exclude_constraint
        supports_factorial_operator supports_bitwise_shift_operators supports_tilde_like_match_operator
        supports_comparison_in_between_low_bound supports_comment_on supports_load_extension
        supports_named_fn_args_with_colon_operator supports_named_fn_args_with_expr_name
        supports_named_fn_args_with_assignment_operator supports_empty_projections supports_nested_comments
        supports_copy_from_stdin_data supports_string_escape_constant supports_numeric_literal_underscores
        supports_non_decimal_integer_literals supports_array_typedef_with_brackets supports_geometric_types
        supports_order_by_using_operator supports_set_names supports_alter_column_type_using
        supports_left_associative_joins_without_parens supports_notnull_operator supports_interval_options
        supports_insert_table_alias supports_create_table_like_parenthesized
        supports_select_wildcard_with_alias supports_comma_separated_trim supports_xml_expressions
        supports_aliased_function_args supports_comment_optimizer_hint supports_add_column_if_not_exists
        supports_attach_partition_of supports_detach_partition_of supports_table_inheritance_markers
        supports_column_generic_options
    }

    as_in! {
        PostgreSqlDialect {},
        dialect() -> std::any::TypeId;
        identifier_quote_style(identifier: &str) -> Option<char>;
        ordered_bind_placeholder_style() -> Option<BindPlaceholderStyle>;
        is_delimited_identifier_start(letter: char) -> bool;
        is_identifier_start(letter: char) -> bool;
        is_identifier_part(letter: char) -> bool;
        is_custom_operator_part(letter: char) -> bool;
        is_reserved_for_identifier(keyword: Keyword) -> bool;
        is_table_alias(keyword: &Keyword, parser: &mut Parser) -> bool;
        is_interval_qualifier(keyword: Keyword) -> bool;
        is_custom_type_typed_string(keyword: Keyword, is_qualified: bool) -> bool;
        supports_string_literal_column_alias(is_explicit: bool) -> bool;
        supports_string_literal_table_alias(is_explicit: bool) -> bool;
        get_next_precedence(parser: &Parser) -> Option<std::result::Result<u8, ParserError>>;
        prec_value(precedence: Precedence) -> u8;
    }

    /// The parser takes `((SELECT …) UNION …)` for an expression in parentheses.
    fn parse_prefix(&self, parser: &mut Parser) -> Option<std::result::Result<Expr, ParserError>> {
        let start = parser.index();
        let mut tokens = (start..)
            .map(|index| &parser.token_at(index).token)
            .filter(|token| !matches!(token, Token::Whitespace(_)));
        match (tokens.next()?, tokens.next()?) {
            (Token::LParen, Token::LParen) => {}
            // The parser would drop the precision.
            (Token::Word(word), Token::LParen) if word.keyword == Keyword::INTERVAL => {
                return Some(parser.expected("a string", parser.peek_nth_token(1)));
            }
            _ => return None,
        }
        let mut depth = 1;
        while depth > 0 {
            orion_heap::checkpoint(4);
            depth += match tokens.next()? {
                Token::LParen => 1,
                Token::RParen => -1,
                Token::EOF => return None,
                _ => 0,
            };
        }
        let Token::Word(word) = tokens.next()? else {
            return None;
        };
        matches!(
            word.keyword,
            Keyword::UNION | Keyword::INTERSECT | Keyword::EXCEPT | Keyword::LIMIT | Keyword::ORDER
        )
        .then_some(())?;
        parser.advance_token();
        Some(
            parser
                .parse_query()
                .and_then(|query| parser.expect_token(&Token::RParen).map(|_| Expr::Subquery(query))),
        )
    }
}

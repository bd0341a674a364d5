//! Makes the `sqlparser` crate read PostgreSQL's syntax.

use crate::grammar::{self, as_in};
use crate::reader::{syntax, too_complex};
use orion_sql_types::Result;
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
    Ok(split_signs(tokens))
}
/// Reads `j->-1` as `j -> -1`. The tokenizer takes the sign for a part of the operator.
fn split_signs(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let arrow = |token: &TokenWithSpan| match &token.token {
        Token::CustomBinaryOperator(text) if text == "->-" => Some(Token::Arrow),
        Token::CustomBinaryOperator(text) if text == "->>-" => Some(Token::LongArrow),
        _ => None,
    };
    if tokens.iter().all(|token| arrow(token).is_none()) {
        return tokens;
    }
    let split = |token: TokenWithSpan| match arrow(&token) {
        Some(arrow) => [arrow, Token::Minus].map(|it| Some(TokenWithSpan::new(it, token.span))),
        None => [Some(token), None],
    };
    tokens.into_iter().flat_map(split).flatten().collect()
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
        (tokens.next()? == &Token::LParen && tokens.next()? == &Token::LParen).then_some(())?;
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

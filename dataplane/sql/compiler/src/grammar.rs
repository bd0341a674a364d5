//! The grammars of the `sqlparser` crate, with a [`checkpoint`](orion_heap::checkpoint) in each question.
//!
//! The parser asks its grammar at nearly every token, and offers no other way to end it. Its tree can take a
//! thousand times the memory of the text.

use sqlparser::dialect::{BindPlaceholderStyle, Dialect, PostgreSqlDialect, Precedence};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};

/// The steps of the parser between two questions.
pub(crate) const STEPS: usize = 64;

/// Implements methods of [`Dialect`] by those of another grammar. A name alone is that of a flag.
macro_rules! as_in {
    ($base:expr; $($name:ident)*) => {
        $crate::grammar::as_in! { $base, $($name() -> bool;)* }
    };
    ($base:expr, $($name:ident($($argument:ident: $ty:ty),*) -> $result:ty;)*) => {
        $(fn $name(&self, $($argument: $ty),*) -> $result {
            orion_heap::checkpoint($crate::grammar::STEPS);
            $base.$name($($argument),*)
        })*
    };
}
pub(crate) use as_in;

/// Must list every method that [`PostgreSqlDialect`] defines. Compare them when `sqlparser` is upgraded.
#[derive(Debug)]
pub(crate) struct Postgres;

impl Dialect for Postgres {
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
        get_next_precedence(parser: &Parser) -> Option<Result<u8, ParserError>>;
        prec_value(precedence: Precedence) -> u8;
    }
}

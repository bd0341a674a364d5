//! MySQL's error numbers.

use crate::variables::Typed;
use orion_api::Value;
use orion_sql_compiler::mysql::DEFINITION;
use orion_sql_compiler::{Assigned, Plan, Schema};
use orion_sql_executor::{Error, state};

/// Messages can quote a whole statement. MySQL's own client library keeps this much.
const MESSAGE_BYTES_MAX: usize = 511;

/// The conditions that only this port has. Like those of `state` that only MySQL has, they are its numbers.
pub(crate) mod own {
    pub const NO_DATABASE: &str = "M1046";
    pub const UNKNOWN_COMMAND: &str = "M1047";
    pub const UNKNOWN_VARIABLE: &str = "M1193";
    pub const COLUMN_COUNT: &str = "M1222";
    pub const WRONG_VARIABLE_VALUE: &str = "M1231";
    pub const ROW_IS_REFERENCED: &str = "M1451";
    pub const WRONG_LOCK_NAME: &str = "M3057";
    pub const LOCK_DEADLOCK: &str = "M3058";
    pub const INSECURE_TRANSPORT: &str = "M3159";
    pub const LOCK_NAME_TOO_LONG: &str = "M4163";
}

/// MySQL's number and SQLSTATE for a condition.
#[rustfmt::skip]
pub(crate) fn number(condition: &str) -> (u16, &'static str) {
    match condition {
        state::DUPLICATE_DATABASE => (1007, "HY000"),
        state::TOO_MANY_CONNECTIONS => (1040, "08004"),
        state::OUT_OF_MEMORY | state::INSUFFICIENT_RESOURCES => (1041, "HY000"),
        state::INVALID_PASSWORD => (1045, "28000"),
        own::NO_DATABASE => (1046, "3D000"),
        own::UNKNOWN_COMMAND => (1047, "08S01"),
        state::NOT_NULL_VIOLATION => (1048, "23000"),
        state::INVALID_CATALOG_NAME => (1049, "42000"),
        state::DUPLICATE_TABLE => (1050, "42S01"),
        state::UNKNOWN_TABLE => (1051, "42S02"),
        state::AMBIGUOUS_COLUMN => (1052, "23000"),
        state::ADMIN_SHUTDOWN => (1053, "08S01"),
        state::UNDEFINED_COLUMN | state::INVALID_COLUMN_REFERENCE => (1054, "42S22"),
        state::GROUPING_ERROR => (1055, "42000"),
        state::DUPLICATE_COLUMN => (1060, "42S21"),
        state::UNIQUE_VIOLATION => (1062, "23000"),
        state::SYNTAX_ERROR | state::UNDEFINED_PARAMETER => (1064, "42000"),
        state::DUPLICATE_ALIAS => (1066, "42000"),
        state::INVALID_TABLE_DEFINITION => (1068, "42000"),
        state::DISK_FULL => (1114, "HY000"),
        state::VALUE_COUNT => (1136, "21S01"),
        state::INSUFFICIENT_PRIVILEGE => (1142, "42000"),
        state::UNDEFINED_TABLE => (1146, "42S02"),
        // Drivers and applications do not retry this one.
        state::TRANSACTION_RESOLUTION_UNKNOWN => (1180, "HY000"),
        state::TOO_MANY_ROWS => (1172, "42000"),
        state::LOCK_NOT_AVAILABLE | state::CANNOT_CONNECT_NOW => (1205, "HY000"),
        state::INVALID_PARAMETER_VALUE => (1210, "HY000"),
        state::SERIALIZATION_FAILURE | state::TRANSACTION_TIMEOUT | state::DEADLOCK_DETECTED => (1213, "40001"),
        own::COLUMN_COUNT => (1222, "21000"),
        state::FEATURE_NOT_SUPPORTED => (1235, "42000"),
        state::OPERAND_COLUMNS => (1241, "21000"),
        state::CARDINALITY_VIOLATION => (1242, "21000"),
        state::INVALID_SQL_STATEMENT_NAME => (1243, "HY000"),
        state::COLUMN_OUT_OF_RANGE => (1264, "22003"),
        state::DATA_TRUNCATED => (1265, "01000"),
        state::TRUNCATED_VALUE | state::DATETIME_FIELD_OVERFLOW | state::INVALID_DATETIME_FORMAT => (1292, "22007"),
        state::CHARACTER_NOT_IN_REPERTOIRE => (1300, "HY000"),
        state::UNDEFINED_FUNCTION | state::INVALID_SAVEPOINT_SPECIFICATION => (1305, "42000"),
        state::QUERY_CANCELED => (1317, "70100"),
        state::CASE_NOT_FOUND => (1339, "20000"),
        state::DIVISION_BY_ZERO => (1365, "22012"),
        state::STRING_DATA_RIGHT_TRUNCATION => (1406, "22001"),
        own::ROW_IS_REFERENCED => (1451, "23000"),
        state::FOREIGN_KEY_VIOLATION => (1452, "23000"),
        state::ACTIVE_SQL_TRANSACTION => (1568, "25001"),
        state::RAISE_EXCEPTION => (1644, "45000"),
        state::NUMERIC_VALUE_OUT_OF_RANGE => (1690, "22003"),
        state::READ_ONLY_SQL_TRANSACTION => (1792, "25006"),
        state::INVALID_FOREIGN_KEY => (1822, "HY000"),
        state::DUPLICATE_OBJECT => (1826, "HY000"),
        state::PROTOCOL_VIOLATION => (1835, "08S01"),
        state::GENERATED_ALWAYS => (3105, "HY000"),
        state::INVALID_JSON => (3140, "22032"),
        state::DEPENDENT_OBJECTS_STILL_EXIST => (3730, "HY000"),
        state::CHECK_VIOLATION => (3819, "HY000"),
        other => match other.strip_prefix('M').and_then(|it| it.parse().ok()) {
            Some(number @ (1061 | 1067 | 1072 | 1075 | 1091 | 1170 | 1231 | 1701 | 3057 | 3143 | 3149 | 4163)) => (number, "42000"),
            number => (number.unwrap_or(1105), "HY000"),
        },
    }
}

/// The text and the number that SIGNAL has given an error. SQLite has no other place for the number.
fn signalled(message: &str) -> Option<(&str, u16)> {
    let (text, number) = message.strip_suffix(')')?.rsplit_once(" (MySQL error ")?;
    Some((text, number.parse().ok()?))
}

/// Encodes an error for the client, and counts it.
pub(crate) fn packet(error: &Error) -> Vec<u8> {
    orion_core::traffic::MYSQL.error();
    let ((number, state), message) = match signalled(&error.message) {
        Some((message, number)) => ((number, error.state), message),
        None => (number(error.state), error.message.as_str()),
    };
    let message = &message[..message.floor_char_boundary(MESSAGE_BYTES_MAX)];
    [
        &[0xff],
        &number.to_le_bytes()[..],
        b"#",
        state.as_bytes(),
        message.as_bytes(),
    ]
    .concat()
}

/// SQLite does not tell the values of a duplicate, so they come from the statement if it shows them.
fn assigned(column: &str, plan: &Plan, values: &[Typed]) -> String {
    let value = match plan.assigned.iter().find(|it| it.0 == column).map(|it| &it.1) {
        Some(Assigned::Constant(value)) => value,
        Some(Assigned::Parameter(index)) if let Some(it) = values.get(*index) => &it.value,
        _ => &Value::Null,
    };
    match value {
        Value::Integer(integer) => integer.to_string(),
        Value::Real(real) => real.to_string(),
        Value::Text(text) => text[..text.floor_char_boundary(MESSAGE_BYTES_MAX / 2)].to_owned(),
        Value::Null | Value::Blob(_) => "?".to_owned(),
    }
}

/// Words a violated constraint as MySQL does, because applications read its name from the message.
pub(crate) fn in_mysql_words(
    mut error: Error,
    plan: &Plan,
    values: &[Typed],
    schema: Option<&Schema>,
) -> Error {
    if plan.tag == DEFINITION && error.state == state::STRING_DATA_RIGHT_TRUNCATION {
        error.state = state::DATA_TRUNCATED;
    }
    let subject = error
        .message
        .split_once(" constraint failed: ")
        .map_or("", |it| it.1);
    error.message = match (error.state, subject.rsplit_once('.')) {
        (state::UNIQUE_VIOLATION, _)
            if let Some((table, key)) = schema.and_then(|it| it.violated_key(subject)) =>
        {
            let columns = subject
                .split(", ")
                .map(|it| it.get(table.len() + 1..).unwrap_or(it));
            let entry = Vec::from_iter(columns.map(|it| assigned(it, plan, values))).join("-");
            format!("Duplicate entry '{entry}' for key '{table}.{key}'")
        }
        (state::NOT_NULL_VIOLATION, Some((_, column))) if !subject.contains(';') => {
            format!("Column '{column}' cannot be null")
        }
        (state::CHECK_VIOLATION, _) if !subject.contains(';') => {
            format!("Check constraint '{subject}' is violated.")
        }
        (state::FOREIGN_KEY_VIOLATION, _) if plan.sets_references || plan.tag == DEFINITION => {
            "Cannot add or update a child row: a foreign key constraint fails".to_owned()
        }
        (state::FOREIGN_KEY_VIOLATION, _) => {
            error.state = own::ROW_IS_REFERENCED;
            "Cannot delete or update a parent row: a foreign key constraint fails".to_owned()
        }
        _ => return error,
    };
    error
}

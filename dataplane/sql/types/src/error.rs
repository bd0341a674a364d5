//! Errors with their SQLSTATE codes.

use std::fmt::Display;

/// The SQLSTATE codes in use, by their condition names in PostgreSQL's manual (appendix A).
pub mod state {
    macro_rules! states {
        ($($name:ident = $code:literal,)*) => {
            $(#[doc = $code] pub const $name: &str = $code;)*
            const ALL: &[(&str, &str)] = &[$((stringify!($name), $code)),*];
        };
    }

    /// LIMIT: the codes that routines have made up, on the whole node.
    const OTHERS_MAX: usize = 4096;

    /// The code of a condition's name.
    pub fn named(name: &str) -> Option<&'static str> {
        ALL.iter()
            .find(|(known, _)| known.eq_ignore_ascii_case(name))
            .map(|(_, code)| *code)
    }

    /// A code of five digits or capitals, which need not be one of those here.
    pub fn of_code(code: &str) -> Option<&'static str> {
        static OTHERS: parking_lot::Mutex<Vec<&str>> = parking_lot::Mutex::new(Vec::new());
        let is_valid = code.len() == 5
            && code
                .bytes()
                .all(|byte| byte.is_ascii_digit() || byte.is_ascii_uppercase());
        let mut others = is_valid.then(|| OTHERS.lock())?;
        if let Some(known) = ALL
            .iter()
            .map(|(_, code)| code)
            .chain(others.iter())
            .find(|known| **known == code)
        {
            return Some(known);
        }
        if others.len() == OTHERS_MAX {
            return Some(RAISE_EXCEPTION);
        }
        others.push(code.to_owned().leak());
        others.last().copied()
    }

    states! {
        SUCCESSFUL_COMPLETION = "00000",
        WARNING = "01000",
        CONNECTION_FAILURE = "08006",
        TRANSACTION_RESOLUTION_UNKNOWN = "08007",
        PROTOCOL_VIOLATION = "08P01",
        FEATURE_NOT_SUPPORTED = "0A000",
        CARDINALITY_VIOLATION = "21000",
        DATA_EXCEPTION = "22000",
        STRING_DATA_RIGHT_TRUNCATION = "22001",
        STRING_DATA_LENGTH_MISMATCH = "22026",
        NUMERIC_VALUE_OUT_OF_RANGE = "22003",
        NULL_VALUE_NOT_ALLOWED = "22004",
        INVALID_DATETIME_FORMAT = "22007",
        DATETIME_FIELD_OVERFLOW = "22008",
        SUBSTRING_ERROR = "22011",
        DIVISION_BY_ZERO = "22012",
        INVALID_REGULAR_EXPRESSION = "2201B",
        INVALID_ARGUMENT_FOR_LOGARITHM = "2201E",
        INVALID_ARGUMENT_FOR_POWER_FUNCTION = "2201F",
        INVALID_ROW_COUNT = "2201W",
        SEQUENCE_LIMIT_EXCEEDED = "2200H",
        CHARACTER_NOT_IN_REPERTOIRE = "22021",
        INVALID_PARAMETER_VALUE = "22023",
        INVALID_ESCAPE_SEQUENCE = "22025",
        INVALID_TEXT_REPRESENTATION = "22P02",
        INVALID_BINARY_REPRESENTATION = "22P03",
        BAD_COPY_FILE_FORMAT = "22P04",
        INTEGRITY_CONSTRAINT_VIOLATION = "23000",
        NOT_NULL_VIOLATION = "23502",
        FOREIGN_KEY_VIOLATION = "23503",
        UNIQUE_VIOLATION = "23505",
        CHECK_VIOLATION = "23514",
        ACTIVE_SQL_TRANSACTION = "25001",
        READ_ONLY_SQL_TRANSACTION = "25006",
        NO_ACTIVE_SQL_TRANSACTION = "25P01",
        IN_FAILED_SQL_TRANSACTION = "25P02",
        TRANSACTION_TIMEOUT = "25P04",
        INVALID_SQL_STATEMENT_NAME = "26000",
        INVALID_AUTHORIZATION_SPECIFICATION = "28000",
        INVALID_PASSWORD = "28P01",
        DEPENDENT_OBJECTS_STILL_EXIST = "2BP01",
        INVALID_CURSOR_NAME = "34000",
        INVALID_SAVEPOINT_SPECIFICATION = "3B001",
        INVALID_CATALOG_NAME = "3D000",
        INVALID_SCHEMA_NAME = "3F000",
        SERIALIZATION_FAILURE = "40001",
        DEADLOCK_DETECTED = "40P01",
        INSUFFICIENT_PRIVILEGE = "42501",
        SYNTAX_ERROR = "42601",
        INVALID_NAME = "42602",
        DUPLICATE_COLUMN = "42701",
        AMBIGUOUS_COLUMN = "42702",
        UNDEFINED_COLUMN = "42703",
        UNDEFINED_OBJECT = "42704",
        DUPLICATE_OBJECT = "42710",
        DUPLICATE_ALIAS = "42712",
        AMBIGUOUS_FUNCTION = "42725",
        GROUPING_ERROR = "42803",
        DATATYPE_MISMATCH = "42804",
        WRONG_OBJECT_TYPE = "42809",
        INVALID_FOREIGN_KEY = "42830",
        CANNOT_COERCE = "42846",
        UNDEFINED_FUNCTION = "42883",
        GENERATED_ALWAYS = "428C9",
        UNDEFINED_TABLE = "42P01",
        UNDEFINED_PARAMETER = "42P02",
        DUPLICATE_CURSOR = "42P03",
        DUPLICATE_PREPARED_STATEMENT = "42P05",
        DUPLICATE_TABLE = "42P07",
        INVALID_COLUMN_REFERENCE = "42P10",
        INVALID_TABLE_DEFINITION = "42P16",
        INDETERMINATE_DATATYPE = "42P18",
        WINDOWING_ERROR = "42P20",
        INSUFFICIENT_RESOURCES = "53000",
        DISK_FULL = "53100",
        OUT_OF_MEMORY = "53200",
        TOO_MANY_CONNECTIONS = "53300",
        PROGRAM_LIMIT_EXCEEDED = "54000",
        STATEMENT_TOO_COMPLEX = "54001",
        OBJECT_NOT_IN_PREREQUISITE_STATE = "55000",
        CANT_CHANGE_RUNTIME_PARAM = "55P02",
        LOCK_NOT_AVAILABLE = "55P03",
        QUERY_CANCELED = "57014",
        ADMIN_SHUTDOWN = "57P01",
        CANNOT_CONNECT_NOW = "57P03",
        RAISE_EXCEPTION = "P0001",
        NO_DATA_FOUND = "P0002",
        TOO_MANY_ROWS = "P0003",
        ASSERT_FAILURE = "P0004",
        CASE_NOT_FOUND = "20000",
        RESTRICT_VIOLATION = "23001",
        EXCLUSION_VIOLATION = "23P01",
        FUNCTION_EXECUTED_NO_RETURN_STATEMENT = "2F005",
        DUPLICATE_DATABASE = "42P04",
        DUPLICATE_SCHEMA = "42P06",
        DUPLICATE_FUNCTION = "42723",
        INVALID_FUNCTION_DEFINITION = "42P13",
        INVALID_OBJECT_DEFINITION = "42P17",
        OBJECT_IN_USE = "55006",
        INTERNAL_ERROR = "XX000",
        DATA_CORRUPTED = "XX001",
        // Conditions that only MySQL tells apart. The digits are its error number.
        UNKNOWN_TABLE = "M1051",
        DUPLICATE_KEY_NAME = "M1061",
        INVALID_DEFAULT = "M1067",
        KEY_COLUMN_MISSING = "M1072",
        WRONG_AUTO_KEY = "M1075",
        CANNOT_DROP = "M1091",
        VALUE_COUNT = "M1136",
        KEY_WITHOUT_LENGTH = "M1170",
        NO_FULLTEXT_INDEX = "M1191",
        WRONG_USAGE = "M1221",
        OPERAND_COLUMNS = "M1241",
        CONCAT_CUT = "M1260",
        COLUMN_OUT_OF_RANGE = "M1264",
        DATA_TRUNCATED = "M1265",
        TRUNCATED_VALUE = "M1292",
        TRIGGER_EXISTS = "M1359",
        NO_TRIGGER = "M1360",
        ROW_IS_FIXED = "M1362",
        NO_SUCH_ROW = "M1363",
        NO_DEFAULT = "M1364",
        INCORRECT_VALUE = "M1366",
        TABLE_IN_USE = "M1442",
        TRUNCATE_REFERENCED = "M1701",
        INVALID_JSON = "M3140",
        INVALID_JSON_PATH = "M3143",
        JSON_PATH_WILDCARD = "M3149",
    }
}

/// A result with an [`Error`].
pub type Result<T> = std::result::Result<T, Error>;

/// LIMIT: the part of a value that a message quotes.
const QUOTED_BYTES_MAX: usize = 200;

const DETAIL: &str = "\nDETAIL:  ";
const HINT: &str = "\nHINT:  ";

/// An error for the client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    /// One of [`state`].
    pub state: &'static str,
    /// The cause.
    pub message: String,
}

impl Error {
    /// Creates an error.
    pub fn new(state: &'static str, message: impl Display) -> Error {
        Error {
            state,
            message: message.to_string(),
        }
    }

    /// The error for a construct that PostgreSQL has and Orion lacks.
    pub fn unsupported(what: impl Display) -> Error {
        Error::new(
            state::FEATURE_NOT_SUPPORTED,
            format_args!("{what} is not supported"),
        )
    }

    pub(crate) fn invalid_input(of: impl Display, text: &str) -> Error {
        let message = format_args!("invalid input syntax for type {of}: \"{}\"", excerpt(text));
        Error::new(state::INVALID_TEXT_REPRESENTATION, message)
    }

    pub(crate) fn invalid_argument(message: impl Display) -> Error {
        Error::new(state::INVALID_PARAMETER_VALUE, message)
    }

    pub(crate) fn out_of_range(of: impl Display) -> Error {
        Error::new(
            state::NUMERIC_VALUE_OUT_OF_RANGE,
            format_args!("{of} out of range"),
        )
    }

    pub(crate) fn division_by_zero() -> Error {
        Error::new(state::DIVISION_BY_ZERO, "division by zero")
    }

    /// Adds the two further texts of PostgreSQL's errors.
    pub fn with(mut self, detail: Option<String>, hint: Option<String>) -> Error {
        for (start, text) in [(DETAIL, detail), (HINT, hint)] {
            self.message.extend(text.map(|text| format!("{start}{text}")));
        }
        self
    }

    /// The message, the detail and the hint.
    pub fn parts(&self) -> (&str, Option<&str>, Option<&str>) {
        let (rest, hint) = self
            .message
            .split_once(HINT)
            .map_or((&*self.message, None), |(rest, hint)| (rest, Some(hint)));
        let (message, detail) = rest
            .split_once(DETAIL)
            .map_or((rest, None), |(message, detail)| (message, Some(detail)));
        (message, detail, hint)
    }

    /// The message with which a function fails in SQLite, which has no place for the code.
    pub fn to_sqlite(&self) -> String {
        format!("{} (SQLSTATE {})", self.message.replace('\0', "\\0"), self.state)
    }

    /// Recovers the error of a function from SQLite's message.
    pub fn from_sqlite(message: &str) -> Option<Error> {
        let (message, rest) = message.rsplit_once(" (SQLSTATE ")?;
        Some(Error::new(state::of_code(rest.get(..5)?)?, message))
    }
}

pub(crate) fn excerpt(text: &str) -> &str {
    &text[..text.floor_char_boundary(QUOTED_BYTES_MAX)]
}

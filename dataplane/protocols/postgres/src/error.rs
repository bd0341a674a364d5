//! Errors as PostgreSQL's clients get them.

use orion_sql_compiler::Schema;
use pgwire::error::PgWireError;

pub(crate) use orion_sql_executor::{Error, state};

/// Messages can quote a whole statement, so they are cut at this length.
const MESSAGE_BYTES_MAX: usize = 4 << 10;

/// Drivers prepare a statement again after this message, or after an error from this routine.
const STALE_PLAN: (&str, &str) = ("cached plan must not change result type", "RevalidateCachedQuery");

pub(crate) fn stale_plan() -> Error {
    Error::unsupported(STALE_PLAN.0)
}

pub(crate) fn malformed(error: PgWireError) -> Error {
    Error::protocol(match error {
        PgWireError::InvalidMessageType(kind) => format!("invalid message type {:?}", char::from(kind)),
        other => format!("invalid message: {other}"),
    })
}

pub(crate) trait Report {
    /// Words a violated constraint as PostgreSQL does, because applications look for its name.
    fn in_postgres_words(self, schema: Option<&Schema>) -> Error;

    /// Returns the fields of an ErrorResponse or a NoticeResponse.
    fn fields(&self, severity: &str) -> Vec<(u8, String)>;
}

impl Report for Error {
    fn in_postgres_words(mut self, schema: Option<&Schema>) -> Error {
        let subject = self
            .message
            .split_once(" constraint failed: ")
            .map(|(_, subject)| subject.to_owned());
        let Some(subject) = subject else {
            // SQLite cannot run what these were translated to.
            if ["no such column: _", "circular reference: _"]
                .iter()
                .any(|start| self.message.starts_with(start))
            {
                return Error::unsupported("this nesting of queries is not supported");
            }
            if self.message.starts_with("ON CONFLICT clause does not match") {
                self.state = state::INVALID_COLUMN_REFERENCE;
            }
            if self.message.starts_with("FOREIGN KEY constraint failed") {
                // SQLite does not say which.
                self.message = "the change violates a foreign key constraint".to_owned();
            }
            return self;
        };
        match (self.state, subject.rsplit_once('.')) {
            (state::UNIQUE_VIOLATION, _)
                if let Some((table, key)) = schema.and_then(|it| it.violated_key(&subject)) =>
            {
                self.message = format!("duplicate key value violates unique constraint \"{key}\"");
                self.details.extend([(b't', table), (b'n', key)]);
            }
            (state::NOT_NULL_VIOLATION, Some((table, column))) if !subject.contains(';') => {
                self.message = format!(
                    "null value in column \"{column}\" of relation \"{table}\" violates not-null constraint"
                );
                self.details
                    .extend([(b't', table.to_owned()), (b'c', column.to_owned())]);
            }
            (state::CHECK_VIOLATION, _) if !subject.contains(';') => {
                self.message = format!("new row violates check constraint \"{subject}\"");
                self.details.push((b'n', subject));
            }
            _ => {}
        }
        self
    }

    fn fields(&self, severity: &str) -> Vec<(u8, String)> {
        let cut = orion_sql_types::Error::new(
            self.state,
            &self.message[..self.message.floor_char_boundary(MESSAGE_BYTES_MAX)],
        );
        let (message, detail, hint) = cut.parts();
        let fields = [
            (b'S', severity),
            (b'V', severity),
            (b'C', self.state),
            (b'M', message),
        ];
        let fields = fields
            .into_iter()
            .chain(detail.map(|text| (b'D', text)))
            .chain(hint.map(|text| (b'H', text)))
            .chain(self.details.iter().map(|(field, text)| (*field, text.as_str())))
            .chain((message == STALE_PLAN.0).then_some((b'R', STALE_PLAN.1)));
        // A zero byte would end the field.
        fields
            .map(|(field, text)| (field, text.replace('\0', "\\0")))
            .collect()
    }
}

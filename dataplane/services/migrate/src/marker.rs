//! A [`Marker`] is a `--` comment that a migration tool reads as an instruction.

/// The owner of a syntax for sections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tool {
    Goose,
    SqlMigrate,
    Dbmate,
    NodePgMigrate,
    Atlas,
    /// `-- Up` and `-- Down`, as the npm package `sqlite` has them.
    Bare,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Marker {
    Up(Tool),
    Down(Tool),
    /// Ends a statement, also one without a semicolon.
    StatementEnd,
    /// An instruction that Orion cannot follow, and the reason.
    Unsupported(&'static str),
}

impl Tool {
    /// Whether an ordinary comment can have the words of this tool's markers.
    pub(crate) fn has_plain_words(self) -> bool {
        matches!(self, Tool::Bare | Tool::NodePgMigrate)
    }
}

impl Marker {
    /// `tool` is the one whose markers the file has used so far.
    pub(crate) fn of(line: &str, tool: Option<Tool>) -> Option<Marker> {
        let body = body(line)?;
        let is_archive = tool == Some(Tool::Atlas);
        let marker = match body.split(' ').collect::<Vec<_>>()[..] {
            ["+goose", "up"] => Marker::Up(Tool::Goose),
            ["+goose", "down", ..] => Marker::Down(Tool::Goose),
            ["+goose" | "+migrate", "statementend"] => Marker::StatementEnd,
            ["+goose", "statementbegin"] | ["+goose", "no", "transaction"] | ["+goose", "envsub", "off"] => {
                return None;
            }
            ["+goose", "envsub", "on"] => Marker::Unsupported(
                "asks for environment variables, which Orion does not substitute; write their values into the file",
            ),
            ["+goose", ..] => Marker::Unsupported("is not an annotation of goose; correct it"),
            ["+migrate", "up", ..] => Marker::Up(Tool::SqlMigrate),
            ["+migrate", "down", ..] => Marker::Down(Tool::SqlMigrate),
            ["migrate:up", ..] => Marker::Up(Tool::Dbmate),
            ["migrate:down", ..] => Marker::Down(Tool::Dbmate),
            ["atlas:txtar"] => Marker::Up(Tool::Atlas),
            ["migration.sql", "--"] if is_archive => Marker::Up(Tool::Atlas),
            ["down.sql", "--"] if is_archive => Marker::Down(Tool::Atlas),
            [file, "--"] if is_archive && file.ends_with(".sql") => Marker::Unsupported(
                "begins checks of Atlas, which Orion does not run; make them yourself, and remove the section",
            ),
            ["up"] => Marker::Up(Tool::Bare),
            ["down"] => Marker::Down(Tool::Bare),
            // node-pg-migrate allows more dashes before its markers, and any text after them.
            _ => match body.trim_start_matches(['-', ' ']) {
                text if text.starts_with("up migration") => Marker::Up(Tool::NodePgMigrate),
                "down migration" => Marker::Down(Tool::NodePgMigrate),
                text if text.starts_with("down migration") && tool == Some(Tool::NodePgMigrate) => {
                    Marker::Down(Tool::NodePgMigrate)
                }
                _ => return None,
            },
        };
        Some(marker)
    }
}

/// Whether the line tells goose, sqlx, Atlas, dbmate or sql-migrate to run a file without a transaction.
pub(crate) fn disables_transaction(line: &str) -> bool {
    let body = body(line).unwrap_or_default();
    matches!(
        body.as_str(),
        "+goose no transaction" | "no-transaction" | "atlas:txmode none" | "+migrate up notransaction"
    ) || (body.starts_with("migrate:up ") && body.contains(" transaction:false"))
}

/// Whether the comments at the start of a file make it a checkpoint of Atlas.
pub(crate) fn is_checkpoint(text: &str) -> bool {
    let mut header = text.lines().map_while(body);
    header.any(|body| body.split(' ').next() == Some("atlas:checkpoint"))
}

/// The text of a `--` comment in lower case, with single spaces.
fn body(line: &str) -> Option<String> {
    let words: Vec<&str> = line.trim_start().strip_prefix("--")?.split_whitespace().collect();
    Some(words.join(" ").to_ascii_lowercase())
}

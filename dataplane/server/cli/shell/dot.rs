//! Parses dot commands, which the shell handles itself and never sends as SQL.

use super::csv_import::CsvImport;
use super::render::{Header, Mode};
use clap::Parser;
use std::path::PathBuf;

/// What `.help` prints.
pub(super) const HELP: &str = "\
.bail on             accepted for sqlite3; a script always stops at its first error
.create NAME         create a database
.databases           list databases
.dump [TABLE ...]    print the database as SQL, or the tables that match LIKE patterns
.echo on|off         print each line of input before it runs
.escape-formulas on  in csv mode, keep spreadsheets from evaluating text; off undoes it
.headers on|off      print column names in list, tabs, column and csv mode
.help                show this help
.import FILE TABLE   read a CSV file; .import --help lists the options
.metrics             show the node's metrics
.mode [MODE]         show or set the output mode: table, list, line, csv, json, column, markdown or tabs
.nullvalue TEXT      print NULL as this text
.print TEXT ...      print a line
.quit                exit (also .exit, Ctrl-D)
.read FILE           run the SQL and the dot commands of a file
.schema [TABLE]      print CREATE statements
.separator TEXT      separate values by this text in list, tabs and csv mode, and for .import
.system [VIEW]       show groups and nodes, or a view of the _orion database
.tables              list tables and views
.timeout MS          accepted for sqlite3; the server decides how long a write waits
.timer on|off        print how long statements take
.use NAME            switch to another database (also .database)
.width N ...         set the minimum widths in column mode; a negative one aligns right
SQL ends with ;      a line may hold several statements
";

/// A dot command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Dot {
    Bail(bool),
    Create(String),
    Databases,
    Dump(Vec<String>),
    Echo(bool),
    EscapeFormulas(bool),
    Headers(Header),
    Help,
    Import(CsvImport),
    Metrics,
    Mode(Option<Mode>),
    /// A setting of `sqlite3` that asks for what this shell does anyway.
    Nothing,
    NullValue(String),
    Print(String),
    Quit,
    Read(PathBuf),
    Schema(Option<String>),
    Separator(String),
    System(Option<String>),
    Tables,
    Timer(bool),
    Use(String),
    Width(Vec<i16>),
}

/// Reads a line that begins with a dot.
pub(super) fn parse(line: &str) -> Result<Dot, String> {
    // A semicolon at the end is a habit from SQL, unless it is the separator itself.
    let bare = line.trim_end_matches(';');
    let is_value = [".separator", "--separator"]
        .iter()
        .any(|name| bare.trim_end().ends_with(name));
    let line = if is_value { line } else { bare };
    let (name, rest) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
    let arguments = arguments(rest)?;
    let argument = match (name, &arguments[..]) {
        (".dump", _) => {
            let option = arguments.iter().find(|argument| argument.starts_with("--"));
            return match option {
                Some(option) => Err(format!(".dump does not take {option:?}")),
                None => Ok(Dot::Dump(arguments)),
            };
        }
        (".import", _) => {
            let import = CsvImport::try_parse_from(arguments).map(Dot::Import);
            return import.map_err(|error| error.to_string().trim_start_matches("error: ").trim().to_owned());
        }
        (".print", _) => return Ok(Dot::Print(arguments.join(" "))),
        (".width", _) => {
            let widths = arguments
                .iter()
                .map(|width| width.parse())
                .collect::<Result<_, _>>();
            return widths
                .map(Dot::Width)
                .map_err(|_| ".width needs numbers".to_owned());
        }
        (_, [_, extra, ..]) => return Err(format!("{name} does not take the extra argument {extra:?}")),
        (_, arguments) => arguments.first().cloned(),
    };
    let needed = |what: &str| argument.clone().ok_or_else(|| format!("{name} needs {what}"));
    let is_on = || match needed("on or off")?.to_ascii_lowercase().as_str() {
        "on" | "yes" | "true" | "1" => Ok(true),
        "off" | "no" | "false" | "0" => Ok(false),
        other => Err(format!("{name} needs on or off, not {other:?}")),
    };
    let dot = match name {
        ".bail" => Dot::Bail(is_on()?),
        ".changes" | ".eqp" | ".stats" if is_on() == Ok(false) => Dot::Nothing,
        ".create" => Dot::Create(needed("a name")?),
        ".databases" => Dot::Databases,
        ".echo" => Dot::Echo(is_on()?),
        ".escape-formulas" => Dot::EscapeFormulas(is_on()?),
        ".headers" | ".header" => Dot::Headers(if is_on()? { Header::On } else { Header::Off }),
        ".help" => Dot::Help,
        ".metrics" => Dot::Metrics,
        ".mode" => Dot::Mode(argument.as_deref().map(mode).transpose()?),
        ".nullvalue" => Dot::NullValue(needed("a text")?),
        ".quit" | ".exit" => Dot::Quit,
        ".read" => Dot::Read(needed("a file")?.into()),
        ".schema" => Dot::Schema(argument.clone()),
        ".separator" => Dot::Separator(needed("a text")?.replace("\\t", "\t")),
        ".system" => Dot::System(argument.clone()),
        ".tables" => Dot::Tables,
        ".timeout" => needed("milliseconds").map(|_| Dot::Nothing)?,
        ".timer" => Dot::Timer(is_on()?),
        ".use" | ".database" => Dot::Use(needed("a database")?),
        other => return Err(format!("unknown command {other:?}; .help lists the commands")),
    };
    let takes_none = matches!(
        dot,
        Dot::Databases | Dot::Help | Dot::Metrics | Dot::Quit | Dot::Tables
    );
    match argument {
        Some(extra) if takes_none => Err(format!("{name} does not take {extra:?}")),
        _ => Ok(dot),
    }
}

/// Splits at white space outside of quotes.
fn arguments(mut rest: &str) -> Result<Vec<String>, String> {
    let mut all = Vec::new();
    loop {
        rest = rest.trim_start();
        let (argument, after) = match rest.chars().next() {
            None => return Ok(all),
            Some(quote @ ('"' | '\'')) => rest[1..].split_once(quote).ok_or("a quote is not closed")?,
            Some(_) => rest.split_once(char::is_whitespace).unwrap_or((rest, "")),
        };
        all.push(argument.to_owned());
        rest = after;
    }
}

fn mode(name: &str) -> Result<Mode, String> {
    clap::ValueEnum::from_str(name, false)
        .map_err(|_| format!("{name:?} is not table, list, line, csv, json, column, markdown or tabs"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_read_or_explained() {
        assert_eq!(parse(".use  app"), Ok(Dot::Use("app".into())));
        assert_eq!(parse(".schema"), Ok(Dot::Schema(None)));
        assert_eq!(parse(".schema \"my t\";"), Ok(Dot::Schema(Some("my t".into()))));
        assert_eq!(parse(".mode csv"), Ok(Dot::Mode(Some(Mode::Csv))));
        assert_eq!(parse(".exit;"), Ok(Dot::Quit));
        for (line, word) in [
            (".use", "needs"),
            (".tabels", ".help"),
            (".timer maybe", "maybe"),
            (".tables x", "x"),
            (".use a b", "b"),
            (".mode x", "csv"),
        ] {
            assert!(parse(line).expect_err(line).contains(word), "{line}");
        }
    }

    #[test]
    fn help_names_every_command() {
        for name in [
            "create",
            "databases",
            "dump",
            "headers",
            "import",
            "read",
            "metrics",
            "mode",
            "quit",
            "schema",
            "system",
            "tables",
            "timer",
            "use",
        ] {
            assert!(
                HELP.contains(&format!("\n.{name} ")) || HELP.starts_with(&format!(".{name} ")),
                "{name}"
            );
        }
    }
}

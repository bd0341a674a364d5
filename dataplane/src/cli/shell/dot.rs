//! Parses dot commands, which the shell handles itself and never sends as SQL.

use super::csv_import::CsvImport;
use super::render::{Header, Mode};
use clap::Parser;
use std::path::PathBuf;

/// What `.help` prints.
pub(super) const HELP: &str = "\
.create NAME         create a database
.databases           list databases
.dump [TABLE ...]    print the database as SQL, or the tables that match LIKE patterns
.headers on|off      print column names in list and csv mode
.help                show this help
.import FILE TABLE   read a CSV file; options: --separator C, --skip LINES, --encoding NAME
.metrics             show the node's metrics
.mode [MODE]         show or set the output mode: table, list, line, csv or json
.quit                exit (also .exit, Ctrl-D)
.read FILE           run the SQL and the dot commands of a file
.schema [TABLE]      print CREATE statements
.system [VIEW]       show groups and nodes, or a view of the _orion database
.tables              list tables and views
.timer on|off        print how long statements take
.use NAME            switch to another database (also .database)
SQL ends with ;      a line may hold several statements
";

/// A dot command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Dot {
    Create(String),
    Databases,
    Dump(Vec<String>),
    Headers(Header),
    Help,
    Import(CsvImport),
    Metrics,
    Mode(Option<Mode>),
    Quit,
    Read(PathBuf),
    Schema(Option<String>),
    System(Option<String>),
    Tables,
    Timer(bool),
    Use(String),
}

/// Reads a line that begins with a dot.
pub(super) fn parse(line: &str) -> Result<Dot, String> {
    let line = line.trim_end_matches(';');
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
        (_, [_, extra, ..]) => return Err(format!("{name} does not take the extra argument {extra:?}")),
        (_, arguments) => arguments.first().cloned(),
    };
    let needed = |what: &str| argument.clone().ok_or_else(|| format!("{name} needs {what}"));
    let is_on = || match needed("on or off")?.to_ascii_lowercase().as_str() {
        "on" | "yes" | "1" => Ok(true),
        "off" | "no" | "0" => Ok(false),
        other => Err(format!("{name} needs on or off, not {other:?}")),
    };
    let dot = match name {
        ".create" => Dot::Create(needed("a name")?),
        ".databases" => Dot::Databases,
        ".headers" | ".header" => Dot::Headers(if is_on()? { Header::On } else { Header::Off }),
        ".help" => Dot::Help,
        ".metrics" => Dot::Metrics,
        ".mode" => Dot::Mode(argument.as_deref().map(mode).transpose()?),
        ".quit" | ".exit" => Dot::Quit,
        ".read" => Dot::Read(needed("a file")?.into()),
        ".schema" => Dot::Schema(argument.clone()),
        ".system" => Dot::System(argument.clone()),
        ".tables" => Dot::Tables,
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
        .map_err(|_| format!("{name:?} is not table, list, line, csv or json"))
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

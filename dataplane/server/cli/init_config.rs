//! `orion init-config`: prints the configuration template, or writes it to a file.

use std::fs::OpenOptions;
use std::io::Write;
use std::path::PathBuf;

use anyhow::Context;

use crate::config::template;

/// Options of `orion init-config`.
#[derive(Debug, clap::Args)]
pub(super) struct Options {
    /// The file to write. By default the configuration is printed to standard output.
    path: Option<PathBuf>,
    /// The file to write, as an option instead of an argument.
    #[arg(long, short, conflicts_with = "path")]
    output: Option<PathBuf>,
    /// Overwrite the file if it exists.
    #[arg(long, short)]
    force: bool,
}

/// Prints or writes the template.
pub(super) fn run(options: &Options, out: &mut impl Write) -> anyhow::Result<()> {
    let Some(path) = options.path.as_ref().or(options.output.as_ref()) else {
        out.write_all(template().as_bytes())?;
        return Ok(());
    };
    let mut open = OpenOptions::new();
    match options.force {
        true => open.write(true).create(true).truncate(true),
        false => open.write(true).create_new(true),
    };
    let mut file = open
        .open(path)
        .with_context(|| format!("cannot write {path:?} (use --force to overwrite an existing file)"))?;
    file.write_all(template().as_bytes())?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_replaced_only_by_force() {
        let directory = tempfile::tempdir().expect("a directory");
        let mut options = Options {
            path: Some(directory.path().join("orion.yaml")),
            output: None,
            force: false,
        };
        run(&options, &mut Vec::new()).expect("new");
        assert!(run(&options, &mut Vec::new()).is_err());
        options.force = true;
        run(&options, &mut Vec::new()).expect("replaced");
        let mut printed = Vec::new();
        options.path = None;
        run(&options, &mut printed).expect("printed");
        assert_eq!(
            printed,
            std::fs::read(directory.path().join("orion.yaml")).expect("there")
        );
    }
}

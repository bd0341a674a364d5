//! The reference page of the command line, from the `--help` text of each command.

use crate::ORION;
use orion_testkit::reference::{self, check};
use std::path::Path;

/// An option is described only once if at least this many commands have it with the same text.
const COMMON_FROM: usize = 20;

/// The indentation of an option's description.
const DESCRIPTION: &str = "          ";

fn is_option(entry: &str) -> bool {
    entry.starts_with("  -") || entry.starts_with("      --")
}

/// The long name of an option, such as `--url`.
fn flag(option: &str) -> &str {
    let mut words = option.split_whitespace();
    words.find(|word| word.starts_with("--")).unwrap_or_default()
}

/// The lines of `help`, in which an option and its description are one entry without blank lines.
fn entries(help: &str) -> Vec<String> {
    let mut entries: Vec<String> = Vec::new();
    for line in help.lines() {
        let is_in_option = entries.last().is_some_and(|entry| is_option(entry));
        if is_in_option && line.starts_with(DESCRIPTION) {
            *entries.last_mut().expect("an option") += &format!("{line}\n");
        } else if !is_in_option || !line.is_empty() {
            entries.push(format!("{line}\n"));
        }
    }
    entries.retain(|entry| !is_option(entry) || flag(entry) != "--help");
    entries
}

#[test]
fn the_cli_reference_is_current() {
    let entries = entries(&reference::help(Path::new(ORION), &[]));
    let mut common = String::new();
    let mut commands = String::new();
    let mut flags: Vec<String> = Vec::new();
    for entry in &entries {
        if is_option(entry) && entries.iter().filter(|other| *other == entry).count() >= COMMON_FROM {
            flags.push(format!("`{}`", flag(entry)));
            if !common.contains(entry.as_str()) {
                common += entry;
            }
            continue;
        }
        commands += entry;
        if entry == "```\n" && !flags.is_empty() {
            commands += &format!("\nCommon options: {}\n", flags.join(" "));
            flags.clear();
        }
    }
    let commands = commands.replace("\nOptions:\n```", "```");
    let text = format!(
        "# Command line\n\n\
         ## Common options\n\n\
         Every command takes `--help`. Each command lists those of the following options that it takes.\n\n\
         ```text\n{common}```\n\n{commands}"
    );
    check("cli.md", &text);
}

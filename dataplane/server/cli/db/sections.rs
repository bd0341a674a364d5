//! Lists the commands of `orion db` in sections, which clap cannot do by itself.

use std::fmt::Write;

/// Each section with the names of its commands.
const SECTIONS: [(&str, &str); 8] = [
    (
        "Database",
        "list create get shell query drop undrop import export migrate diff",
    ),
    (
        "Tenant",
        "tokens usage set-quotas block unblock protect unprotect label",
    ),
    ("Settings", "set-limits set-policy set-token-keys set-changes"),
    ("Action", "procedures schedules webhooks"),
    ("History", "branch restore reset detach"),
    (
        "Maintenance",
        "insights advise vacuum running-write cancel-write checksum verify rebuild",
    ),
    (
        "Placement",
        "placement explain pin unpin plan move operations cancel repair reconcile",
    ),
    (
        "Cluster",
        "nodes metrics standbys refresh-standby promote standby-reconcile",
    ),
];

/// Gives the command a help text with those sections.
pub(in crate::cli) fn with_sections(db: clap::Command) -> clap::Command {
    let header = *db.get_styles().get_header();
    let mut text = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (title, names) in SECTIONS {
        // Writing to a String does not fail.
        let _ = writeln!(text, "\n{header}{title} commands:{header:#}");
        for command in names.split(' ').filter_map(|name| db.find_subcommand(name)) {
            let about = command.get_about().map(ToString::to_string).unwrap_or_default();
            let about = about
                .split_once(". ")
                .map_or(about.trim_end_matches('.'), |(first, _)| first);
            let aliases = String::from_iter(
                command
                    .get_visible_aliases()
                    .map(|alias| format!(" [alias: {alias}]")),
            );
            let _ = writeln!(text, "  {:<19}{about}{aliases}", command.get_name());
        }
    }
    db.help_template(format!("{text}\n{header}Options:{header:#}\n{{options}}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Args;

    #[test]
    fn each_command_is_in_one_section() {
        let db = crate::cli::db::Options::augment_args(clap::Command::new("db"));
        let mut all = Vec::from_iter(
            db.get_subcommands()
                .filter(|it| !it.is_hide_set())
                .map(clap::Command::get_name),
        );
        let mut listed = Vec::from_iter(SECTIONS.iter().flat_map(|(_, names)| names.split(' ')));
        all.sort_unstable();
        listed.sort_unstable();
        assert_eq!(listed, all);
    }
}

//! A [`Layout`] decides which [`Files`] are migrations, and in which order they run.

use crate::files::Files;
use crate::flyway::Flyway;
use crate::index::{Index, Source};
use crate::marker::Tool;
use crate::migration::{Migration, Role, Settings};
use crate::sections::UndoPlace;
use crate::{FileError, FileName, Migrations, Refusal, undo};
use std::collections::{HashMap, HashSet};

/// The languages in which goose, node-pg-migrate and Flyway also take migrations.
const PROGRAMS: [&str; 11] = [
    "cjs", "cts", "go", "java", "js", "kt", "mjs", "mts", "py", "sh", "ts",
];

pub(crate) struct Layout<'a> {
    files: &'a Files,
    indexes: Vec<Index>,
}

impl<'a> Layout<'a> {
    pub(crate) fn of(files: &'a Files) -> Layout<'a> {
        let indexes = Index::all(files);
        Layout { files, indexes }
    }

    pub(crate) fn migrations(&self) -> Result<Migrations, FileError> {
        let scripts = self.files.names().filter(|name| name.stem().is_some());
        let (skipped, mut names): (Vec<_>, Vec<_>) = scripts.partition(|name| self.is_skipped(name));
        if names.is_empty() {
            return Err(FileError::Empty);
        }
        names.sort_by_cached_key(|name| name.sort_key());
        let mut all = names
            .iter()
            .map(|name| self.parse(name))
            .collect::<Result<Vec<_>, _>>()?;
        self.refuse_undo_names(&mut all);
        for index in &self.indexes {
            follow_index(index, &mut all);
        }
        order_node_pg_migrate(&mut all);
        refuse_equal_versions(&mut all);
        let of_index = self.indexes.iter().find_map(|index| index.refusal.clone());
        Ok(Migrations {
            refusal: of_index
                .or_else(|| self.program(&names))
                .or_else(|| mixed_baseline(&all)),
            files: all,
            skipped: skipped.into_iter().cloned().collect(),
        })
    }

    fn listed_by(&self, name: &FileName) -> Option<Source> {
        let index = self.indexes.iter().find(|index| index.position(name).is_some());
        index.map(|index| index.source)
    }

    /// A setting of Flyway for one file.
    fn configured(&self, name: &FileName, key: &str) -> Option<String> {
        self.files.setting(format!("{name}.conf"), key)
    }

    fn is_skipped(&self, name: &FileName) -> bool {
        let is_in_down = name.folder().eq_ignore_ascii_case("down/")
            && ["up/", "Up/", "UP/"].iter().any(|up| self.files.has_folder(up));
        let is_undo = is_in_down || name.is_undo(|up| self.files.get(up).is_some());
        (is_undo && self.listed_by(name) != Some(Source::Journal))
            || self
                .configured(name, "shouldExecute")
                .is_some_and(|it| it == "false")
    }

    fn parse(&self, name: &FileName) -> Result<Migration, FileError> {
        let flyway = name.flyway();
        if flyway.is_none() && name.parent().matches('/').count() > 1 {
            return Err(FileError::Nested(name.clone()));
        }
        let is_listed = self.listed_by(name).is_some();
        let lock = FileName(format!("{}migration_lock.toml", name.parent()));
        let needs_number = match name.own_folder() {
            Some(_) => self.files.get(&lock).is_none(),
            None => !is_listed && flyway.is_none(),
        };
        if needs_number && !name.title().contains(|it: char| it.is_ascii_digit()) {
            return Err(FileError::Unnumbered(name.clone()));
        }
        let is_off = |value: Option<String>| value.is_some_and(|it| it == "false");
        let of_diesel = self
            .files
            .setting(format!("{}metadata.toml", name.folder()), "run_in_transaction");
        let settings = Settings {
            undo_place: match is_listed || name.is_forward() {
                true => UndoPlace::Elsewhere,
                false => UndoPlace::Anywhere,
            },
            disables_transaction: is_off(of_diesel) || is_off(self.configured(name, "executeInTransaction")),
            has_placeholders: flyway.is_some() && !is_off(self.configured(name, "placeholderReplacement")),
        };
        let mut migration = Migration::parse(name, self.files.get(name).unwrap_or_default(), settings)?;
        if flyway == Some(Flyway::Callback) {
            migration.refuse(
                "it is a callback of Flyway, which Orion does not run; move it out of the migrations",
            );
        }
        if self
            .configured(name, "shouldExecute")
            .is_some_and(|it| it != "true")
        {
            migration
                .refuse("Orion cannot evaluate shouldExecute in its .conf file; set it to true or false");
        }
        Ok(migration)
    }

    /// A file with an up marker says itself what to run, whatever its name is.
    fn refuse_undo_names(&self, all: &mut [Migration]) {
        const HELP: &str = "move it out of the migrations, or begin the file with \"-- Up\" if it must run";
        let folders: HashSet<&str> = self
            .files
            .names()
            .flat_map(|name| name.parent().split('/'))
            .collect();
        let undo_folders = undo::among_folders(&folders);
        let titles = Vec::from_iter(all.iter().map(|file| file.name.title()));
        let undo_titles = undo::among_titles(&Vec::from_iter(titles.iter().map(String::as_str)));
        let mut counts = HashMap::<_, usize>::new();
        for file in all.iter() {
            *counts
                .entry((file.name.feature(), file.name.version()))
                .or_default() += 1;
        }
        for file in all.iter_mut().filter(|file| !file.has_up) {
            let (name, title) = (file.name.clone(), file.name.title());
            let shares_version = counts[&(name.feature(), name.version())] > 1;
            if let Some(folder) = name.parent().split('/').find(|it| undo_folders.contains(it)) {
                file.refuse(format!(
                    "the folder \"{folder}\" looks like one of undo scripts; {HELP}"
                ));
            } else if !name.is_forward()
                && self.listed_by(&name).is_none()
                && (undo::in_affix(&title)
                    || undo_titles.contains(&*title)
                    || (shares_version && undo::in_description(&title)))
            {
                file.refuse(format!("its name looks like that of an undo script; {HELP}"));
            }
        }
    }

    /// A migration in another language, whose changes the later files may rely on.
    fn program(&self, scripts: &[&FileName]) -> Option<Refusal> {
        let folders: HashSet<&str> = scripts.iter().map(|name| name.parent()).collect();
        let versions: HashSet<_> = scripts.iter().map(|name| name.version()).collect();
        let is_program = |name: &&FileName| {
            name.base().rsplit_once('.').is_some_and(|(stem, extension)| {
                let as_script = FileName(format!("{stem}.sql"));
                PROGRAMS.contains(&extension)
                    && folders.contains(name.folder())
                    && (stem.starts_with(|it: char| it.is_ascii_digit()) || as_script.flyway().is_some())
                    // A test of an SQL file, or a program that only loads it.
                    && !versions.contains(&as_script.version())
            })
        };
        let reason =
            "it is a migration that is not SQL, which Orion cannot run; rewrite it in SQL, or remove it";
        self.files
            .names()
            .find(is_program)
            .map(|name| Refusal::new(name, reason))
    }
}

fn follow_index(index: &Index, all: &mut [Migration]) {
    if index.refusal.is_some() {
        return;
    }
    for file in all.iter_mut() {
        if index.covers(&file.name) && index.position(&file.name).is_none() {
            file.refuse(index.unlisted());
        }
    }
    // Atlas also keeps a sum file for folders in the formats of other tools, which have their own order.
    let has_other_format = |file: &Migration| file.name.is_forward() || file.tool == Some(Tool::Goose);
    // Files that are not listed come first, so that one that is applied holds up no other.
    reorder(all, |file| {
        let is_ordered = index.covers(&file.name) && !(index.source == Source::Sum && has_other_format(file));
        is_ordered.then(|| index.position(&file.name))
    });
}

/// node-pg-migrate begins a name with milliseconds since 1970 or with a UTC time of 17 digits, and compares
/// both as times.
fn order_node_pg_migrate(all: &mut [Migration]) {
    let time = |file: &Migration| {
        let digits = file.name.0.split(|it: char| !it.is_ascii_digit()).next()?;
        let number = digits.parse::<u64>().ok()?;
        match digits.len() {
            13 => Some(number),
            17 => Some(unix_milliseconds(number)),
            _ => None,
        }
    };
    if all.iter().any(|file| file.tool == Some(Tool::NodePgMigrate)) {
        reorder(all, time);
    }
}

/// `utc` has the digits `YYYYMMDDhhmmssSSS`.
fn unix_milliseconds(utc: u64) -> u64 {
    let pair = |shift| utc / 10_u64.pow(shift) % 100;
    // Years begin in March here, so that a leap day is the last day of its year.
    let year = (utc / 10_u64.pow(13)).max(1971) - u64::from(pair(11) < 3);
    let day_of_year = (153 * ((pair(11) + 9) % 12) + 2) / 5 + pair(9);
    let days = year * 365 + year / 4 - year / 100 + year / 400 + day_of_year - 719_469;
    ((days * 24 + pair(7)) * 60 + pair(5)) * 60_000 + utc % 100_000
}

/// Sorts the files that have a key among themselves, and leaves the others in their places.
fn reorder<K: Ord>(all: &mut [Migration], key: impl Fn(&Migration) -> Option<K>) {
    let places: Vec<usize> = (0..all.len()).filter(|at| key(&all[*at]).is_some()).collect();
    let mut sorted: Vec<Migration> = places.iter().map(|at| all[*at].clone()).collect();
    sorted.sort_by_cached_key(&key);
    for (at, file) in places.into_iter().zip(sorted) {
        all[at] = file;
    }
}

/// Flyway, golang-migrate, sqlx, Diesel, goose and dbmate identify a migration by its version.
fn refuse_equal_versions(all: &mut [Migration]) {
    let mut seen = HashMap::new();
    for at in 0..all.len() {
        let (file, name) = (&all[at], all[at].name.clone());
        let is_identified = matches!(file.tool, Some(Tool::Goose | Tool::Dbmate))
            || (name.is_forward() && name.base() != "migration.sql");
        if is_identified
            && file.role == Role::Versioned
            && let Some(other) = seen.insert((name.feature(), name.version()), at)
        {
            let reason =
                |other: &FileName| format!("it has the same version as {other}; give it another one");
            let earlier = all[other].name.clone();
            all[at].refuse(reason(&earlier));
            all[other].refuse(reason(&name));
        }
    }
}

/// A baseline replaces all files before it, which is only certain if they are of its own sequence.
fn mixed_baseline(all: &[Migration]) -> Option<Refusal> {
    let last = all.iter().rposition(|file| file.role == Role::Baseline)?;
    let sequence = |file: &Migration| (file.name.feature(), file.name.flyway().is_some());
    let other = all[..last]
        .iter()
        .find(|file| sequence(file) != sequence(&all[last]))?;
    let reason = format!(
        "it is a baseline, and Orion cannot tell whether it replaces {}; remove it",
        other.name
    );
    Some(Refusal::new(&all[last].name, reason))
}

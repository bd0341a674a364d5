//! Runs the scenarios of the openCypher TCK, from the folder `tck` of its repository. `ORION_TCK` names that
//! folder.

use crate::database::{Database, with_stack};
use orion_cypher::{Signature, Type};
use orion_graph::{Error, Kind, Value};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

#[derive(Clone, Default)]
struct Step {
    text: String,
    block: String,
    table: Vec<Vec<String>>,
}

#[derive(Debug)]
enum Failure {
    /// The query ends with an error, but the scenario expects a result or another class of error.
    Refused(String),
    Wrong(String),
}

fn cells(line: &str) -> Vec<String> {
    let line = line
        .replace("\\\\", "\u{1}")
        .replace("\\|", "\u{2}")
        .replace("\\n", "\n");
    let cells = Vec::from_iter(line.split('|').map(|cell| {
        cell.trim_matches(' ')
            .replace('\u{1}', "\\")
            .replace('\u{2}', "|")
    }));
    cells[1..cells.len() - 1].to_vec()
}

/// The scenarios of a feature file, with one for each example of an outline.
fn scenarios(text: &str) -> Vec<(String, Vec<Step>)> {
    let (mut all, mut in_block, mut is_ignored) = (vec![(String::new(), Vec::<Step>::new())], false, false);
    for line in text.lines().map(str::trim) {
        let steps = &mut all.last_mut().expect("the background").1;
        match (line, steps.last_mut()) {
            ("\"\"\"", _) => in_block = !in_block,
            (_, Some(step)) if in_block => step.block += &format!("{line}\n"),
            (_, Some(step)) if line.starts_with('|') => step.table.push(cells(line)),
            _ if line.starts_with('@') => is_ignored |= line.contains("@ignore"),
            _ if line.starts_with("Scenario") => {
                let title = if std::mem::take(&mut is_ignored) { "" } else { line };
                all.push((title.to_owned(), all[0].1.clone()));
            }
            _ if ["Given", "When", "Then", "And", "Examples"]
                .iter()
                .any(|word| line.starts_with(word)) =>
            {
                steps.push(Step {
                    text: line.to_owned(),
                    ..Step::default()
                });
            }
            _ => {}
        }
    }
    let expand = |(title, mut steps): (String, Vec<Step>)| {
        let Some(examples) = steps.pop_if(|step| step.text.starts_with("Examples")) else {
            return vec![(title, steps)];
        };
        let instance = |row: &Vec<String>| {
            let fill = |text: &String| {
                examples.table[0]
                    .iter()
                    .zip(row)
                    .fold(text.clone(), |text, (name, value)| {
                        text.replace(&format!("<{name}>"), value)
                    })
            };
            let step = |step: &Step| Step {
                text: fill(&step.text),
                block: fill(&step.block),
                table: step
                    .table
                    .iter()
                    .map(|row| row.iter().map(fill).collect())
                    .collect(),
            };
            (title.clone(), steps.iter().map(step).collect())
        };
        examples.table[1..].iter().map(instance).collect()
    };
    all.into_iter()
        .filter(|(title, _)| !title.is_empty())
        .flat_map(expand)
        .collect()
}

/// Rewrites an expected value in the form of [`Database::values`].
struct Expected<'a> {
    rest: &'a str,
    sorts_lists: bool,
}

impl Expected<'_> {
    fn eat(&mut self, start: &str) -> bool {
        self.rest
            .trim_start()
            .strip_prefix(start)
            .map(|rest| self.rest = rest)
            .is_some()
    }

    fn word(&mut self) -> String {
        let is_quoted = self.eat("`");
        let text = self.rest.trim_start();
        let end = text
            .find(|letter: char| {
                if is_quoted {
                    letter == '`'
                } else {
                    " :,{}[]()<>".contains(letter)
                }
            })
            .unwrap_or(text.len());
        self.rest = &text[end + usize::from(is_quoted)..];
        text[..end].to_owned()
    }

    fn items(&mut self, closer: &str, item: fn(&mut Self) -> String) -> Vec<String> {
        let mut all = Vec::new();
        while !self.eat(closer) {
            assert!(!self.rest.is_empty(), "expected {closer}");
            all.push(item(self));
            self.eat(",");
        }
        all
    }

    fn map(&mut self) -> String {
        let mut entries = self.items("}", |parser| {
            let key = parser.word();
            parser.eat(":");
            format!("{key}\0{}", parser.value())
        });
        entries.sort();
        format!("{{{}}}", entries.join(", ").replace('\0', ": "))
    }

    fn entity(&mut self, closer: &str) -> String {
        let labels = BTreeSet::from_iter(std::iter::from_fn(|| {
            self.eat(":").then(|| format!(":{}", self.word()))
        }));
        let properties = if self.eat("{") {
            self.map()
        } else {
            "{}".to_owned()
        };
        self.eat(closer);
        format!("{}{properties}{closer}", String::from_iter(labels))
    }

    fn value(&mut self) -> String {
        if self.eat("'") {
            let (mut text, mut letters) = (String::new(), self.rest.chars());
            while let Some(letter) = letters.next().filter(|letter| *letter != '\'') {
                text.extend(if letter == '\\' && letters.as_str().starts_with(['\\', '\'']) {
                    letters.next()
                } else {
                    Some(letter)
                });
            }
            self.rest = letters.as_str();
            format!("'{text}'")
        } else if self.eat("(") {
            format!("({}", self.entity(")"))
        } else if self.rest.trim_start().starts_with("[:") && self.eat("[") {
            format!("[{}", self.entity("]"))
        } else if self.eat("[") {
            let mut all = self.items("]", Self::value);
            if self.sorts_lists {
                all.sort();
            }
            format!("[{}]", all.join(", "))
        } else if self.eat("{") {
            self.map()
        } else if self.eat("<") {
            let part = |parser: &mut Self| {
                ["<-", "->", "-"]
                    .into_iter()
                    .find(|arrow| parser.eat(arrow))
                    .map_or_else(|| parser.value(), str::to_owned)
            };
            format!("<{}>", self.items(">", part).concat())
        } else {
            let word = self.word();
            word.parse::<f64>()
                .ok()
                .filter(|_| word.parse::<i64>().is_err())
                .map_or(word, |float| format!("{:?}", float + 0.0))
        }
    }
}

/// What the TCK compares before and after a query.
fn state(database: &mut Database) -> [(&'static str, BTreeSet<String>); 4] {
    let properties = "SELECT 'node', n.id, key, type, value FROM cypher_nodes n, json_each(properties) \
                      UNION ALL SELECT 'edge', r.id, key, j.type, value FROM cypher_relationships r, json_each(properties) j";
    [
        ("nodes", "SELECT id FROM cypher_nodes"),
        ("relationships", "SELECT id FROM cypher_relationships"),
        ("labels", "SELECT label FROM cypher_labels"),
        ("properties", properties),
    ]
    .map(|(name, sql)| {
        (
            name,
            database.sql(sql).iter().map(|row| format!("{row:?}")).collect(),
        )
    })
}

fn literal(database: &mut Database, text: &str) -> Value {
    database
        .values(&format!("RETURN {text}"))
        .expect("a literal")
        .1
        .remove(0)
        .remove(0)
        .0
}

fn procedure(database: &mut Database, declaration: &str, table: &[Vec<String>]) -> Signature {
    let parts = Vec::from_iter(declaration.split(['(', ')']));
    let field = |text: &str| {
        let (name, type_) = text.split_once("::")?;
        let types = [
            ("STRING", Type::STRING),
            ("INTEGER", Type::INTEGER),
            ("FLOAT", Type::FLOAT),
            ("NUMBER", Type::NUMBER),
        ];
        Some((
            name.trim().into(),
            types.into_iter().find(|(word, _)| type_.contains(word))?.1,
        ))
    };
    let parameters = Vec::from_iter(parts[1].split(',').filter_map(field));
    let rows = Vec::from_iter(
        table
            .iter()
            .skip(1)
            .map(|row| Vec::from_iter(row.iter().map(|cell| literal(database, cell)))),
    );
    Signature {
        name: parts[0].into(),
        least: parameters.len(),
        parameters,
        columns: parts[3]
            .split(',')
            .filter_map(field)
            .map(|(name, _)| name)
            .collect(),
        run: Arc::new(move |_, args| {
            let matching = rows
                .iter()
                .filter(|row| row.iter().zip(args).all(|(own, arg)| own.order(arg).is_eq()));
            Ok(matching.map(|row| row[args.len()..].to_vec()).collect())
        }),
    }
}

fn class(error: &Error) -> &'static str {
    match error.kind {
        Kind::Syntax => "SyntaxError",
        Kind::Semantic => "SemanticError",
        Kind::Type => "TypeError",
        Kind::Argument => "ArgumentError",
        Kind::EntityNotFound => "EntityNotFound",
        Kind::Constraint => "ConstraintVerificationFailed",
        Kind::ParameterMissing => "ParameterMissing",
        Kind::ProcedureNotFound => "ProcedureError",
        _ => "",
    }
}

fn play(steps: &[Step], folder: &Path) -> Result<(), Failure> {
    let mut database = Database::new();
    database.sorts_lists = steps
        .iter()
        .any(|step| step.text.contains("ignoring element order"));
    let (mut outcome, mut effects, mut query) = (None, BTreeMap::new(), "");
    let refused = |query: &str, error: &Error| match error.kind {
        Kind::Host | Kind::Malformed => Failure::Wrong(format!("{query}{error}")),
        _ => Failure::Refused(format!("{query}{error:?}")),
    };
    for Step { text, block, table } in steps {
        let words = Vec::from_iter(text.split(' '));
        match words[1..] {
            ["an" | "any", ..] => {}
            ["the", name, "graph"] => {
                let script = std::fs::read_to_string(folder.join(format!("graphs/{name}/{name}.cypher")))
                    .expect("a graph");
                database.query(&script).expect("it is created");
            }
            ["having", ..] => drop(database.query(block).map_err(|error| refused(block, &error))?),
            ["parameters", ..] => {
                database.parameters = table
                    .iter()
                    .map(|row| (row[0].as_str().into(), literal(&mut database, &row[1])))
                    .collect()
            }
            ["there", ..] => {
                database.procedures = vec![procedure(&mut database, &words[5..].join(" "), table)]
            }
            ["executing", ..] => {
                let before = state(&mut database);
                (outcome, query) = (Some(database.values(block)), block);
                let changes =
                    before
                        .into_iter()
                        .zip(state(&mut database))
                        .flat_map(|((name, before), (_, after))| {
                            [
                                (format!("+{name}"), after.difference(&before).count()),
                                (format!("-{name}"), before.difference(&after).count()),
                            ]
                        });
                effects = changes.filter(|(_, count)| *count > 0).collect();
            }
            ["a", expected, "should", ..] => match outcome.take().expect("a query") {
                Err(error) if class(&error) == expected => {}
                Err(error) => return Err(refused(&format!("{query}expected {expected}: "), &error)),
                Ok(_) => return Err(Failure::Wrong(format!("{query}succeeded, but {text}"))),
            },
            ["the", "result", ..] => {
                let (outcome, rows) = outcome
                    .take()
                    .expect("a query")
                    .map_err(|error| refused(query, &error))?;
                let mut actual = Vec::from_iter(
                    rows.into_iter()
                        .map(|row| Vec::from_iter(row.into_iter().map(|(_, text)| text))),
                );
                let rewritten = |cell: &String| {
                    Expected {
                        rest: cell,
                        sorts_lists: database.sorts_lists,
                    }
                    .value()
                };
                let mut expected = Vec::from_iter(
                    table
                        .iter()
                        .skip(1)
                        .map(|row| Vec::from_iter(row.iter().map(rewritten))),
                );
                if !text.contains("in order") {
                    actual.sort();
                    expected.sort();
                }
                if actual != expected
                    || table.first().is_some_and(|header| {
                        !header
                            .iter()
                            .map(String::as_str)
                            .eq(outcome.columns.iter().map(|name| &**name))
                    })
                {
                    return Err(Failure::Wrong(format!(
                        "{query}gave {:?} {actual:?}, and not {:?} {expected:?}",
                        outcome.columns,
                        table.first()
                    )));
                }
            }
            ["no", "side", ..] | ["the", "side", ..] => {
                let mut expected = BTreeMap::from_iter(
                    table
                        .iter()
                        .map(|row| (row[0].clone(), row[1].parse::<usize>().expect("a count"))),
                );
                expected.retain(|_, count| *count > 0);
                if expected != effects {
                    return Err(Failure::Wrong(format!(
                        "{query}had the effects {effects:?}, and not {expected:?}"
                    )));
                }
            }
            _ => panic!("unknown step: {text}"),
        }
    }
    Ok(())
}

fn files_below(path: PathBuf) -> Vec<PathBuf> {
    match std::fs::read_dir(&path) {
        Ok(entries) => entries
            .flat_map(|entry| files_below(entry.expect("an entry").path()))
            .collect(),
        Err(_) => vec![path],
    }
}

#[test]
#[ignore = "needs the TCK"]
fn the_tck_passes_or_is_refused() {
    let folder = PathBuf::from(std::env::var_os("ORION_TCK").expect("ORION_TCK names the TCK's folder"));
    with_stack(|| {
        // The scenarios that pass, are refused and go wrong: outside the temporal ones, and within them.
        let mut counts = [[0; 3]; 2];
        for file in BTreeSet::from_iter(files_below(folder.join("features"))) {
            let is_temporal = file.to_string_lossy().contains("temporal");
            for (title, steps) in scenarios(&std::fs::read_to_string(&file).expect("a feature")) {
                let (column, report) = match play(&steps, &folder) {
                    Ok(()) => (0, None),
                    Err(Failure::Refused(why)) => (1, Some(format!("refused: {why}"))),
                    Err(Failure::Wrong(why)) => (2, Some(format!("WRONG: {why}"))),
                };
                counts[usize::from(is_temporal)][column] += 1;
                report.inspect(|report| {
                    println!(
                        "{:?} {title}: {}",
                        file.file_stem().unwrap_or_default(),
                        report.replace('\n', " ")
                    )
                });
            }
        }
        println!(
            "passed, refused, wrong: {:?}; temporal: {:?}",
            counts[0], counts[1]
        );
        assert_eq!(counts[0][2] + counts[1][2], 0, "wrong answers");
        assert!(counts[0][0] > 9 * counts[0][1], "too many are refused");
    });
}

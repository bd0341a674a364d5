//! COMMENT ON.

use crate::define::Change;
use crate::define::alter::no_constraint;
use crate::reader::Reader;
use crate::schema::definitions::{Comments, Definition};
use crate::schema::{Schema, no_column};
use orion_sql_types::{Error, Result, state};

impl Change<'_> {
    pub(super) fn comment(&mut self, reader: &mut Reader) -> Result<&'static str> {
        let (owner, key) = self.commented(reader)?;
        reader.expect("IS")?;
        let text = (!reader.take("NULL")).then(|| reader.constant()).transpose()?;
        self.set_comment(&owner, key, text);
        Ok("COMMENT")
    }

    /// The owner and the key of the object that comes next.
    fn commented(&self, reader: &mut Reader) -> Result<(String, String)> {
        #[rustfmt::skip]
        let kinds = [
            "TABLE", "VIEW", "SEQUENCE", "COLUMN", "INDEX", "CONSTRAINT", "TRIGGER", "TYPE", "DOMAIN", "FUNCTION", "PROCEDURE",
            "SCHEMA", "EXTENSION", "DATABASE",
        ];
        let (kind, schema) = (
            reader.take_any(&kinds).ok_or_else(|| reader.unexpected())?,
            &self.schema,
        );
        if matches!(kind, "FUNCTION" | "PROCEDURE") {
            return Ok((
                String::new(),
                format!("object {}", self.named_routine(reader)?.oid),
            ));
        }
        let mut path = reader.path()?;
        let (name, kind_and_name) = (
            path.join("."),
            format!("{} {}", kind.to_ascii_lowercase(), path[path.len() - 1]),
        );
        Ok(match kind {
            "TABLE" | "VIEW" => (schema.table(&path)?.name.clone(), String::new()),
            "SEQUENCE" => match schema.counter_named(&schema.name_of(&path)?)? {
                counter if counter.rowids.is_some() => {
                    (counter.owner.unwrap_or_default(), "sequence".to_owned())
                }
                counter => (counter.name, String::new()),
            },
            "COLUMN" => {
                let (column, table) = (path.pop().unwrap_or_default(), schema.table(&path)?);
                let position = table.position(&column).ok_or_else(|| no_column(table, &column))?;
                (
                    table.name.clone(),
                    format!("column {}", table.columns[position].name),
                )
            }
            "INDEX" => (self.find_index(&path)?.0.table.name, kind_and_name),
            "CONSTRAINT" if reader.take("ON DOMAIN") => {
                let key = format!(
                    "check {} {name}",
                    self.named_type(&reader.path()?)?.identity().unwrap_or_default().0
                );
                let missing = || {
                    Error::new(
                        state::UNDEFINED_OBJECT,
                        format_args!("constraint \"{name}\" does not exist"),
                    )
                };
                has_part(schema, "", &key)
                    .then(|| (String::new(), key))
                    .ok_or_else(missing)?
            }
            "DATABASE" => (String::new(), "database".to_owned()),
            "CONSTRAINT" | "TRIGGER" => {
                reader.expect("ON")?;
                let draft = self.draft(schema.table(&reader.path()?)?)?;
                if !has_part(schema, &draft.table.name, &kind_and_name) {
                    return Err(no_constraint(&draft, &name));
                }
                (draft.table.name, kind_and_name)
            }
            "TYPE" | "DOMAIN" => (
                String::new(),
                format!(
                    "object {}",
                    self.named_type(&path)?.identity().unwrap_or_default().0
                ),
            ),
            _ if has_part(schema, "", &kind_and_name) || name == "plpgsql" => (String::new(), kind_and_name),
            _ => {
                return Err(Error::new(
                    state::UNDEFINED_OBJECT,
                    format_args!("{} \"{name}\" does not exist", kind.to_ascii_lowercase()),
                ));
            }
        })
    }

    pub(crate) fn set_comment(&mut self, owner: &str, key: String, text: Option<String>) {
        let mut comments = match self.schema.definitions.remove(&Definition::comments_key(owner)) {
            Some(Definition::Comments(comments)) => comments,
            _ => Comments {
                owner: owner.to_owned(),
                ..Comments::default()
            },
        };
        match text.filter(|text| !text.is_empty()) {
            Some(text) => comments.texts.insert(key, text),
            None => comments.texts.remove(&key),
        };
        self.define(Definition::Comments(comments));
    }

    /// Lets the comment on a part of a table follow its new name.
    pub(crate) fn move_comment(&mut self, owner: &str, kind: &str, old: &str, new: &str) {
        if let Some(text) = self.schema.comment(owner, &format!("{kind} {old}")).cloned() {
            self.set_comment(owner, format!("{kind} {new}"), Some(text));
        }
    }

    /// Removes the comments whose objects are gone.
    pub(crate) fn prune_comments(&mut self) {
        let schema = self.schema.clone();
        for (name, definition) in &schema.definitions {
            let Definition::Comments(comments) = definition else {
                continue;
            };
            let mut kept = comments.clone();
            kept.texts
                .retain(|key, _| has_part(&schema, &comments.owner, key));
            if kept.texts.is_empty() {
                self.schema.definitions.remove(name);
            } else if kept != *comments {
                self.define(Definition::Comments(kept));
            }
        }
    }
}

fn has_part(schema: &Schema, owner: &str, key: &str) -> bool {
    let (kind, name) = key.split_once(' ').unwrap_or((key, ""));
    let Some(table) = schema.get(owner) else {
        let is_it = |definition: &Definition| match definition {
            Definition::Extension(extension) => kind == "extension" && extension.name == name,
            Definition::Domain(domain) if kind == "check" => domain
                .checks
                .iter()
                .any(|(own, _)| format!("{} {own}", domain.oid) == name),
            other => kind == "object" && other.identity().is_some_and(|(oid, _)| oid.to_string() == name),
        };
        let has_schema = kind == "schema" && schema.name_of(&[name.to_owned(), String::new()]).is_ok();
        return owner.is_empty()
            && (kind == "database" || has_schema || schema.definitions.values().any(is_it));
    };
    let has_key = || {
        schema
            .keys(table)
            .iter()
            .any(|index| schema.split(&index.name).1 == name)
    };
    match kind {
        "column" => table.position(name).is_some(),
        "index" | "cluster" | "replica" => has_key(),
        "constraint" | "unvalidated" => {
            has_key()
                || schema
                    .constraints(table)
                    .iter()
                    .any(|constraint| constraint.name == name)
        }
        "trigger" => schema
            .triggers_of(owner)
            .iter()
            .any(|trigger| trigger.name == name),
        _ => true,
    }
}

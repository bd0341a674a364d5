//! What a connection knows of sequences, and what it tells the routines within SQLite.

use crate::error::{Error, state};
use crate::executor::Executor;
use crate::rows::Notice;
use orion_api::Value;
use orion_api::hrana::{Statement, StatementResult};
use orion_sql_compiler::Plan;
use orion_sql_executor::now_micros;
use orion_sql_executor::routines::{Context, Note, advance};
use orion_sql_types::Zone;
use std::collections::BTreeMap;

/// LIMIT: the sequences whose last number a connection remembers.
const SEQUENCES_MAX: usize = 10_000;

#[derive(Default)]
pub(crate) struct Numbers {
    /// The results of `currval`.
    current: BTreeMap<String, i64>,
    last_drawn: Option<String>,
    /// Those that SQLite has not committed.
    pending: BTreeMap<String, i64>,
}

impl Numbers {
    /// The statements that keep a rollback from returning the numbers.
    pub fn advances(&self) -> Vec<Statement> {
        self.pending
            .iter()
            .map(|(name, number)| advance(name, *number))
            .collect()
    }

    pub fn settle(&mut self) {
        self.pending.clear();
    }
}

impl Executor {
    pub(super) fn context(&mut self, plan: &Plan, zone: &Zone) -> Value {
        let context = Context {
            now: *self.began_at.get_or_insert_with(now_micros),
            statement_time: now_micros(),
            zone: zone.name().to_owned(),
            session: self.settings.to_json(0),
            path: self.settings.search_path().map(str::to_owned),
            pid: self.settings.pid(),
            numbers: self.numbers.current.clone(),
            last_drawn: self.numbers.last_drawn.clone(),
            numbered: plan.numbered.clone(),
            ..Context::default()
        };
        Value::Text(context.text())
    }

    pub(super) fn note_number(&mut self, name: String, number: i64, is_drawn: bool) {
        if self.has_begun() {
            self.numbers.pending.insert(name.clone(), number);
        }
        let numbers = &mut self.numbers;
        if numbers.current.len() == SEQUENCES_MAX {
            numbers.current.pop_first();
        }
        if is_drawn {
            numbers.last_drawn = Some(name.clone());
        }
        numbers.current.insert(name, number);
    }

    /// Learns the numbers that statements have drawn, and returns their notices.
    pub fn take_notes(&mut self, results: &mut [StatementResult]) -> Vec<Notice> {
        let mut notices = Vec::new();
        for note in results
            .iter_mut()
            .flat_map(|result| std::mem::take(&mut result.notes))
        {
            match Note::read(&note) {
                Some(Note::Number(name, number, is_drawn)) => self.note_number(name, number, is_drawn),
                Some(Note::Notice(level, code, message)) => notices.push((
                    level,
                    Error::new(state::of_code(&code).unwrap_or(state::WARNING), message),
                )),
                None => {}
            }
        }
        notices
    }
}

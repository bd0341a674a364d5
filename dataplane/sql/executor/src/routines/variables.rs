//! The variables of a running routine.

use super::size;
use orion_api::Value;
use orion_sql_compiler::routine::{Environment, Shape, Target, Variable};
use orion_sql_types::{Base, Error, Result, Type, state};
use std::sync::Arc;

#[derive(Default)]
pub(super) struct Slot {
    pub label: String,
    pub name: String,
    pub shape: Shape,
    pub values: Vec<Value>,
    /// Whether it is a `record`, which takes the shape of each row.
    pub is_open: bool,
    /// Whether a record has been given a row.
    pub has_row: bool,
    pub is_required: bool,
}

impl Slot {
    pub fn new(label: &str, name: &str, shape: Shape) -> Slot {
        let values = vec![Value::Null; shape.len()];
        Slot {
            label: label.to_owned(),
            name: name.to_owned(),
            is_open: shape.is_empty(),
            shape,
            values,
            ..Slot::default()
        }
    }

    pub fn of_value(label: &str, name: &str, ty: Type, value: Value) -> Slot {
        Slot {
            values: vec![value],
            ..Slot::new(label, name, vec![(String::new(), ty)])
        }
    }

    pub fn is_record(&self) -> bool {
        self.is_open || !matches!(&self.shape[..], [(name, _)] if name.is_empty())
    }
}

/// A later slot hides an earlier one of the same name.
pub(super) struct Variables {
    slots: Vec<Slot>,
    environment: Arc<Environment>,
    /// Whether the environment lacks a change of the slots' names or shapes.
    is_stale: bool,
}

/// A slot, and one of its values unless it is a whole record.
type Place = (usize, Option<usize>);

/// The slot of a parameter such as `$1`.
fn index_of(parameter: &str) -> Option<usize> {
    parameter.strip_prefix('$')?.parse::<usize>().ok()?.checked_sub(1)
}

impl Variables {
    pub fn new(environment: Environment) -> Variables {
        Variables {
            slots: Vec::new(),
            environment: Arc::new(environment),
            is_stale: false,
        }
    }

    pub fn count(&self) -> usize {
        self.slots.len()
    }

    pub fn push(&mut self, slot: Slot) {
        self.slots.push(slot);
        self.is_stale = true;
    }

    pub fn truncate(&mut self, count: usize) {
        self.is_stale |= count < self.slots.len();
        self.slots.truncate(count);
    }

    pub fn size(&self) -> usize {
        self.slots.iter().map(|slot| size(&slot.values)).sum()
    }

    pub fn named(&self, name: &str) -> Option<&Slot> {
        self.slots.iter().rfind(|slot| slot.name == name)
    }

    /// Gives a name to a parameter such as `$1`, which must have none.
    pub fn name_parameter(&mut self, parameter: &str, name: &str) -> Result<()> {
        let slot = index_of(parameter).and_then(|index| self.slots.get_mut(index));
        let slot = slot.filter(|slot| slot.name.is_empty() || slot.name == name);
        let slot =
            slot.ok_or_else(|| Error::unsupported("an alias for anything but a nameless parameter"))?;
        name.clone_into(&mut slot.name);
        self.is_stale = true;
        Ok(())
    }

    pub fn value(&self, index: usize) -> Value {
        self.slots[index].values[0].clone()
    }

    pub fn set(&mut self, index: usize, value: Value) {
        self.slots[index].values[0] = value;
    }

    /// What a statement sees whose first columns get the types of `results`.
    pub fn seen(&mut self, results: &[Type]) -> (Arc<Environment>, Vec<Value>) {
        let environment = Arc::make_mut(&mut self.environment);
        results.clone_into(&mut environment.results);
        if std::mem::take(&mut self.is_stale) {
            environment.variables.clear();
            for slot in &self.slots {
                let is_field = slot.is_record();
                let qualifier = if is_field { &slot.name } else { &slot.label };
                let variable = |name: &str, ty| Variable {
                    qualifier: qualifier.clone(),
                    name: name.to_owned(),
                    is_field,
                    ty,
                };
                environment
                    .variables
                    .extend(is_field.then(|| variable("", Base::Bool.ty())));
                let values = slot
                    .shape
                    .iter()
                    .map(|(name, ty)| variable(if is_field { name } else { &slot.name }, *ty));
                environment.variables.extend(values);
            }
        }
        let mut values = Vec::with_capacity(environment.variables.len());
        for slot in &self.slots {
            values.extend(slot.is_record().then_some(if slot.has_row {
                Value::Integer(1)
            } else {
                Value::Null
            }));
            values.extend_from_slice(&slot.values);
        }
        (Arc::clone(&self.environment), values)
    }

    fn place(&self, (name, field): &Target) -> Result<Place> {
        let number = index_of(name);
        let is_meant = |slot: &Slot| match field {
            Some(field) if !slot.is_record() => slot.label == *name && slot.name == *field,
            _ => slot.name == *name,
        };
        let index = number
            .filter(|index| *index < self.count())
            .or_else(|| self.slots.iter().rposition(is_meant));
        let index = index.ok_or_else(|| {
            Error::new(
                state::SYNTAX_ERROR,
                format_args!("\"{name}\" is not a known variable"),
            )
        })?;
        let slot = &self.slots[index];
        let Some(field) = field.as_ref().filter(|_| slot.is_record()) else {
            return Ok((index, (!slot.is_record()).then_some(0)));
        };
        match slot.shape.iter().position(|(own, _)| own == field) {
            None => Err(Error::new(
                state::UNDEFINED_COLUMN,
                format_args!("record \"{name}\" has no field \"{field}\""),
            )),
            position => Ok((index, position)),
        }
    }

    /// The types to which a row for these targets is converted.
    pub fn types(&self, targets: &[Target]) -> Result<Vec<Type>> {
        let mut types = Vec::new();
        for target in targets {
            match self.place(target)? {
                (index, Some(position)) => types.push(self.slots[index].shape[position].1),
                _ if targets.len() > 1 => {
                    return Err(Error::new(
                        state::SYNTAX_ERROR,
                        "record variable cannot be part of multiple-item INTO list",
                    ));
                }
                (index, None) if self.slots[index].is_open => {}
                (index, None) => types.extend(self.slots[index].shape.iter().map(|(_, ty)| *ty)),
            }
        }
        Ok(types)
    }

    /// Gives the targets a row of this shape. Values that it lacks are NULL.
    pub fn assign(&mut self, targets: &[Target], shape: &Shape, row: Vec<Value>) -> Result<()> {
        let mut row = row.into_iter().chain(std::iter::repeat(Value::Null));
        for target in targets {
            let (index, position) = self.place(target)?;
            let slot = &mut self.slots[index];
            slot.has_row = true;
            match position {
                Some(position) => slot.values[position] = row.next().unwrap_or(Value::Null),
                None if slot.is_open && slot.shape != *shape => {
                    slot.shape.clone_from(shape);
                    slot.values = row.by_ref().take(shape.len()).collect();
                    self.is_stale = true;
                }
                None => slot.values = row.by_ref().take(slot.shape.len()).collect(),
            }
            if slot.is_required && slot.values.contains(&Value::Null) {
                let message = format_args!(
                    "null value cannot be assigned to variable \"{}\" declared NOT NULL",
                    slot.name
                );
                return Err(Error::new(state::NULL_VALUE_NOT_ALLOWED, message));
            }
        }
        Ok(())
    }
}

//! The structures of dates, times and durations.

use crate::version::Dialect;
use orion_graph::Value::{self, Integer, String};
use orion_graph::value::{Duration, Form, Moment, Zone};
use orion_graph::{Kind, Result};

const SECOND: i128 = 1_000_000_000;
const DAY: i128 = 86_400 * SECOND;

/// The value of a structure that a client has sent.
pub(super) fn read(tag: u8, fields: &[Value]) -> Result<Value> {
    let nanos = |seconds: i64, nanos: i64| i128::from(seconds) * SECOND + i128::from(nanos);
    let local = |form, nanos, zone: &Zone| {
        Moment::new(
            form,
            Moment::at(Form::LocalDateTime, nanos, &Zone::UTC)?.local(),
            zone,
            None,
        )
    };
    let is_in_day = |nanos: i64| (0..DAY).contains(&nanos.into());
    Ok(Value::from(match (tag, fields) {
        (b'D', &[Integer(days)]) => local(Form::Date, i128::from(days) * DAY, &Zone::UTC)?,
        (b't', &[Integer(nanos)]) if is_in_day(nanos) => local(Form::LocalTime, nanos.into(), &Zone::UTC)?,
        (b'T', &[Integer(nanos), Integer(offset)]) if is_in_day(nanos) => {
            local(Form::Time, nanos.into(), &Zone::fixed(offset)?)?
        }
        (b'd', &[Integer(whole), Integer(part)]) => {
            local(Form::LocalDateTime, nanos(whole, part), &Zone::UTC)?
        }
        (b'F', &[Integer(whole), Integer(part), Integer(offset)]) => {
            local(Form::DateTime, nanos(whole, part), &Zone::fixed(offset)?)?
        }
        (b'f', &[Integer(whole), Integer(part), String(ref name)]) => {
            local(Form::DateTime, nanos(whole, part), &Zone::parse(name)?)?
        }
        (b'I', &[Integer(whole), Integer(part), Integer(offset)]) => {
            Moment::at(Form::DateTime, nanos(whole, part), &Zone::fixed(offset)?)?
        }
        (b'i', &[Integer(whole), Integer(part), String(ref name)]) => {
            Moment::at(Form::DateTime, nanos(whole, part), &Zone::parse(name)?)?
        }
        (b'E', &[Integer(months), Integer(days), Integer(whole), Integer(part)]) => {
            return Duration::new(months.into(), days.into(), nanos(whole, part)).map(Value::from);
        }
        (b'X' | b'Y', _) => return Kind::Unsupported.fail("Orion does not support points"),
        _ => {
            return Kind::Request.fail(format!(
                "a parameter cannot be this structure with the tag {tag:#x}"
            ));
        }
    }))
}

/// The tag and the fields of a moment.
pub(super) fn structure(moment: &Moment, dialect: Dialect) -> (u8, Vec<Value>) {
    let (utc, offset) = (moment.epoch_nanos(), i64::from(moment.offset()));
    let local = utc + i128::from(offset) * SECOND;
    let split = |nanos: i128| {
        vec![
            Integer(nanos.div_euclid(SECOND) as i64),
            Integer(nanos.rem_euclid(SECOND) as i64),
        ]
    };
    match moment.form() {
        Form::Date => (b'D', vec![Integer((local / DAY) as i64)]),
        Form::LocalTime => (b't', vec![Integer(local as i64)]),
        Form::Time => (b'T', vec![Integer(local as i64), Integer(offset)]),
        Form::LocalDateTime => (b'd', split(local)),
        Form::DateTime => {
            let (tag, mut fields) = if dialect == Dialect::Local {
                (b'F', split(local))
            } else {
                (b'I', split(utc))
            };
            let name = moment.zone().name.clone();
            fields.push(name.clone().map_or(Integer(offset), String));
            (
                if name.is_some() {
                    tag.to_ascii_lowercase()
                } else {
                    tag
                },
                fields,
            )
        }
    }
}

//! Compares the labels, quotas, block and protection in a Database's spec with those in force.
//!
//! What the spec does not name stays as it is, unless `status.controls` says that the spec has set it.

use orion_api::admin::{Block, BlockScope, ChangeDatabase, Controls, QuotasChange};
use orion_crds::Database;
use orion_crds::database::BlockScope as SpecScope;

/// The change that brings the controls in line with the spec, and the next value of `status.controls`.
pub(super) fn controls_change(database: &Database, now: &Controls) -> (ChangeDatabase, Vec<String>) {
    let spec = &database.spec;
    let before = database
        .status
        .as_ref()
        .map_or(&[][..], |status| &status.controls);
    let mut fields = Fields {
        before,
        managed: Vec::new(),
    };
    let set_labels = before.iter().filter_map(|field| field.strip_prefix("labels."));
    let mut keys = Vec::from_iter(spec.labels.keys().map(String::as_str).chain(set_labels));
    keys.sort_unstable();
    keys.dedup();
    let label = |key: &str| {
        let (wanted, present) = (spec.labels.get(key).cloned(), now.labels.get(key).cloned());
        Some((
            key.to_owned(),
            fields.change(&format!("labels.{key}"), wanted, present)?,
        ))
    };
    let labels = keys.into_iter().filter_map(label).collect();
    let (wanted, present) = (spec.quotas.unwrap_or_default(), now.quotas);
    let mut quota = |name: &str, wanted: Option<i64>, present| {
        fields.change(&format!("quotas.{name}"), wanted.map(i64::unsigned_abs), present)
    };
    let quotas = QuotasChange {
        rows_read_per_month: quota(
            "rowsReadPerMonth",
            wanted.rows_read_per_month,
            present.rows_read_per_month,
        ),
        rows_written_per_month: quota(
            "rowsWrittenPerMonth",
            wanted.rows_written_per_month,
            present.rows_written_per_month,
        ),
        requests_per_second: quota(
            "requestsPerSecond",
            wanted.requests_per_second,
            present.requests_per_second,
        ),
    };
    let block = spec.block.clone().map(|block| Block {
        keeps_writes: false,
        scope: match block.scope {
            SpecScope::Writes => BlockScope::Writes,
            SpecScope::All => BlockScope::All,
        },
        reason: block.reason,
    });
    let change = ChangeDatabase {
        labels,
        quotas,
        block: fields.change("block", block, now.block.clone()),
        delete_protection: spec
            .delete_protection
            .filter(|wanted| *wanted != now.delete_protection),
        ..ChangeDatabase::default()
    };
    (change, fields.managed)
}

struct Fields<'a> {
    before: &'a [String],
    /// The fields that the spec names, and those that it named and that are yet to be lifted.
    managed: Vec<String>,
}

impl Fields<'_> {
    fn change<T: PartialEq>(
        &mut self,
        field: &str,
        wanted: Option<T>,
        present: Option<T>,
    ) -> Option<Option<T>> {
        let is_managed = wanted.is_some() || (present.is_some() && self.before.iter().any(|it| it == field));
        self.managed.extend(is_managed.then(|| field.to_owned()));
        (is_managed && wanted != present).then_some(wanted)
    }
}

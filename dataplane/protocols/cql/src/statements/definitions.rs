//! Creates, alters and drops tables and indexes.

use crate::error::{ALREADY_EXISTS, error, invalid};
use crate::store::{Layout, identifier};
use crate::syntax::Definition;
use crate::table::{Index, Role, Table, Target, check_name};
use crate::types::Type;
use crate::wire::{schema_change, void};
use orion_api::Value as Cell;
use orion_graph::{Context, Result};

impl Index {
    /// Whether SQLite has an index for it. That needs a column whose equal values are stored alike.
    pub(super) fn is_in_sqlite(&self, table: &Table) -> bool {
        let column = table.columns.iter().find(|column| column.name == self.column);
        let is_canonical = |type_: &Type| {
            type_.parts().is_empty()
                && !matches!(type_, Type::Decimal | Type::Varint | Type::Float | Type::Double)
        };
        column.is_some_and(|column| column.role != Role::Static && is_canonical(&column.type_))
    }

    fn object(&self) -> String {
        identifier(&format!("cql index {}", self.name))
    }
}

fn save(table: &Table, context: &mut Context<'_>) -> Result<()> {
    let args = [
        table.name.clone(),
        serde_json::to_string(table).unwrap_or_default(),
    ]
    .map(Cell::Text);
    context.execute("INSERT INTO cql__tables VALUES (?, ?) ON CONFLICT (name) DO UPDATE SET definition = excluded.definition", &args)
}

/// Returns the body of the result.
pub(super) fn run(
    keyspace: &str,
    name: &str,
    definition: &Definition,
    is_optional: bool,
    context: &mut Context<'_>,
) -> Result<Vec<u8>> {
    let has_index =
        |layout: &&std::sync::Arc<Layout>| layout.table.indexes.iter().any(|index| index.name == name);
    let found = match definition {
        Definition::DropIndex => Layout::all(context)?.iter().find(has_index).cloned(),
        _ => Layout::find(context, name)?,
    };
    let layout = match (definition, found) {
        (Definition::CreateTable(table), None) => {
            return create(table, context).map(|()| schema_change("CREATED", keyspace, Some(name)));
        }
        (Definition::CreateTable(_), Some(_))
        | (Definition::AddColumns(..) | Definition::DropColumns(..), None)
            if is_optional =>
        {
            return Ok(void());
        }
        (Definition::SetOptions(_) | Definition::DropTable | Definition::DropIndex, None) if is_optional => {
            return Ok(void());
        }
        (_, None) => return invalid(format!("the table or index {keyspace}.{name} does not exist")),
        (_, Some(layout)) => layout,
    };
    let (mut table, object, mut statements) = (layout.table.clone(), &layout.name, Vec::new());
    match definition {
        Definition::CreateTable(_) => return Err(error(ALREADY_EXISTS, format!("{keyspace}.{name}"))),
        Definition::Truncate => {
            return context
                .execute(&format!("DELETE FROM {object}"), &[])
                .map(|()| void());
        }
        Definition::DropTable => {
            context.execute(&format!("DROP TABLE IF EXISTS {object}"), &[])?;
            context.execute(
                "DELETE FROM cql__tables WHERE name = ?",
                &[Cell::Text(name.to_owned())],
            )?;
            return Ok(schema_change("DROPPED", keyspace, Some(name)));
        }
        Definition::SetOptions(options) => table = table.with_options(options)?,
        Definition::AddColumns(columns, is_optional) => {
            let new = Vec::from_iter(
                columns
                    .iter()
                    .filter(|column| !is_optional || table.position(&column.name).is_err())
                    .cloned(),
            );
            if new
                .iter()
                .any(|column| (column.type_ == Type::Counter) != table.has_counters())
            {
                return invalid("cannot mix counter and non counter columns in the same table");
            }
            statements.extend(
                new.iter()
                    .map(|column| format!("ALTER TABLE {object} ADD COLUMN {}", identifier(&column.name))),
            );
            table = table.with_columns(new)?;
        }
        Definition::DropColumns(names, is_optional) => {
            for name in names
                .iter()
                .filter(|name| !is_optional || layout.table.position(name).is_ok())
            {
                let column = table.columns.remove(table.position(name)?);
                if column.is_key() || table.indexes.iter().any(|index| index.column == *name) {
                    return invalid(format!(
                        "Cannot drop the column {name}, because the PRIMARY KEY or an index has it"
                    ));
                }
                table.dropped.push(column);
                statements.push(format!("ALTER TABLE {object} DROP COLUMN {}", identifier(name)));
            }
        }
        Definition::CreateIndex(index) => {
            let Some(index) = complete(index, &table, is_optional, context)? else {
                return Ok(void());
            };
            statements.extend(index.is_in_sqlite(&table).then(|| {
                format!(
                    "CREATE INDEX {} ON {object} ({})",
                    index.object(),
                    identifier(&index.column)
                )
            }));
            table.indexes.push(index);
        }
        Definition::DropIndex => {
            statements.extend(
                table
                    .indexes
                    .extract_if(.., |index| index.name == name)
                    .map(|index| format!("DROP INDEX IF EXISTS {}", index.object())),
            );
        }
    }
    statements.iter().try_for_each(|sql| context.execute(sql, &[]))?;
    save(&table, context).map(|()| schema_change("UPDATED", keyspace, Some(&table.name)))
}

/// The columns have no types, so SQLite converts no value.
fn create(table: &Table, context: &mut Context<'_>) -> Result<()> {
    let (object, index) = (
        Layout::new(table.clone()).name,
        identifier(&format!("cql expiry {}", table.name)),
    );
    let columns = String::from_iter(table.columns.iter().map(|column| identifier(&column.name) + ", "));
    let own = "_key BLOB PRIMARY KEY, _written INTEGER, _expires INTEGER, _cells TEXT";
    context.execute(
        &format!("CREATE TABLE {object} ({columns}{own}) WITHOUT ROWID"),
        &[],
    )?;
    context.execute(
        &format!("CREATE INDEX {index} ON {object} (_expires) WHERE _expires IS NOT NULL"),
        &[],
    )?;
    save(table, context)
}

/// Checks a new index, and gives it a name and a target. `None` if it is optional and exists.
fn complete(
    index: &Index,
    table: &Table,
    is_optional: bool,
    context: &mut Context<'_>,
) -> Result<Option<Index>> {
    let position = table.position(&index.column)?;
    let column = &table.columns[position];
    let target = if index.target == Target::Plain && !column.is_frozen {
        Target::Values
    } else {
        index.target
    };
    let fits = match target {
        Target::Plain => !column.type_.is_collection(),
        Target::Full => column.type_.is_collection() && column.is_frozen,
        Target::Values => !column.is_frozen,
        Target::Keys | Target::Entries => !column.is_frozen && matches!(column.type_, Type::Map(_)),
    };
    if !fits
        || table.has_counters()
        || (index.is_attached && column.type_ == Type::Blob)
        || column.type_.contains(&Type::Duration)
        || (position == 0 && table.partition_keys() == 1)
    {
        return invalid(format!(
            "Cannot create this index on the column {} of type {}",
            column.name,
            column.type_name()
        ));
    }
    let all = Layout::all(context)?;
    let is_taken = |name: &String| {
        all.iter()
            .flat_map(|layout| &layout.table.indexes)
            .any(|other| other.name == *name)
    };
    let is_repeated = table.indexes.iter().any(|other| {
        (&other.column, other.target, other.is_attached) == (&index.column, target, index.is_attached)
    });
    if is_repeated || is_taken(&index.name) {
        return if is_optional {
            Ok(None)
        } else {
            invalid("an index with this name, or a duplicate of it, already exists")
        };
    }
    let plain = format!("{}_{}_idx", table.name, column.name).replace(
        |letter: char| !letter.is_ascii_alphanumeric() && letter != '_',
        "",
    );
    let mut names = [index.name.clone(), plain.clone()]
        .into_iter()
        .chain((1..).map(|number| format!("{plain}_{number}")));
    let name = names
        .find(|name| !name.is_empty() && !is_taken(name))
        .unwrap_or_default();
    check_name(&name).map(|()| {
        Some(Index {
            name,
            target,
            ..index.clone()
        })
    })
}

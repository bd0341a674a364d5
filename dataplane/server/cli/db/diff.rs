//! `orion db diff`: compares schemas.

use super::rollouts::some_of;
use crate::cli::output::{Format, Rows};
use crate::cli::selection::Selection;
use anyhow::{Context, bail, ensure};
use orion_api::admin::{DatabaseSearch, SchemaGroup, SchemaId, SearchDatabases};
use orion_api::client::Client;
use orion_api::{DatabaseName, Moment};
use orion_migrate::{Difference, Outline};
use serde::Serialize;
use std::io::Write;
use std::time::Instant;

/// LIMIT: the groups of databases whose differences are read.
const COMPARED_MAX: usize = 50;

/// Options of `orion db diff`.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub(super) struct Options {
    /// A database, or a view of its past such as shop@v12. Without a second one, it is compared with its
    /// parent.
    #[arg(conflicts_with_all = ["all", "group", "prefix", "label"])]
    first: Option<String>,
    /// The database whose schema counts as the new one.
    second: Option<String>,
    /// Compare every database of the server or the fleet.
    #[arg(long)]
    all: bool,
    #[command(flatten)]
    selection: Selection,
    /// Exit with status 1 if the schemas differ.
    #[arg(long)]
    exit_code: bool,
}

#[derive(Serialize)]
struct Comparison {
    from: Side,
    to: Side,
    differences: Vec<Difference>,
}

#[derive(Serialize)]
struct Side {
    database: String,
    #[serde(flatten)]
    schema: SchemaId,
}

/// The databases of one schema, and how it differs from the most frequent one.
#[derive(Serialize)]
struct Variant {
    #[serde(flatten)]
    group: SchemaGroup,
    differences: Vec<Difference>,
}

pub(super) async fn run(
    client: &Client,
    options: &Options,
    format: Format,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    let differ = match (&options.first, &options.second) {
        (Some(first), Some(second)) => compare(client, first, second, format, out).await?,
        (Some(branch), None) => {
            compare(
                client,
                parent(client, branch).await?.as_str(),
                branch,
                format,
                out,
            )
            .await?
        }
        _ if options.all || options.selection.is_narrow() => {
            compare_all(client, &options.selection, format, out).await?
        }
        _ => bail!("expected one or two databases, or --all\nhelp: for example, `orion db diff shop pr-42`"),
    };
    ensure!(!(differ && options.exit_code), "the schemas differ");
    Ok(())
}

async fn parent(client: &Client, branch: &str) -> anyhow::Result<DatabaseName> {
    let help = "help: name both databases, as in `orion db diff shop pr-42`";
    let parent = client
        .get_database(&Moment::split(branch).0.parse()?)
        .await?
        .parent;
    let parent = parent.with_context(|| format!("database \"{branch}\" has no parent\n{help}"))?;
    // Another database may have the parent's name by now.
    let parent = client.database_with_id(parent.id).await?;
    Ok(parent
        .with_context(|| format!("the parent of \"{branch}\" was dropped, or is out of reach\n{help}"))?
        .name)
}

async fn outline(client: &Client, name: &str) -> anyhow::Result<Outline> {
    Moment::split(name).0.parse::<DatabaseName>()?;
    Outline::read(&client.with_database(name))
        .await
        .with_context(|| format!("database \"{name}\""))
}

async fn compare(
    client: &Client,
    from: &str,
    to: &str,
    format: Format,
    out: &mut impl Write,
) -> anyhow::Result<bool> {
    let (old, new) = (outline(client, from).await?, outline(client, to).await?);
    let side = |name: &str, outline: &Outline| Side {
        database: name.to_owned(),
        schema: outline.id(),
    };
    let comparison = Comparison {
        from: side(from, &old),
        to: side(to, &new),
        differences: old.differences(&new),
    };
    if format == Format::Table {
        for (sign, Side { database, schema }) in [("---", &comparison.from), ("+++", &comparison.to)] {
            writeln!(
                out,
                "{sign} {database}{}",
                schema
                    .version
                    .as_ref()
                    .map(|it| format!(" ({it})"))
                    .unwrap_or_default()
            )?;
        }
        print(&comparison.differences, out)?;
    } else {
        format.print(&comparison, |_| Rows::new(&[]), out)?;
    }
    Ok(!comparison.differences.is_empty())
}

fn print(differences: &[Difference], out: &mut impl Write) -> std::io::Result<()> {
    for Difference {
        kind,
        name,
        change,
        removed,
        added,
    } in differences
    {
        writeln!(out, "{} {kind} {name}", change.as_str())?;
        for (sign, texts) in [('-', removed), ('+', added)] {
            texts
                .iter()
                .flat_map(|text| text.lines())
                .try_for_each(|line| writeln!(out, "  {sign} {line}"))?;
        }
    }
    match differences {
        [] => writeln!(out, "The definitions are the same."),
        _ => Ok(()),
    }
}

/// Waits until the servers have read every schema that may have changed before this call.
async fn survey(client: &Client, selection: &Selection) -> anyhow::Result<DatabaseSearch> {
    let began = Instant::now();
    loop {
        let query = SearchDatabases {
            prefix: selection.prefix.clone(),
            labels: selection.labels(),
            group: selection.group.clone(),
            schemas: true,
            max_age_ms: Some(began.elapsed().as_millis() as u64),
            limit: Some(0),
            ..SearchDatabases::default()
        };
        let search = client.search_databases(&query).await?;
        if let Some(group) = search.missing_groups.first() {
            bail!("group \"{group}\" does not answer, so the comparison would be incomplete");
        }
        if search.unread == 0 {
            return Ok(search);
        }
        eprintln!(
            "{} of {} databases",
            search.total.saturating_sub(search.unread),
            search.total
        );
    }
}

async fn compare_all(
    client: &Client,
    selection: &Selection,
    format: Format,
    out: &mut impl Write,
) -> anyhow::Result<bool> {
    let mut groups = survey(client, selection).await?.schemas;
    let unreadable = groups
        .extract_if(.., |group| group.schema.fingerprint == SchemaId::UNREADABLE)
        .next();
    let (mut variants, mut usual) = (Vec::new(), None);
    for (index, group) in groups.into_iter().enumerate() {
        let mut differences = Vec::new();
        // A blocked database refuses a client's reads, so another example is tried.
        for example in group.examples.iter().filter(|_| index < COMPARED_MAX) {
            if let Some(outline) = outline(client, example.as_str())
                .await
                .ok()
                .filter(|it| it.id() == group.schema)
            {
                match &usual {
                    None if index == 0 => usual = Some(outline),
                    None => {}
                    Some(usual) => differences = usual.differences(&outline),
                }
                break;
            }
        }
        variants.push(Variant { group, differences });
    }
    ensure!(
        !variants.is_empty() || unreadable.is_some(),
        "no database meets these conditions\nhelp: `orion db list` lists the databases"
    );
    match format {
        Format::Table => print_variants(&variants, out)?,
        _ => format.print(&variants, |_| Rows::new(&[]), out)?,
    }
    if let Some(group) = unreadable {
        bail!(
            "the schemas of these databases cannot be read: {}",
            some_of(&group.examples, group.databases)
        );
    }
    Ok(variants.len() > 1)
}

fn print_variants(variants: &[Variant], out: &mut impl Write) -> std::io::Result<()> {
    let mut rows = Rows::new(&["SCHEMA", "VERSION", "DATABASES", "SUCH AS"]);
    for Variant { group, .. } in variants {
        let version = group.schema.version.clone().unwrap_or_else(|| "-".to_owned());
        let example = group
            .examples
            .first()
            .map(ToString::to_string)
            .unwrap_or_default();
        rows.add(vec![
            group.schema.fingerprint.clone(),
            version,
            group.databases.to_string(),
            example,
        ]);
    }
    rows.print(out)?;
    let Some((usual, others)) = variants.split_first() else {
        return Ok(());
    };
    for Variant { group, differences } in others {
        let schema = &usual.group.schema.fingerprint;
        writeln!(
            out,
            "\nFrom {schema} to {}, in {}:",
            group.schema.fingerprint,
            some_of(&group.examples, group.databases)
        )?;
        match differences.is_empty() && group.schema.fingerprint != *schema {
            true => writeln!(out, "The difference was not read.")?,
            false => print(differences, out)?,
        }
    }
    Ok(())
}

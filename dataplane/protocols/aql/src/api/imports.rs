//! `/_api/import`, for an array of documents or one document on each line.

use crate::call::{Call, Reply};
use crate::error::{BAD_REQUEST, fail, unsupported};
use crate::json;
use crate::store::{Collection, Overwrite, WriteOptions};
use crate::value::{get, with};
use orion_graph::value::map;
use orion_graph::{Context, Kind, Result, Value};

pub(super) fn answer(call: &Call, context: &mut Context<'_>) -> Result<Reply> {
    let collection = Collection::named(context, call.option("collection").unwrap_or_default())?;
    let lines = || call.body.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii);
    let (documents, empty) = match (call.option("type"), call.body.trim_ascii_start().first()) {
        (Some("list" | "array" | "auto"), Some(b'[')) => (call.json(context)?, 0),
        (Some("documents" | "auto"), _) => {
            let documents = lines()
                .filter(|line| !line.is_empty())
                .map(|line| json::read(line, context))
                .collect::<Result<Value>>()?;
            (
                documents,
                call.body
                    .strip_suffix(b"\n")
                    .unwrap_or(&call.body)
                    .split(|byte| *byte == b'\n')
                    .filter(|line| line.trim_ascii().is_empty())
                    .count(),
            )
        }
        (None | Some(""), _) => return unsupported("an import of arrays of values; send objects"),
        (Some(_), _) => return fail(BAD_REQUEST, "expecting a JSON array in the request"),
    };
    if call.flag("overwrite") {
        collection.truncate(context)?;
    }
    let modes = [
        ("ignore", Overwrite::Ignore),
        ("update", Overwrite::Update),
        ("replace", Overwrite::Replace),
    ];
    let overwrite = modes
        .into_iter()
        .find(|(name, _)| call.option("onDuplicate") == Some(name))
        .map(|(_, mode)| mode)
        .unwrap_or_default();
    let (options, mut counts, mut details) = (
        WriteOptions {
            overwrite,
            ..WriteOptions::default()
        },
        [0; 4],
        Vec::new(),
    );
    for (document, position) in documents.elements().iter().zip(0..) {
        let prefixed = [("_from", "fromPrefix"), ("_to", "toPrefix")]
            .into_iter()
            .filter_map(|(end, option)| {
                let (prefix, id) = (call.option(option)?.trim_end_matches('/'), get(document, end));
                let key = id
                    .as_str()
                    .filter(|id| !id.contains('/') || call.flag("overwriteCollectionPrefix"))?
                    .rsplit('/')
                    .next()?;
                Some((end, format!("{prefix}/{key}").into()))
            });
        let document = if matches!(document, Value::Map(_)) && collection.has_edges {
            with(document, prefixed)
        } else {
            document.clone()
        };
        match collection.insert(context, &document, &options) {
            Ok(written) => {
                counts[usize::from(!written.old.is_null()) + usize::from(written.new.is_null())] += 1
            }
            Err(error) if matches!(error.kind, Kind::Numbered(_)) && !call.flag("complete") => {
                counts[3] += 1;
                details.push(Value::from(format!("at position {position}: {}", error.message)));
            }
            Err(error) => return Err(error),
        }
    }
    let counts = ["created", "updated", "ignored", "errors"]
        .into_iter()
        .zip(counts.map(Value::Integer));
    let rest = [("error", false.into()), ("empty", (empty as i64).into())]
        .into_iter()
        .chain(call.flag("details").then(|| ("details", details.into())));
    Ok(Reply::new(201, &map(counts.chain(rest))))
}

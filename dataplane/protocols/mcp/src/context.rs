//! The resources and the prompts, which give a model the schema before its first call of a tool.

use crate::database::{Database, Error};
use orion_api::Kind;
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use rmcp::ErrorData;
use rmcp::model::{
    GetPromptResult, JsonObject, Prompt, PromptArgument, PromptMessage, Resource, ResourceContents,
    ResourceTemplate, Role,
};
use serde_json::{Value, json};

const SCHEMA: &str = "orion://schema";
const TABLES: &str = "orion://tables/";
const SQL_TYPE: &str = "application/sql";
const JSON_TYPE: &str = "application/json";

/// A prompt's name, its description, its argument if it has one, and its instruction.
const PROMPTS: [(&str, &str, Option<&str>, &str); 3] = [
    (
        "explore",
        "Explain what the database holds.",
        None,
        "Explain what this database holds and how its tables relate. Look at the main tables with summarize_table.",
    ),
    (
        "ask",
        "Answer a question from the data.",
        Some("question"),
        "Answer the question below with the tool query, and show the SQL that you have used.",
    ),
    (
        "tune",
        "Find out why a statement is slow.",
        Some("sql"),
        "Find out with the tool explain why the statement below is slow. Propose a change, but do not make it.",
    ),
];

impl From<Error> for ErrorData {
    fn from(error: Error) -> ErrorData {
        match &error {
            Error::Server(cause) if cause.kind() != Kind::Invalid => {
                ErrorData::internal_error(error.to_string(), None)
            }
            _ => ErrorData::invalid_params(error.to_string(), None),
        }
    }
}

pub(crate) fn table_template() -> ResourceTemplate {
    ResourceTemplate::new(format!("{TABLES}{{table}}"), "table")
        .with_description("The definition of a table or view, statistics of its columns, and its first rows.")
        .with_mime_type(JSON_TYPE)
}

pub(crate) fn prompts() -> Vec<Prompt> {
    let prompt = |(name, description, argument, _): (&str, &str, Option<&str>, &str)| {
        let arguments = argument.map(|name| vec![PromptArgument::new(name).with_required(true)]);
        Prompt::new(name, Some(description), arguments)
    };
    PROMPTS.map(prompt).into()
}

impl Database {
    pub(crate) async fn resources(&self) -> Result<Vec<Resource>, Error> {
        let schema =
            Resource::new(SCHEMA, "schema").with_description("The CREATE statements of the database.");
        let tables = self.list_tables().await?;
        let names = tables["tables"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(|table| table["name"].as_str());
        let table = |name: &str| {
            Resource::new(
                format!("{TABLES}{}", utf8_percent_encode(name, NON_ALPHANUMERIC)),
                name,
            )
            .with_description("A table or view.")
            .with_mime_type(JSON_TYPE)
        };
        Ok([schema.with_mime_type(SQL_TYPE)]
            .into_iter()
            .chain(names.map(table))
            .collect())
    }

    pub(crate) async fn resource(&self, uri: &str) -> Result<ResourceContents, ErrorData> {
        let missing = || {
            ErrorData::resource_not_found(format!("there is no resource {uri:?}"), Some(json!({"uri": uri})))
        };
        if uri == SCHEMA {
            let schema = self.describe(None).await?;
            let statements = schema["statements"]
                .as_array()
                .into_iter()
                .flatten()
                .filter_map(Value::as_str);
            let text = String::from_iter(statements.map(|statement| format!("{statement};\n")));
            return Ok(ResourceContents::text(text, uri).with_mime_type(SQL_TYPE));
        }
        let name = uri
            .strip_prefix(TABLES)
            .and_then(|name| percent_decode_str(name).decode_utf8().ok());
        let name = name.ok_or_else(missing)?;
        let mut definition = match self.describe(Some(name.to_string())).await {
            Err(Error::NoSuchTable(_)) => return Err(missing()),
            definition => definition?,
        };
        let mut table = self.summarize(&name).await?;
        table["statements"] = definition["statements"].take();
        Ok(ResourceContents::text(table.to_string(), uri).with_mime_type(JSON_TYPE))
    }

    pub(crate) async fn prompt(
        &self,
        name: &str,
        arguments: JsonObject,
    ) -> Result<GetPromptResult, ErrorData> {
        let invalid = |message| ErrorData::invalid_params(message, None);
        let found = PROMPTS.into_iter().find(|(known, ..)| *known == name);
        let (.., argument, instruction) =
            found.ok_or_else(|| invalid(format!("there is no prompt {name:?}")))?;
        let mut text = instruction.to_owned();
        if let Some(argument) = argument {
            let value = arguments.get(argument).and_then(Value::as_str);
            text += "\n\n";
            text += value.ok_or_else(|| invalid(format!("the prompt needs the argument {argument:?}")))?;
        }
        let schema = rmcp::model::ContentBlock::resource(self.resource(SCHEMA).await?);
        Ok(GetPromptResult::new(vec![
            PromptMessage::new(Role::User, schema),
            PromptMessage::new_text(Role::User, text),
        ]))
    }
}

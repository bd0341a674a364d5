//! The tools that search vectors and text. They write the SQL that a model would often get wrong.

use crate::database::{Database, Error, grid};
use orion_api::Value;
use orion_sqlite::sql::quoted;
use serde::Deserialize;
use serde_json::Value as Json;

const ROWS_DEFAULT: usize = 10;

#[derive(Deserialize)]
pub(crate) struct VectorSearch {
    table: String,
    column: String,
    vector: Vec<f32>,
    #[serde(rename = "where")]
    filter: Option<String>,
    limit: Option<f64>,
}

#[derive(Deserialize)]
pub(crate) struct TextSearch {
    table: String,
    text: String,
    limit: Option<f64>,
}

impl Database {
    pub(crate) async fn search_vectors(&self, search: VectorSearch) -> Result<Json, Error> {
        let limit = crate::database::limit(search.limit, ROWS_DEFAULT)?;
        let columns = self
            .texts(
                "SELECT name, type FROM pragma_table_info(?, 'main')",
                &search.table,
            )
            .await?;
        let (own, others): (Vec<_>, Vec<_>) = columns
            .iter()
            .partition(|row| row[0].eq_ignore_ascii_case(&search.column));
        let [own] = own[..] else {
            return Err(Error::NoSuchColumn(search.table, search.column));
        };
        // A query must have the type of the column's elements.
        let constructor = match own[1]
            .to_ascii_uppercase()
            .split('(')
            .next()
            .unwrap_or_default()
            .trim()
        {
            "F64_BLOB" | "FLOAT64" => "vector64",
            "F16_BLOB" | "FLOAT16" => "vector16",
            "FB16_BLOB" | "FLOATB16" => "vectorb16",
            "F8_BLOB" | "FLOAT8" => "vector8",
            "F1BIT_BLOB" | "FLOAT1BIT" => "vector1bit",
            _ => "vector32",
        };
        let table = format!("main.{}", quoted(&search.table));
        let column = quoted(&own[0]);
        let filter = search
            .filter
            .as_deref()
            .map_or(String::new(), |filter| format!("({filter}\n) AND"));
        let definitions = "SELECT sql FROM sqlite_schema WHERE type = 'index' AND sql NOT NULL AND tbl_name = ? COLLATE NOCASE";
        let definitions = self.texts(definitions, &search.table).await?.concat();
        let (function, index) = orion_sqlite::sql::vector_search(&definitions, &own[0]);
        let rows = match index {
            Some(index) => {
                let among = match search.filter {
                    Some(_) => format!("(SELECT json_group_array(rowid) FROM {table} WHERE {filter} 1)"),
                    None => "NULL".to_owned(),
                };
                let index = index.replace('\'', "''");
                format!(
                    "rowid IN (SELECT id FROM vector_top_k('{index}', {constructor}(?1), {limit}, NULL, {among}))"
                )
            }
            None => format!("{filter} {column} NOT NULL"),
        };
        let shown = String::from_iter(others.iter().map(|row| format!(", {}", quoted(&row[0]))));
        let sql = format!(
            "SELECT {function}({column}, {constructor}(?1)) AS distance{shown} FROM {table} WHERE {rows} \
             ORDER BY 1 NULLS LAST LIMIT {limit}"
        );
        let vector = Value::Text(Json::from(search.vector).to_string());
        Ok(grid(&self.read(&sql, vec![vector]).await?, limit))
    }

    pub(crate) async fn search_text(&self, search: TextSearch) -> Result<Json, Error> {
        let limit = crate::database::limit(search.limit, ROWS_DEFAULT)?;
        let indexed = "SELECT name FROM sqlite_schema WHERE name = ? COLLATE NOCASE AND sql LIKE 'CREATE VIRTUAL TABLE%USING%fts5%'";
        if self.texts(indexed, &search.table).await?.is_empty() {
            return Err(Error::NoTextIndex(search.table));
        }
        // The words stay text, whatever FTS5's own syntax would make of them.
        let words = Vec::from_iter(search.text.split_whitespace().map(quoted)).join(" OR ");
        let sql = format!(
            "SELECT rowid, rank, * FROM main.{}(?) ORDER BY rank LIMIT {limit}",
            quoted(&search.table)
        );
        let words = Value::Text(if words.is_empty() { quoted("") } else { words });
        Ok(grid(&self.read(&sql, vec![words]).await?, limit))
    }

    /// The rows of a query that has a name as its parameter, and only texts as its values.
    async fn texts(&self, sql: &str, name: &str) -> Result<Vec<Vec<String>>, Error> {
        let text = |value| match value {
            Value::Text(text) => text,
            _ => String::new(),
        };
        let rows = self.read(sql, vec![Value::Text(name.to_owned())]).await?.rows;
        Ok(rows
            .into_iter()
            .map(|row| row.into_iter().map(text).collect())
            .collect())
    }
}

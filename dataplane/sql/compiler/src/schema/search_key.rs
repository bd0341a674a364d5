//! The key of a spatial index or of an approximate vector index, and how pgvector would declare the second.

use super::tokens::{items, tokens};
use super::{Index, Options, Part};
use crate::sql::{quoted, string};
use orion_sql_types::{Base, Type};

const VECTOR_KEY: &str = "libsql_vector_idx";

/// The option that keeps the method and its parameters for the catalog.
const DECLARED: &str = "pgvector=";

/// A metric of the index, with pgvector's operator and the middle of the name of its operator class.
const METRICS: [(&str, &str, &str); 3] = [
    ("cosine", "<=>", "cosine"),
    ("l2", "<->", "l2"),
    ("dot", "<#>", "ip"),
];

pub(crate) struct SearchKey {
    pub column: String,
    /// The options of a vector index, in lower case. A spatial index has none.
    options: Vec<String>,
}

impl SearchKey {
    /// The key for an operator class of pgvector. `None` if no index can serve that class.
    pub fn vector_part(column: &str, ty: Type, declared: &Options) -> Option<Part> {
        let (metric, ..) = METRICS
            .into_iter()
            .find(|(.., middle)| declared.classes.get(&0) == Some(&class(ty, middle)))?;
        let remark = string(&format!("{DECLARED}{} {}", declared.method, declared.remark));
        matches!(ty.scalar(), Some(Base::Vector | Base::Halfvec)).then(|| Part {
            sql: format!(
                "{VECTOR_KEY}({}, 'type=ivf', 'metric={metric}', {remark})",
                quoted(column)
            ),
            ..Part::default()
        })
    }

    pub fn is_spatial(&self) -> bool {
        self.options.is_empty()
    }

    fn option(&self, start: &str) -> Option<&str> {
        self.options
            .iter()
            .rev()
            .find_map(|option| option.strip_prefix(start))
    }

    fn metric(&self) -> (&'static str, &'static str, &'static str) {
        let given = self.option("metric=").unwrap_or_default();
        METRICS
            .into_iter()
            .find(|(metric, ..)| metric.starts_with(given))
            .unwrap_or(METRICS[0])
    }

    /// The distance by which it orders rows.
    pub fn operator(&self) -> &'static str {
        if self.is_spatial() { "<->" } else { self.metric().1 }
    }

    /// What the catalog says of a vector index on a column of this type.
    pub fn vector_options(&self, ty: Type) -> Options {
        let declared = self
            .option(DECLARED)
            .and_then(|declared| declared.split_once(' '));
        let (method, remark) = declared.unwrap_or(("ivfflat", ""));
        Options {
            method: method.to_owned(),
            classes: [(0, class(ty, self.metric().2))].into(),
            remark: remark.to_owned(),
            ..Options::default()
        }
    }
}

fn class(ty: Type, middle: &str) -> String {
    format!("{}_{middle}_ops", ty.catalog_name())
}

impl Index {
    pub fn search_key(&self) -> Option<SearchKey> {
        let [part] = &self.parts[..] else {
            return None;
        };
        let mut call = tokens(&part.sql);
        while let [group] = &call[..]
            && group.is_group()
        {
            call = group.inner();
        }
        let [function, arguments] = &call[..] else {
            return None;
        };
        let arguments = arguments.inner();
        let names = items(&arguments).map(|item| (item.len() == 1).then(|| item[0].name()));
        let mut names = names.collect::<Option<Vec<_>>>()?.into_iter();
        let key = SearchKey {
            column: names.next()?,
            options: names.map(|option| option.to_ascii_lowercase()).collect(),
        };
        let is_approximate = function.is(VECTOR_KEY) && key.option("type=") == Some("ivf");
        (is_approximate || function.is("spatial_idx")).then_some(key)
    }
}

//! The definition of a named [`Graph`].

use super::{Collection, Object, tick};
use crate::error::{
    EDGE_COLLECTION_TWICE, MALFORMED_DEFINITION, NO_GRAPH, OTHER_DEFINITION, WRONG_COLLECTION_TYPE, fail,
};
use orion_graph::{Context, Result};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Graph {
    pub name: String,
    #[serde(rename = "_rev")]
    pub revision: String,
    pub edge_definitions: Vec<EdgeDefinition>,
    /// Its vertex collections that no definition names.
    pub orphan_collections: BTreeSet<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct EdgeDefinition {
    pub collection: String,
    pub from: BTreeSet<String>,
    pub to: BTreeSet<String>,
}

impl Object for Graph {
    const KIND: &str = "graph";

    fn name(&self) -> &str {
        &self.name
    }
}

impl Graph {
    pub fn named(context: &mut Context<'_>, name: &str) -> Result<Graph> {
        Graph::find(context, name)?.map_or_else(|| fail(NO_GRAPH, format!("graph '{name}' not found")), Ok)
    }

    pub fn linked(&self) -> BTreeSet<String> {
        self.edge_definitions
            .iter()
            .flat_map(|definition| definition.from.union(&definition.to))
            .cloned()
            .collect()
    }

    pub fn vertex_collections(&self) -> BTreeSet<String> {
        &self.linked() | &self.orphan_collections
    }

    pub fn definition(&self, collection: &str) -> Option<&EdgeDefinition> {
        self.edge_definitions
            .iter()
            .find(|definition| definition.collection == collection)
    }

    pub fn has(&self, collection: &str) -> bool {
        self.definition(collection).is_some() || self.vertex_collections().contains(collection)
    }

    /// Replaces or removes the definition of an edge collection. Its vertex collections stay in the graph.
    pub fn redefine(&mut self, collection: &str, new: Option<&EdgeDefinition>) {
        self.orphan_collections = self.vertex_collections();
        self.edge_definitions
            .retain(|definition| definition.collection != collection);
        self.edge_definitions.extend(new.cloned());
    }

    /// Fails if another graph defines one of its edge collections in another way.
    pub fn check(&self, context: &mut Context<'_>) -> Result<()> {
        let others = Graph::all(context)?;
        for (index, own) in self.edge_definitions.iter().enumerate() {
            context.tick(index + others.len())?;
            if self.edge_definitions[..index]
                .iter()
                .any(|earlier| earlier.collection == own.collection)
            {
                return fail(
                    EDGE_COLLECTION_TWICE,
                    format!("{} multi use of edge collection in edge def", own.collection),
                );
            }
            if others.iter().any(|other| {
                other.name != self.name
                    && other
                        .definition(&own.collection)
                        .is_some_and(|theirs| theirs != own)
            }) {
                return fail(
                    OTHER_DEFINITION,
                    format!("edge collection {} already used in edge def", own.collection),
                );
            }
        }
        Ok(())
    }

    /// Creates the collections that are missing, and saves the graph.
    pub fn commit(&mut self, context: &mut Context<'_>) -> Result<()> {
        if self
            .edge_definitions
            .iter()
            .any(|definition| definition.from.is_empty() || definition.to.is_empty())
        {
            return fail(MALFORMED_DEFINITION, "malformed edge definition");
        }
        self.edge_definitions
            .sort_by(|a, b| a.collection.cmp(&b.collection));
        (self.orphan_collections, self.revision) = (
            &self.orphan_collections - &self.linked(),
            tick(context).to_string(),
        );
        let edges = self
            .edge_definitions
            .iter()
            .map(|definition| (definition.collection.clone(), true));
        for (name, has_edges) in edges.chain(self.vertex_collections().into_iter().map(|name| (name, false)))
        {
            match Collection::find(context, &name)? {
                Some(found) if has_edges && !found.has_edges => {
                    return fail(WRONG_COLLECTION_TYPE, format!("{name} is no edge collection"));
                }
                Some(_) => {}
                None => drop(
                    Collection {
                        name,
                        has_edges,
                        ..Collection::default()
                    }
                    .create(context)?,
                ),
            }
        }
        self.save(context)
    }
}

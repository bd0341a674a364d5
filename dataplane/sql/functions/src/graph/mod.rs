//! Table functions over any table or view of edges.
//!
//! Each takes the name of the table and those of the columns for the two ends of an edge. `edges` reads the
//! table, and the other modules hold the algorithms.

mod communities;
mod components;
mod edges;
mod paths;
mod rank;

use crate::TableFunction;

pub(crate) static FUNCTIONS: [TableFunction; 5] = [
    TableFunction {
        name: "graph_neighbors",
        columns: &["node", "hops"],
        parameters: &[
            "edge_table",
            "source_column",
            "target_column",
            "start_node",
            "hops_max",
            "edge_direction",
        ],
        required: 5,
        call: paths::neighbors,
    },
    TableFunction {
        name: "graph_shortest_path",
        columns: &["step", "node", "cost"],
        parameters: &[
            "edge_table",
            "source_column",
            "target_column",
            "start_node",
            "end_node",
            "weight_column",
            "edge_direction",
        ],
        required: 5,
        call: paths::shortest,
    },
    TableFunction {
        name: "graph_components",
        columns: &["node", "component"],
        parameters: &["edge_table", "source_column", "target_column", "connection_kind"],
        required: 3,
        call: components::components,
    },
    TableFunction {
        name: "graph_communities",
        columns: &["node", "community"],
        parameters: &[
            "edge_table",
            "source_column",
            "target_column",
            "weight_column",
            "community_resolution",
        ],
        required: 3,
        call: communities::communities,
    },
    TableFunction {
        name: "graph_pagerank",
        columns: &["node", "rank"],
        parameters: &[
            "edge_table",
            "source_column",
            "target_column",
            "weight_column",
            "damping_factor",
        ],
        required: 3,
        call: rank::pagerank,
    },
];

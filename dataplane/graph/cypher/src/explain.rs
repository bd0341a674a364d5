//! Describes a plan for `EXPLAIN`, with the names that Neo4j has for similar operators.

use crate::compile::Compiled;
use orion_graph::store::Table;
use orion_graph::{Direction, Hop, Lookup, Name, Op, Slot, Source};

/// LIMIT: the steps of a description, because each nests within the next.
const STEPS_MAX: usize = 200;

/// One operator of a plan.
#[derive(Debug)]
pub struct Step {
    /// Its kind, such as `NodeIndexSeek`.
    pub operator: &'static str,
    /// What it works on.
    pub details: String,
    /// The operators whose rows it takes.
    pub inputs: Vec<Step>,
}

struct Describer<'a> {
    names: &'a [Name],
    steps: usize,
}

pub(crate) fn explain(compiled: &Compiled) -> Step {
    let input = Describer {
        names: &compiled.names,
        steps: 0,
    }
    .plan(&compiled.plan);
    let details = Vec::from_iter(compiled.columns.iter().map(|(name, _)| &**name)).join(", ");
    Step {
        operator: "ProduceResults",
        details,
        inputs: input.into_iter().collect(),
    }
}

impl Describer<'_> {
    fn name(&self, slot: Slot) -> &str {
        if self.names[slot].starts_with('\0') {
            ""
        } else {
            &self.names[slot]
        }
    }

    fn hop(&self, hop: &Hop, length: &str) -> String {
        let (left, right) = match hop.direction {
            Direction::Out => ("-", "->"),
            Direction::In => ("<-", "-"),
            Direction::Both => ("-", "-"),
        };
        let colon = if hop.types.is_empty() { "" } else { ":" };
        format!(
            "({}){left}[{colon}{}{length}]{right}({})",
            self.name(hop.from),
            hop.types.join("|"),
            self.name(hop.to)
        )
    }

    fn plan(&mut self, plan: &[Op]) -> Option<Step> {
        let mut last = None;
        for op in plan {
            self.steps += 1;
            if self.steps > STEPS_MAX {
                return Some(Step {
                    operator: "More",
                    details: "the rest is not shown".to_owned(),
                    inputs: last.into_iter().collect(),
                });
            }
            let (operator, details) = self.describe(op);
            let inner = match op {
                Op::Union(plans) => &plans[..],
                Op::Optional(plan, _) | Op::Each(plan) => std::slice::from_ref(plan),
                _ => &[],
            };
            last = Some(Step {
                operator,
                details,
                inputs: last
                    .into_iter()
                    .chain(inner.iter().filter_map(|plan| self.plan(plan)))
                    .collect(),
            });
        }
        last
    }

    fn describe(&self, op: &Op) -> (&'static str, String) {
        let operator = match op {
            Op::Find(slot, source) => {
                let name = self.name(*slot);
                return match source {
                    Source::Nodes(None) => ("AllNodesScan", name.to_owned()),
                    Source::Nodes(Some(label)) => ("NodeByLabelScan", format!("{name}:{label}")),
                    Source::Ids(Table::Nodes, _) => ("NodeByIdSeek", name.to_owned()),
                    Source::Ids(..) => ("RelationshipByIdSeek", name.to_owned()),
                    Source::Index(index, lookup) => {
                        let operator = match (index.table, lookup) {
                            (Table::Nodes, Lookup::Equal(_) | Lookup::In(_)) => "NodeIndexSeek",
                            (Table::Nodes, _) => "NodeIndexSeekByRange",
                            _ => "RelationshipIndexSeek",
                        };
                        (
                            operator,
                            format!(
                                "{name}:{}({}) by the index {}",
                                index.labels[0],
                                index.keys.join(", "),
                                index.name
                            ),
                        )
                    }
                };
            }
            Op::Expand(hop, _) => {
                return (
                    if hop.is_to_bound {
                        "Expand(Into)"
                    } else {
                        "Expand(All)"
                    },
                    self.hop(hop, ""),
                );
            }
            Op::Walk(walk) => {
                return (
                    if walk.shortest.is_some() {
                        "ShortestPath"
                    } else {
                        "VarLengthExpand"
                    },
                    self.hop(&walk.hop, "*"),
                );
            }
            Op::Let(slot, _) => return ("Projection", self.name(*slot).to_owned()),
            Op::Unwind(slot, _) => return ("Unwind", self.name(*slot).to_owned()),
            Op::Call(name, ..) => return ("ProcedureCall", name.to_string()),
            Op::Filter(_) => "Filter",
            Op::Union(plans) if plans.len() > 1 => "Union",
            Op::Union(_) => "Apply",
            Op::Optional(..) => "Optional",
            Op::Each(_) => "Foreach",
            Op::Distinct(_) => "Distinct",
            Op::Skip(_) => "Skip",
            Op::Limit(_) => "Limit",
            Op::Sort(_) => "Sort",
            Op::Group(..) => "EagerAggregation",
            Op::Buffer => "Eager",
            Op::Write(_) | Op::Produce(_) => "Update",
        };
        (operator, String::new())
    }
}

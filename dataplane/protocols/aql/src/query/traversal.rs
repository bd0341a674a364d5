//! Traversals and the searches for paths. All take paths from a frontier, whose order makes the difference.

use super::compile::Compiler;
use super::functions::document;
use super::syntax::{Expr as Syntax, Traversal};
use crate::error::{BAD_PARAMETER, SYNTAX, WRONG_COLLECTION_TYPE, fail, unsupported};
use crate::store::{Collection, Graph, split_id};
use crate::value::{entries, get, number, text, truth};
use orion_graph::value::map;
use orion_graph::{Context, Direction, Expr, Flow, Name, Op, Result, Row, Sink, Slot, Value};
use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap};
use std::ops::RangeInclusive;

const OPTIONS: &str = "order bfs uniqueVertices uniqueEdges weightAttribute defaultWeight edgeCollections parallelism maxProjections useCache indexHint";

#[derive(Clone, Copy, PartialEq)]
enum Order {
    Depth,
    Breadth,
    Weight,
}

/// How often a vertex may be visited.
#[derive(Clone, Copy, PartialEq)]
enum Visits {
    Any,
    OncePerPath,
    Once,
    /// On each of the shortest paths to it.
    Shortest,
}

struct Walker {
    /// Each collection, with the ends at which its edges are entered and left.
    edges: Vec<(Collection, [&'static str; 2])>,
    start: Expr,
    search: Option<(&'static str, Expr)>,
    depth: RangeInclusive<usize>,
    order: Order,
    visits: Visits,
    repeats_edges: bool,
    /// The attribute with an edge's weight, and the weight without it.
    weight: (Value, f64),
    /// The slots of the variables.
    slots: Vec<Slot>,
    prune: Option<(Slot, Expr)>,
}

/// The last step of a path. The others are found by their positions among all steps.
struct Step {
    vertex: Name,
    edge: Value,
    previous: Option<usize>,
    depth: usize,
    weight: f64,
}

/// Gets all steps, and the position of a path's last one.
type Visitor<'a> = dyn FnMut(&mut Context<'_>, &[Step], usize) -> Result<Option<bool>> + 'a;

impl Compiler<'_, '_> {
    pub fn traversal(&mut self, syntax: &Traversal) -> Result<Op> {
        let (options, keyword) = (
            self.constant(&syntax.options)?,
            syntax.search.as_ref().map_or("", |(keyword, _)| keyword),
        );
        if let Some(name) = entries(&options)
            .keys()
            .find(|name| !OPTIONS.split(' ').any(|known| known == &***name))
        {
            return unsupported(&format!("the option {name} of a traversal"));
        }
        let names = [("", 3), ("SHORTEST_PATH", 2)]
            .into_iter()
            .find(|(own, _)| *own == keyword)
            .map_or(1, |(_, count)| count);
        if syntax.names.len() > names
            || (syntax.depth.is_some() && !matches!(keyword, "" | "K_PATHS"))
            || (syntax.prune.is_some() && !keyword.is_empty())
        {
            return fail(
                SYNTAX,
                "syntax error, this search cannot have so many variables, a depth, or PRUNE",
            );
        }
        let option = |name| text(&get(&options, name));
        let (order, visits) = match (keyword, &*option("order"), &*option("uniqueVertices")) {
            ("SHORTEST_PATH", ..) => (Order::Weight, Visits::Once),
            ("ALL_SHORTEST_PATHS", ..) => (Order::Breadth, Visits::Shortest),
            ("K_SHORTEST_PATHS", ..) => (Order::Weight, Visits::OncePerPath),
            ("K_PATHS", ..) => (Order::Breadth, Visits::OncePerPath),
            (_, order @ ("" | "dfs" | "bfs" | "weighted"), visits @ ("" | "none" | "path" | "global")) => {
                let is_broad = order == "bfs" || (order.is_empty() && truth(&get(&options, "bfs")));
                let order = if order == "weighted" {
                    Order::Weight
                } else if is_broad {
                    Order::Breadth
                } else {
                    Order::Depth
                };
                (
                    order,
                    [("path", Visits::OncePerPath), ("global", Visits::Once)]
                        .into_iter()
                        .find(|(name, _)| *name == visits)
                        .map_or(Visits::Any, |(_, it)| it),
                )
            }
            _ => {
                return fail(
                    BAD_PARAMETER,
                    "invalid value for the option order or uniqueVertices",
                );
            }
        };
        if (order, visits) == (Order::Depth, Visits::Once) || &*option("uniqueEdges") == "global" {
            return fail(
                BAD_PARAMETER,
                "uniqueVertices: 'global' needs the order bfs or weighted, and uniqueEdges cannot be 'global'",
            );
        }
        let has_weights = !get(&options, "weightAttribute").is_null() || keyword.is_empty();
        let mut walker = Walker {
            edges: self.edge_collections(syntax, &get(&options, "edgeCollections"))?,
            start: self.expr(&syntax.start)?,
            search: syntax
                .search
                .as_ref()
                .map(|(keyword, target)| Ok((*keyword, self.expr(target)?)))
                .transpose()?,
            depth: if matches!(keyword, "" | "K_PATHS") {
                self.depths(syntax.depth.as_ref())?
            } else {
                0..=usize::MAX
            },
            order,
            visits,
            repeats_edges: &*option("uniqueEdges") == "none",
            weight: (
                get(&options, "weightAttribute"),
                get(&options, "defaultWeight")
                    .as_float()
                    .filter(|_| has_weights)
                    .unwrap_or(1.0),
            ),
            slots: syntax
                .names
                .iter()
                .map(|name| self.declare(name))
                .collect::<Result<_>>()?,
            prune: None,
        };
        if let Some((name, condition)) = &syntax.prune {
            let condition = self.expr(condition)?;
            walker.prune = Some((
                if let Some(name) = name {
                    self.declare(name)?
                } else {
                    self.slot()?
                },
                condition,
            ));
        }
        Ok(Op::Produce(Box::new(move |context, row, next| {
            walker.run(context, row, next)
        })))
    }

    fn depths(&mut self, syntax: Option<&Syntax>) -> Result<RangeInclusive<usize>> {
        let ends = match syntax {
            Some(Syntax::Call(operator, ends)) if &**operator == ".." => {
                [self.constant(&ends[0])?, self.constant(&ends[1])?]
            }
            Some(one) => [self.constant(one)?, self.constant(one)?],
            None => return Ok(1..=1),
        };
        match ends {
            [Value::Integer(least @ 0..), Value::Integer(most)] if least <= most => {
                Ok(least as usize..=most as usize)
            }
            _ => fail(SYNTAX, "invalid traversal depth"),
        }
    }

    fn edge_collections(
        &mut self,
        syntax: &Traversal,
        only: &Value,
    ) -> Result<Vec<(Collection, [&'static str; 2])>> {
        let mut named = syntax
            .collections
            .iter()
            .map(|(direction, name)| Ok((self.name_of(name)?, direction.unwrap_or(syntax.direction))))
            .collect::<Result<Vec<_>>>()?;
        if let Some(graph) = &syntax.graph {
            let graph = self
                .name_of(graph)
                .and_then(|name| Graph::named(self.context, &name))?;
            named.extend(
                graph
                    .edge_definitions
                    .iter()
                    .map(|definition| (definition.collection.as_str().into(), syntax.direction)),
            );
        }
        let mut all = Vec::<(Collection, _)>::new();
        for (name, direction) in named.into_iter().filter(|(name, _)| {
            only.elements().is_empty() || only.elements().iter().any(|it| it.as_str() == Some(name))
        }) {
            let collection = self.collection(&name)?;
            if !collection.has_edges || all.iter().any(|(other, _)| other.name == collection.name) {
                return fail(
                    WRONG_COLLECTION_TYPE,
                    format!("{name} is no edge collection, or is named twice"),
                );
            }
            let ends = [
                (Direction::In, ["_from", "_to"]),
                (Direction::Out, ["_to", "_from"]),
            ]
            .into_iter()
            .filter(|(excluded, _)| direction != *excluded);
            all.extend(ends.map(|(_, ends)| (collection.clone(), ends)));
        }
        Ok(all)
    }
}

/// The id of a vertex that a string or a document stands for.
fn vertex_id(expr: &Expr, context: &mut Context<'_>, row: &mut Row) -> Result<Option<Name>> {
    let value = expr.eval(context, row)?;
    let id = Some(text(&if value.as_str().is_some() {
        value
    } else {
        get(&value, "_id")
    }))
    .filter(|id| split_id(id).is_some());
    if id.is_none() {
        super::functions::warn(
            context,
            BAD_PARAMETER,
            "Invalid input for traversal: Only id strings or objects with _id are allowed",
        );
    }
    Ok(id)
}

fn trail(steps: &[Step], last: usize) -> impl Iterator<Item = &Step> {
    std::iter::successors(Some(&steps[last]), |step| {
        step.previous.map(|previous| &steps[previous])
    })
}

impl Walker {
    fn run(&self, context: &mut Context<'_>, row: &mut Row, next: &mut Sink<'_>) -> Result<Flow> {
        let target = self
            .search
            .as_ref()
            .map(|(_, target)| vertex_id(target, context, row))
            .transpose()?;
        let (Some(start), false) = (vertex_id(&self.start, context, row)?, target == Some(None)) else {
            return Ok(Flow::Continue);
        };
        let target = target.flatten();
        // Without this test, the search would try every path that leads nowhere.
        if target.is_some()
            && self.visits == Visits::OncePerPath
            && self.walk(
                start.clone(),
                target.as_ref(),
                Visits::Once,
                context,
                &mut |_, _, _| Ok(None),
            )? == Flow::Continue
        {
            return Ok(Flow::Continue);
        }
        let mut flow = Flow::Continue;
        self.walk(
            start,
            target.as_ref(),
            self.visits,
            context,
            &mut |context, steps, last| {
                let is_pruned;
                (flow, is_pruned) = self.visit(steps, last, context, row, next)?;
                Ok((flow == Flow::Continue).then_some(!is_pruned))
            },
        )?;
        Ok(flow)
    }

    /// Shows each path to `visit`, or each that ends at the target. That says whether to go on from there, or
    /// `None` to stop.
    fn walk(
        &self,
        start: Name,
        target: Option<&Name>,
        visits: Visits,
        context: &mut Context<'_>,
        visit: &mut Visitor<'_>,
    ) -> Result<Flow> {
        let mut steps = vec![Step {
            vertex: start,
            edge: Value::Null,
            previous: None,
            depth: 0,
            weight: 0.0,
        }];
        let (mut frontier, mut depths, mut most) = (
            BinaryHeap::from([(Reverse(0), 0)]),
            HashMap::new(),
            *self.depth.end(),
        );
        while let Some((_, place)) = frontier.pop() {
            let last = i64::unsigned_abs(place) as usize;
            let (vertex, depth, weight) = (steps[last].vertex.clone(), steps[last].depth, steps[last].weight);
            context.tick(1 + depth)?;
            let first = matches!(visits, Visits::Once | Visits::Shortest)
                .then(|| *depths.entry(vertex.clone()).or_insert((depth, last)));
            if depth > most
                || first.is_some_and(|first| {
                    if visits == Visits::Once {
                        first.1 != last
                    } else {
                        first.0 < depth
                    }
                })
            {
                continue;
            }
            let is_shown = target.is_none_or(|target| *target == vertex);
            let Some(goes_on) = (if is_shown {
                visit(context, &steps, last)?
            } else {
                Some(true)
            }) else {
                return Ok(Flow::Stop);
            };
            if is_shown && target.is_some() {
                most = if visits == Visits::OncePerPath {
                    most
                } else {
                    depth
                };
                continue;
            }
            if self.order == Order::Depth {
                steps.truncate(last + 1);
            }
            for (collection, [near, far]) in self.edges.iter().filter(|_| goes_on && depth < most) {
                for edge in collection.edges(context, near, &vertex)? {
                    let (other, id) = (text(&get(&edge, far)), get(&edge, "_id"));
                    let is_repeated = |step: &Step| {
                        (visits != Visits::Any && step.vertex == other)
                            || (!self.repeats_edges && get(&step.edge, "_id").as_str() == id.as_str())
                    };
                    context.tick(depth)?;
                    if trail(&steps, last).any(is_repeated) {
                        continue;
                    }
                    let own = get(&edge, &text(&self.weight.0))
                        .as_float()
                        .unwrap_or(self.weight.1);
                    if own < 0.0 && self.order == Order::Weight {
                        return fail(BAD_PARAMETER, "negative edge weight found");
                    }
                    // The bits of floats that are not negative have the order of their values.
                    let (place, cost) = (
                        steps.len() as i64,
                        if self.order == Order::Weight {
                            (weight + own).to_bits()
                        } else {
                            0
                        },
                    );
                    frontier.push((
                        Reverse(cost),
                        if self.order == Order::Depth { place } else { -place },
                    ));
                    steps.push(Step {
                        vertex: other,
                        edge,
                        previous: Some(last),
                        depth: depth + 1,
                        weight: weight + own,
                    });
                }
            }
        }
        Ok(Flow::Continue)
    }

    fn path(&self, steps: &[Step], last: usize, context: &mut Context<'_>) -> Result<Value> {
        let mut all = Vec::from_iter(trail(steps, last));
        all.reverse();
        let vertices = all
            .iter()
            .map(|step| document(context, &step.vertex))
            .collect::<Result<Value>>()?;
        let weights = match &self.search {
            None => (self.order == Order::Weight)
                .then(|| ("weights", all.iter().map(|step| number(step.weight)).collect())),
            Some((keyword, _)) => {
                (*keyword == "K_SHORTEST_PATHS").then(|| ("weight", number(steps[last].weight)))
            }
        };
        context.admit(map([
            ("vertices", vertices),
            ("edges", all[1..].iter().map(|step| step.edge.clone()).collect()),
        ]
        .into_iter()
        .chain(weights)))
    }

    /// Passes the rows for a path. Also returns whether the traversal is pruned there.
    fn visit(
        &self,
        steps: &[Step],
        last: usize,
        context: &mut Context<'_>,
        row: &mut Row,
        next: &mut Sink<'_>,
    ) -> Result<(Flow, bool)> {
        let is_passed = self.depth.contains(&steps[last].depth);
        let bind = |row: &mut Row, values: &[Value]| {
            self.slots
                .iter()
                .zip(values)
                .for_each(|(slot, value)| row[*slot] = value.clone())
        };
        match self.search {
            Some(("SHORTEST_PATH", _)) => {
                for step in Vec::from_iter(trail(steps, last)).into_iter().rev() {
                    bind(row, &[document(context, &step.vertex)?, step.edge.clone()]);
                    if next(context, row)? == Flow::Stop {
                        return Ok((Flow::Stop, true));
                    }
                }
                return Ok((Flow::Continue, true));
            }
            Some(_) => bind(row, &[self.path(steps, last, context)?]),
            None if !is_passed && self.prune.is_none() => {}
            None => {
                let (vertex, path) = (
                    document(context, &steps[last].vertex)?,
                    (self.slots.len() > 2)
                        .then(|| self.path(steps, last, context))
                        .transpose()?,
                );
                bind(row, &[vertex, steps[last].edge.clone(), path.into()]);
            }
        }
        let mut is_pruned = false;
        if let Some((slot, condition)) = &self.prune {
            row[*slot] = condition.eval(context, row)?;
            is_pruned = truth(&row[*slot]);
        }
        Ok((
            if is_passed {
                next(context, row)?
            } else {
                Flow::Continue
            },
            is_pruned,
        ))
    }
}

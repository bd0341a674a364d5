//! Plans a `MATCH`.
//!
//! The labels and properties of its patterns become conditions like those of `WHERE`. The plan follows the
//! edges of nodes that it has, and otherwise finds the most selective [start](super::starts). Each condition
//! is checked as soon as its variables have values.

use super::expressions::call;
use super::starts::Hint;
use super::{Compiler, invalid};
use crate::Type;
use crate::ast::{EdgePattern, Element, Expr as Syntax, Labels, Pattern};
use crate::parser::unsupported;
use orion_graph::{Direction, Expr, Hop, Name, Op, Plan, Quantifier, Result, Shortest, Slot, Walk};
use std::collections::BTreeSet;

/// One relationship of a pattern.
pub(super) struct Link<'a> {
    pub pattern: &'a EdgePattern,
    pub ends: [Slot; 2],
    pub slot: Slot,
    /// The slot of its variable, if that had a value before this clause.
    pub given: Option<Slot>,
    pub types: Vec<Name>,
    each: Option<(Slot, Expr)>,
    shortest: Option<Shortest>,
}

/// A filter, or the computation of a path, with the slots that it needs.
struct Waiting {
    op: Op,
    needs: Vec<Slot>,
}

/// What is still to be planned.
#[derive(Default)]
pub(super) struct Work<'a> {
    /// The slots that have no value yet.
    pub open: BTreeSet<Slot>,
    pub nodes: Vec<Slot>,
    pub links: Vec<Link<'a>>,
    pub hints: Vec<Hint>,
    waiting: Vec<Waiting>,
    /// The planned links, whose edges the others must avoid.
    used: Vec<(Slot, Vec<Name>)>,
}

impl Work<'_> {
    pub fn has(&self, needs: &[Slot]) -> bool {
        !needs.iter().any(|slot| self.open.contains(slot))
    }

    /// Moves the paths and the filters that have all their values into the plan.
    fn flush(&mut self, plan: &mut Plan) {
        let mut filters = Vec::new();
        for waiting in std::mem::take(&mut self.waiting) {
            match waiting.op {
                _ if !self.has(&waiting.needs) => self.waiting.push(waiting),
                Op::Filter(filter) => filters.push(filter),
                Op::Let(slot, path) => {
                    self.open.remove(&slot);
                    plan.push(Op::Let(slot, path));
                }
                _ => {}
            }
        }
        plan.extend((!filters.is_empty()).then_some(Op::Filter(Expr::And(filters))));
    }
}

/// The conditions of an element on its variable `name`.
fn conditions_of(element: &Element, name: &Name, labels: Option<&Labels>) -> Result<Vec<Syntax>> {
    let variable = || Box::new(Syntax::Variable(name.clone()));
    let mut all = match labels {
        Some(Labels::And(all)) => all
            .iter()
            .map(|one| Syntax::HasLabels(variable(), one.clone()))
            .collect(),
        _ => Vec::from_iter(labels.map(|labels| Syntax::HasLabels(variable(), labels.clone()))),
    };
    match &element.properties {
        Some(Syntax::Map(entries)) => {
            all.extend(entries.iter().map(|(key, value)| {
                Syntax::Operator(
                    "=",
                    vec![Syntax::Property(variable(), key.clone()), value.clone()],
                )
            }));
        }
        Some(_) => {
            return invalid("a parameter cannot be all properties of a pattern here; write {key: $map.key}");
        }
        None => {}
    }
    all.extend(element.filter.clone());
    Ok(all)
}

/// The types that a search can look for, or else the expression that each edge must be tested with.
fn types_of(edge: &EdgePattern) -> Result<(Vec<Name>, Option<&Labels>)> {
    let labels = edge.element.labels.as_ref();
    let names = match labels {
        Some(Labels::Or(all)) => Labels::names(all),
        Some(Labels::And(_)) => {
            return invalid("a relationship has only one type; separate alternatives with |");
        }
        other => other.and_then(|one| Labels::names(std::slice::from_ref(one))),
    };
    Ok(names.map_or((Vec::new(), labels), |names| (names, None)))
}

impl Compiler<'_, '_> {
    pub(super) fn matching(
        &mut self,
        patterns: &[Pattern],
        filter: Option<&Syntax>,
        plan: &mut Plan,
    ) -> Result<()> {
        let (mut work, mut conditions, mut unnamed) = (Work::default(), Vec::new(), Vec::new());
        for pattern in patterns {
            self.declare_pattern(pattern, &mut work, &mut conditions, &mut unnamed)?;
        }
        for index in 0..work.links.len() {
            self.restrict_walk(index, &mut work)?;
        }
        for condition in conditions.iter().chain(filter).flat_map(Syntax::conjuncts) {
            let (filter, mut needs) = self.reading(|compiler| compiler.condition(condition))?;
            if condition
                .contains(&|part| matches!(part, Syntax::Function { name, .. } if name.starts_with("rand")))
            {
                needs.extend(&work.open);
            }
            work.waiting.push(Waiting {
                op: Op::Filter(filter),
                needs,
            });
            self.find_hints(condition, &mut work)?;
        }
        loop {
            self.context.tick(work.links.len() + work.waiting.len())?;
            work.flush(plan);
            let known_ends =
                |link: &Link<'_>| link.ends.iter().filter(|end| !work.open.contains(end)).count();
            let ordinary = work
                .links
                .iter()
                .enumerate()
                .filter(|(_, link)| link.shortest.is_none() && known_ends(link) > 0);
            let best = ordinary.min_by_key(|(_, link)| (link.pattern.length.is_some(), 2 - known_ends(link)));
            match best.map(|(index, _)| index) {
                Some(index) => follow(work.links.remove(index), &mut work, plan),
                None if self.start(&mut work, plan)? => {}
                None if work.links.is_empty() => break,
                None => follow(work.links.remove(0), &mut work, plan),
            }
        }
        unnamed.iter().for_each(|name| _ = self.scope.remove(name));
        Ok(())
    }

    /// Also returns the slots that the compiled part reads.
    pub(super) fn reading<T>(
        &mut self,
        compile: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<(T, Vec<Slot>)> {
        let before = self.reads.len();
        Ok((compile(self)?, self.reads[before..].to_vec()))
    }

    /// The name and the slot of an element. One without a name gets one that no user can write.
    fn bind(
        &mut self,
        element: &Element,
        type_: Type,
        work: &mut Work<'_>,
        unnamed: &mut Vec<Name>,
    ) -> Result<(Name, Slot)> {
        let name = element
            .name
            .clone()
            .unwrap_or_else(|| format!("\0 {}", self.names.len()).into());
        unnamed.extend(element.name.is_none().then(|| name.clone()));
        if self.scope.contains_key(&name) {
            self.expect(&Syntax::Variable(name.clone()), type_)?;
            return Ok((name.clone(), self.variable(&name)?.slot));
        }
        let slot = self.declare(&name, type_)?;
        work.open.insert(slot);
        Ok((name, slot))
    }

    fn declare_pattern<'p>(
        &mut self,
        pattern: &'p Pattern,
        work: &mut Work<'p>,
        conditions: &mut Vec<Syntax>,
        unnamed: &mut Vec<Name>,
    ) -> Result<()> {
        let is_searchable = matches!(&pattern.edges[..], [only] if only.length.as_ref().is_none_or(|length| *length.start() <= 1));
        if pattern.shortest.is_some() && !is_searchable {
            return invalid("a shortest path has exactly one relationship, whose least length is 0 or 1");
        }
        let mut nodes = Vec::new();
        for node in &pattern.nodes {
            let (name, slot) = self.bind(node, Type::NODE, work, unnamed)?;
            if !work.open.contains(&slot) {
                work.waiting.push(Waiting {
                    op: Op::Filter(call("#node", vec![Expr::Slot(slot)])?),
                    needs: Vec::new(),
                });
            }
            conditions.extend(conditions_of(node, &name, node.labels.as_ref())?);
            nodes.push(slot);
        }
        let first_link = work.links.len();
        for (edge, ends) in pattern.edges.iter().zip(nodes.windows(2)) {
            let is_walk = edge.length.is_some() || pattern.shortest.is_some();
            let is_new = edge
                .element
                .name
                .as_ref()
                .is_none_or(|name| !self.scope.contains_key(name));
            let (name, named) = self.bind(
                &edge.element,
                if is_walk { Type::EDGE.list() } else { Type::EDGE },
                work,
                unnamed,
            )?;
            if work
                .links
                .iter()
                .any(|link| link.given.unwrap_or(link.slot) == named)
            {
                return invalid(format!(
                    "the variable `{name}` cannot stand for two relationships of one pattern"
                ));
            }
            if edge.length.is_none() && is_walk && edge.element.name.is_some() {
                return unsupported("a variable for the one relationship of a shortest path");
            }
            let slot = if is_new {
                named
            } else {
                self.slot("", Type::ANY)?.slot
            };
            if !is_new {
                work.open.insert(slot);
                work.waiting.push(Waiting {
                    op: Op::Filter(call("=", vec![Expr::Slot(slot), Expr::Slot(named)])?),
                    needs: vec![slot],
                });
            }
            let (types, test) = types_of(edge)?;
            conditions.extend(
                conditions_of(&edge.element, &name, test)?
                    .into_iter()
                    .filter(|_| !is_walk),
            );
            let given = (!is_new).then_some(named);
            work.links.push(Link {
                pattern: edge,
                ends: [ends[0], ends[1]],
                slot,
                given,
                types,
                each: None,
                shortest: pattern.shortest,
            });
        }
        if let Some(name) = &pattern.name {
            let (slot, steps) = (
                self.declare(name, Type::PATH)?,
                Vec::from_iter(work.links[first_link..].iter().map(|link| link.slot)),
            );
            work.open.insert(slot);
            work.waiting.push(Waiting {
                needs: [&nodes[..], &steps].concat(),
                op: Op::Let(slot, Expr::Path(nodes[0], steps)),
            });
        }
        work.nodes.extend(nodes);
        Ok(())
    }

    /// Tests each edge of a walk on the way, or afterwards if the test needs other parts of the pattern.
    fn restrict_walk(&mut self, index: usize, work: &mut Work<'_>) -> Result<()> {
        let Link {
            pattern,
            slot: edges,
            shortest,
            ..
        } = work.links[index];
        let name = pattern.element.name.clone().unwrap_or_else(|| "\0".into());
        let conditions = conditions_of(&pattern.element, &name, types_of(pattern)?.1)?;
        if conditions.is_empty() || (pattern.length.is_none() && shortest.is_none()) {
            return Ok(());
        }
        let compile = |compiler: &mut Self| {
            compiler.with_local(&name, Type::EDGE, |compiler| {
                compiler.condition(&Syntax::And(conditions))
            })
        };
        let ((slot, test), mut needs) = self.reading(compile)?;
        if work.has(&needs) {
            work.links[index].each = Some((slot, test));
        } else {
            needs.push(edges);
            work.waiting.push(Waiting {
                op: Op::Filter(Expr::Quantified(
                    Quantifier::All,
                    slot,
                    Box::new([Expr::Slot(edges), test]),
                )),
                needs,
            });
        }
        Ok(())
    }
}

/// Plans a link of which at least one end is known.
fn follow(link: Link<'_>, work: &mut Work<'_>, plan: &mut Plan) {
    let Link {
        pattern,
        ends: [left, right],
        slot,
        types,
        each,
        shortest,
        ..
    } = link;
    let is_reversed = work.open.contains(&left);
    let (from, to, direction): (_, _, Direction) = match is_reversed {
        true => (right, left, pattern.direction.reversed()),
        false => (left, right, pattern.direction),
    };
    let may_share = |others: &[Name]| {
        types.is_empty() || others.is_empty() || others.iter().any(|other| types.contains(other))
    };
    let avoids = work
        .used
        .iter()
        .filter(|(_, others)| may_share(others))
        .map(|(slot, _)| *slot)
        .collect();
    work.used.push((slot, types.clone()));
    let hop = Hop {
        from,
        to,
        is_to_bound: !work.open.remove(&to),
        direction,
        types,
        avoids,
    };
    work.open.remove(&slot);
    if pattern.length.is_none() && shortest.is_none() {
        return plan.push(Op::Expand(hop, slot));
    }
    // The conditions on a shortest path select among all paths, and not among the shortest ones.
    let shortest = shortest.map(|wanted| {
        let mut test = Plan::new();
        work.flush(&mut test);
        (wanted, test)
    });
    let length = pattern.length.clone().unwrap_or(1..=1);
    plan.push(Op::Walk(Box::new(Walk {
        hop,
        length,
        each,
        edges: slot,
        is_reversed,
        shortest,
    })));
}

//! The clauses that change the graph.

use super::expressions::call;
use super::{Compiler, Scope, invalid};
use crate::Type;
use crate::ast::{Clause, Element, Expr as Syntax, Labels, Pattern, Update};
use orion_graph::{Change, Direction, Expr, Name, Op, Plan, Result, Slot};

impl Compiler<'_, '_> {
    pub(super) fn update(&mut self, clause: &Clause, plan: &mut Plan) -> Result<()> {
        self.writes += 1;
        match clause {
            Clause::Create(patterns) => patterns
                .iter()
                .try_for_each(|pattern| self.create(pattern, None, plan))?,
            Clause::Merge {
                pattern,
                on_create,
                on_match,
            } => self.merge(pattern, on_create, on_match, plan)?,
            Clause::Update(updates) => plan.push(self.updates(updates)?),
            Clause::Delete { targets, detaches } => {
                let change = if *detaches {
                    Change::DetachDelete
                } else {
                    Change::Delete
                };
                let changes = targets
                    .iter()
                    .map(|target| Ok(change(self.expect(target, Type::ENTITY.or(Type::PATH))?.0)));
                plan.push(Op::Write(changes.collect::<Result<_>>()?));
            }
            Clause::Foreach(name, list, body) => {
                let ((list, type_), mut inner) = (self.expect(list, Type::LIST)?, Plan::new());
                let compile = |compiler: &mut Self| {
                    // Each element passes all clauses before the next one begins.
                    body.iter().try_for_each(|clause| {
                        compiler
                            .update(clause, &mut inner)
                            .map(|()| inner.push(Op::Buffer))
                    })
                };
                let (slot, ()) = self.within(self.scope.clone(), |compiler| {
                    compiler.with_local(name, type_.element(), compile)
                })?;
                plan.push(Op::Each(vec![Op::Unwind(slot, list), Op::Each(inner)]));
            }
            _ => return invalid("FOREACH can have only clauses that change the graph"),
        }
        Ok(())
    }

    fn updates(&mut self, all: &[Update]) -> Result<Op> {
        let mut changes = Vec::new();
        for update in all {
            let mut expect = |syntax: &Syntax, type_| self.expect(syntax, type_).map(|(expr, _)| expr);
            changes.push(match update {
                Update::Property(entity, key, value) => Change::SetProperty([
                    expect(entity, Type::ENTITY)?,
                    expect(key, Type::STRING)?,
                    expect(value, Type::ANY)?,
                ]),
                Update::Add(entity, map) => {
                    Change::AddProperties(expect(entity, Type::ENTITY)?, expect(map, Type::KEYED)?)
                }
                Update::Replace(entity, map) => {
                    Change::ReplaceProperties(expect(entity, Type::ENTITY)?, expect(map, Type::KEYED)?)
                }
                Update::AddLabels(node, labels) => {
                    Change::AddLabels(expect(node, Type::NODE)?, expect(labels, Type::LIST)?)
                }
                Update::RemoveLabels(node, labels) => {
                    Change::RemoveLabels(expect(node, Type::NODE)?, expect(labels, Type::LIST)?)
                }
            });
        }
        Ok(Op::Write(changes))
    }

    /// For each row: an optional match, and then the creation if that has found nothing.
    fn merge(
        &mut self,
        pattern: &Pattern,
        on_create: &[Update],
        on_match: &[Update],
        plan: &mut Plan,
    ) -> Result<()> {
        let (before, first, mut search) = (self.scope.clone(), self.names.len(), Plan::new());
        self.matching(std::slice::from_ref(pattern), None, &mut search)?;
        let is_found = self
            .keep("", (Expr::Constant(true.into()), Type::BOOLEAN), &mut search)?
            .slot;
        let search = Op::Optional(search, first..self.names.len());
        let (matched, mut creation) = (
            self.scope.clone(),
            vec![Op::Filter(call("IS NULL", vec![Expr::Slot(is_found)])?)],
        );
        self.within(before, |compiler| {
            compiler.create(pattern, Some(&matched), &mut creation)
        })?;
        creation.push(self.updates(on_create)?);
        let change = vec![Op::Filter(Expr::Slot(is_found)), self.updates(on_match)?];
        plan.push(Op::Union(vec![vec![
            search,
            Op::Buffer,
            Op::Each(creation),
            Op::Each(change),
        ]]));
        Ok(())
    }

    /// In a `MERGE`, the new entities get the slots that their variables have in `merged`.
    fn create(&mut self, pattern: &Pattern, merged: Option<&Scope>, plan: &mut Plan) -> Result<()> {
        let (mut changes, mut nodes, mut edges) = (Vec::new(), Vec::new(), Vec::new());
        if pattern.shortest.is_some() {
            return invalid("a shortest path cannot be created");
        }
        for node in &pattern.nodes {
            let is_plain = node.labels.is_none() && node.properties.is_none() && !pattern.edges.is_empty();
            nodes.push(
                match node
                    .name
                    .as_ref()
                    .filter(|name| is_plain && self.scope.contains_key(*name))
                {
                    Some(name) => {
                        self.expect(&Syntax::Variable(name.clone()), Type::NODE)
                            .and(self.variable(name))?
                            .slot
                    }
                    None => {
                        let labels = match &node.labels {
                            Some(Labels::And(all)) => Labels::names(all),
                            other => Labels::names(other.as_slice()),
                        };
                        let Some(labels) = labels else {
                            return invalid("a new node can have only plain labels");
                        };
                        let properties = self.new_properties(node, merged)?;
                        let slot = self.new_slot(node.name.as_ref(), Type::NODE, merged)?;
                        changes.push(Change::CreateNode(slot, labels, properties));
                        slot
                    }
                },
            );
        }
        for (edge, ends) in pattern.edges.iter().zip(nodes.windows(2)) {
            let (Some(Labels::One(label)), None) = (&edge.element.labels, &edge.length) else {
                return invalid(
                    "a new relationship needs exactly one type, and cannot have a variable length",
                );
            };
            let ends = match edge.direction {
                Direction::In => [ends[1], ends[0]],
                Direction::Both if merged.is_none() => {
                    return invalid("a new relationship needs a direction");
                }
                _ => [ends[0], ends[1]],
            };
            let properties = self.new_properties(&edge.element, merged)?;
            let slot = self.new_slot(edge.element.name.as_ref(), Type::EDGE, merged)?;
            changes.push(Change::CreateEdge(slot, ends, label.clone(), properties));
            edges.push(slot);
        }
        match plan.last_mut() {
            Some(Op::Write(earlier)) => earlier.append(&mut changes),
            _ => plan.push(Op::Write(changes)),
        }
        if let Some(name) = &pattern.name {
            plan.push(Op::Let(
                self.new_slot(Some(name), Type::PATH, merged)?,
                Expr::Path(nodes[0], edges),
            ));
        }
        Ok(())
    }

    fn new_slot(&mut self, name: Option<&Name>, type_: Type, merged: Option<&Scope>) -> Result<Slot> {
        match name.map(|name| (name, merged.and_then(|scope| scope.get(name)))) {
            Some((name, Some(variable))) => self.introduce(name, *variable).map(|()| variable.slot),
            Some((name, None)) => self.declare(name, type_),
            None => Ok(self.slot("", type_)?.slot),
        }
    }

    fn new_properties(&mut self, element: &Element, merged: Option<&Scope>) -> Result<Expr> {
        match (&element.properties, &element.filter) {
            (_, Some(_)) => invalid("a pattern that is created cannot have WHERE"),
            (None, _) => Ok(Expr::Map(Vec::new())),
            (Some(map), _) if merged.is_some() => call("#merged", vec![self.expr(map)?.0]),
            (Some(map), _) => Ok(self.expr(map)?.0),
        }
    }
}

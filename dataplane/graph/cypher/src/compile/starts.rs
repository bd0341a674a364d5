//! Chooses where the search for a pattern starts. The choice follows fixed ranks, and uses no statistics.

use super::Compiler;
use super::expressions::call;
use super::matching::Work;
use crate::Type;
use crate::ast::{Expr as Syntax, Labels};
use orion_graph::store::{Index, IndexKind, Table};
use orion_graph::{Expr, Lookup, Name, Op, Plan, Result, Slot, Source};

/// A condition that can narrow the search for the entity in a slot.
pub(super) struct Hint {
    slot: Slot,
    test: Test,
    /// The other operand, and the slots that it reads.
    operand: Syntax,
    needs: Vec<Slot>,
}

#[derive(PartialEq)]
enum Test {
    Label(Name),
    /// A property with `=`, `IN`, `<`, `>` or `STARTS WITH`.
    Property(Name, &'static str),
    /// The function `id` or `elementid` with `=` or `IN`.
    Id(String, &'static str),
}

/// A way to find the entities of a slot. The most selective comes first.
enum Way<'a> {
    /// The ends of a relationship that is known.
    Ends(Slot),
    Ids(&'a Hint),
    Index(Index, Vec<&'a Hint>),
    Scan(Option<Name>),
}

impl Compiler<'_, '_> {
    pub(super) fn find_hints(&mut self, condition: &Syntax, work: &mut Work<'_>) -> Result<()> {
        let slot_of = |compiler: &Self, syntax: &Syntax| match syntax {
            Syntax::Variable(name) => compiler.scope.get(name).map(|variable| variable.slot),
            _ => None,
        };
        let sides = match condition {
            Syntax::HasLabels(subject, Labels::One(label)) => {
                let hint = |slot| Hint {
                    slot,
                    test: Test::Label(label.clone()),
                    operand: Syntax::Null,
                    needs: Vec::new(),
                };
                work.hints.extend(slot_of(self, subject).map(hint));
                return Ok(());
            }
            Syntax::Operator(operator, args) if let [left, right] = &args[..] => match *operator {
                "=" => vec![(left, "=", right), (right, "=", left)],
                "<" | "<=" => vec![(left, "<", right), (right, ">", left)],
                ">" | ">=" => vec![(left, ">", right), (right, "<", left)],
                "IN" | "STARTS WITH" => vec![(left, *operator, right)],
                _ => Vec::new(),
            },
            _ => Vec::new(),
        };
        for (subject, operator, operand) in sides {
            let (entity, test) = match subject {
                Syntax::Property(entity, key) => (&**entity, Test::Property(key.clone(), operator)),
                Syntax::Function { name, args, .. }
                    if matches!((name.as_str(), operator), ("id" | "elementid", "=" | "IN")) =>
                {
                    (&args[0], Test::Id(name.clone(), operator))
                }
                _ => continue,
            };
            // The operand is compiled and computed once more, which must be cheap and give the same value.
            let is_unfit = |part: &Syntax| match part {
                Syntax::Function { name, .. } => name.starts_with("rand"),
                _ => matches!(part, Syntax::Subquery(..) | Syntax::Pattern(_)),
            };
            if let Some(slot) =
                slot_of(self, entity).filter(|slot| work.open.contains(slot) && !operand.contains(&is_unfit))
            {
                let (_, needs) = self.reading(|compiler| compiler.expr(operand))?;
                work.hints.push(Hint {
                    slot,
                    test,
                    operand: operand.clone(),
                    needs,
                });
            }
        }
        Ok(())
    }

    /// Plans the search for one more node. Returns false if all nodes are known.
    pub(super) fn start(&mut self, work: &mut Work<'_>, plan: &mut Plan) -> Result<bool> {
        if self.indexes.is_none()
            && work
                .hints
                .iter()
                .any(|hint| matches!(hint.test, Test::Property(..)))
            && !work.has(&work.nodes)
        {
            self.indexes = Some(self.context.indexes()?);
        }
        self.context
            .tick((work.nodes.len() + work.links.len()) * work.hints.len() / 16)?;
        let indexes = self.indexes.as_deref().unwrap_or_default();
        let nodes = work.nodes.iter().filter(|node| work.open.contains(node));
        let nodes = nodes.map(|&node| {
            (
                node,
                Table::Nodes,
                best_way(node, Table::Nodes, &[], work, indexes),
            )
        });
        let links = work
            .links
            .iter()
            .filter(|link| link.pattern.length.is_none() && work.open.contains(&link.ends[0]));
        let links = links.map(|link| {
            let way = link.given.map_or_else(
                || best_way(link.slot, Table::Relationships, &link.types, work, indexes),
                |given| (0, Way::Ends(given)),
            );
            (link.ends[0], Table::Relationships, way)
        });
        let links = links.filter(|(.., (_, way))| !matches!(way, Way::Scan(_)));
        let Some((node, table, (_, way))) = nodes.chain(links).min_by_key(|(.., (rank, _))| *rank) else {
            return Ok(false);
        };
        let source = match way {
            Way::Ends(edge) => {
                plan.push(Op::Unwind(node, call("#ends", vec![Expr::Slot(edge)])?));
                return Ok(work.open.remove(&node));
            }
            Way::Scan(label) => Source::Nodes(label),
            Way::Ids(hint) => {
                let (operand, _) = self.expr(&hint.operand)?;
                let list = if matches!(hint.test, Test::Id(_, "=")) {
                    Expr::List(vec![operand])
                } else {
                    operand
                };
                Source::Ids(table, call("#ids", vec![list])?)
            }
            Way::Index(index, hints) => Source::Index(index, self.lookup(&hints)?),
        };
        if table == Table::Nodes {
            plan.push(Op::Find(node, source));
        } else {
            // Two edges can share a node, and the search from that node finds both.
            let edge = self.slot("", Type::EDGE)?.slot;
            let ends = vec![
                Op::Find(edge, source),
                Op::Unwind(node, call("#ends", vec![Expr::Slot(edge)])?),
                Op::Distinct(vec![node]),
            ];
            plan.push(Op::Union(vec![ends]));
        }
        Ok(work.open.remove(&node))
    }

    fn lookup(&mut self, hints: &[&Hint]) -> Result<Lookup> {
        let (mut equal, mut least, mut most) = (Vec::new(), None, None);
        for hint in hints {
            let (operand, _) = self.expr(&hint.operand)?;
            match hint.test {
                Test::Property(_, "IN") => return Ok(Lookup::In(operand)),
                Test::Property(_, "STARTS WITH") => return Ok(Lookup::Prefix(operand)),
                Test::Property(_, ">") => least = Some(operand),
                Test::Property(_, "<") => most = Some(operand),
                _ => equal.push(operand),
            }
        }
        Ok(if equal.is_empty() {
            Lookup::Between(least, most)
        } else {
            Lookup::Equal(equal)
        })
    }
}

/// The way with the lowest rank. `types` are those that a relationship may have.
fn best_way<'a>(
    slot: Slot,
    table: Table,
    types: &[Name],
    work: &'a Work<'_>,
    indexes: &[Index],
) -> (usize, Way<'a>) {
    let hints = Vec::from_iter(
        work.hints
            .iter()
            .filter(|hint| hint.slot == slot && work.has(&hint.needs)),
    );
    if let Some(hint) = hints.iter().find(|hint| matches!(hint.test, Test::Id(..))) {
        return (1, Way::Ids(hint));
    }
    let find = |test: Test| hints.iter().copied().find(|hint| hint.test == test);
    let applies = |index: &&Index| {
        index.is_ordered()
            && index.table == table
            && (types == index.labels || find(Test::Label(index.labels[0].clone())).is_some())
    };
    let seeks = indexes.iter().filter(applies).filter_map(|index| {
        let first = |operator| find(Test::Property(index.keys[0].clone(), operator));
        let equal = Vec::from_iter(
            index
                .keys
                .iter()
                .map_while(|key| find(Test::Property(key.clone(), "="))),
        );
        let (rank, hints) = match equal.len() {
            0 => match first("IN").or(first("STARTS WITH")) {
                Some(hint) => (20, vec![hint]),
                None => (21, first(">").into_iter().chain(first("<")).collect()),
            },
            all if all == index.keys.len() && index.kind == IndexKind::Unique => (2, equal),
            some => (10usize.saturating_sub(some).max(3), equal),
        };
        (!hints.is_empty()).then(|| (rank, Way::Index(index.clone(), hints)))
    });
    seeks.min_by_key(|(rank, _)| *rank).unwrap_or_else(|| {
        let label = hints.iter().find_map(|hint| {
            if let Test::Label(label) = &hint.test {
                Some(label.clone())
            } else {
                None
            }
        });
        let is_narrowed = hints.iter().any(|hint| matches!(hint.test, Test::Property(..)));
        (
            30 + 2 * usize::from(label.is_none()) + usize::from(!is_narrowed),
            Way::Scan(label),
        )
    })
}

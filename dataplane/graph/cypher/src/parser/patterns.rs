//! Patterns of nodes and relationships, and expressions over labels.

use super::{Parser, Token, unsupported};
use crate::ast::{EdgePattern, Element, Labels, Pattern};
use orion_graph::{Direction, Result, Shortest};

impl Parser<'_> {
    pub(super) fn pattern(&mut self) -> Result<Pattern> {
        let name = (self.is_name(0) && self.is_at(1, "="))
            .then(|| self.name())
            .transpose()?;
        self.next += usize::from(name.is_some());
        self.refuse(&["SHORTEST", "ANY", "ALL"])?;
        let shortest = match self.eat_any(&["shortestPath (", "allShortestPaths ("]) {
            None => None,
            Some("shortestPath (") => Some(Shortest::One),
            Some(_) => Some(Shortest::All),
        };
        let mut pattern = Pattern {
            name,
            shortest,
            nodes: vec![self.node()?],
            edges: Vec::new(),
        };
        while self.is_at_edge(0) {
            pattern.edges.push(self.edge()?);
            pattern.nodes.push(self.node()?);
        }
        if self.is_at(0, "(") {
            return unsupported("quantified path patterns; use a relationship of variable length");
        }
        if shortest.is_some() {
            self.expect(")")?;
        }
        Ok(pattern)
    }

    /// Whether a relationship and the next node begin there. `(a)--1` is arithmetic.
    fn is_at_edge(&self, mut ahead: usize) -> bool {
        ahead += usize::from(self.is_at(ahead, "<"));
        if !self.is_at(ahead, "-") {
            return false;
        }
        let dash = if self.is_at(ahead + 1, "[") {
            self.after_bracket(ahead + 1)
        } else {
            Some(ahead + 1)
        };
        dash.is_some_and(|dash| {
            ["- (", "- >", "- {", "- +", "- *"]
                .iter()
                .any(|end| self.is_at(dash, end))
        })
    }

    /// Whether a pattern with a relationship begins there, and not an expression in parentheses.
    pub(super) fn is_at_pattern(&self, ahead: usize) -> bool {
        let inner = ahead + 1 + usize::from(self.is_name(ahead + 1));
        self.is_at(ahead, "(")
            && [")", ":", "{", "WHERE"]
                .iter()
                .any(|next| self.is_at(inner, next))
            && self
                .after_bracket(ahead)
                .is_some_and(|after| self.is_at_edge(after))
    }

    fn node(&mut self) -> Result<Element> {
        self.expect("(")?;
        if self.is_at(0, "(") {
            return unsupported("quantified path patterns; use a relationship of variable length");
        }
        let element = self.head()?;
        self.tail(element, ")")
    }

    fn head(&mut self) -> Result<Element> {
        let is_keyword = (self.is_at(0, "WHERE") || self.is_at(0, "IS"))
            && ![")", "]", ":", "{"].iter().any(|next| self.is_at(1, next));
        let name = (self.is_name(0) && !is_keyword)
            .then(|| self.name())
            .transpose()?;
        let labels = self.eat_any(&[":", "IS"]).map(|_| self.labels()).transpose()?;
        Ok(Element {
            name,
            labels,
            ..Element::default()
        })
    }

    fn tail(&mut self, element: Element, closer: &str) -> Result<Element> {
        let properties = (self.is_at(0, "{") || self.is_at(0, "$"))
            .then(|| self.atom())
            .transpose()?;
        let filter = self.filter()?;
        self.expect(closer).map(|()| Element {
            properties,
            filter,
            ..element
        })
    }

    fn edge(&mut self) -> Result<EdgePattern> {
        let points_left = self.eat("<");
        self.expect("-")?;
        let (mut element, mut length) = (Element::default(), None);
        if self.eat("[") {
            element = self.head()?;
            length = self.eat("*").then(|| self.bounds("..", 1));
            element = self.tail(element, "]")?;
            if length.is_some() && element.filter.is_some() {
                return self.invalid(
                    "a relationship of variable length cannot have WHERE; use a quantifier such as {1,3}",
                );
            }
        }
        self.expect("-")?;
        let direction = match (points_left, self.eat(">")) {
            (true, false) => Direction::In,
            (false, true) => Direction::Out,
            _ => Direction::Both,
        };
        let quantifier = match self.eat_any(&["+", "*", "{"]) {
            Some("{") => {
                let bounds = self.bounds(",", 0);
                self.expect("}").map(|()| Some(bounds))?
            }
            sign => sign.map(|sign| usize::from(sign == "+")..=usize::MAX),
        };
        if length.is_some() && quantifier.is_some() {
            return self.invalid("a relationship of variable length cannot have a quantifier");
        }
        Ok(EdgePattern {
            element,
            direction,
            length: length.or(quantifier),
        })
    }

    fn bounds(&mut self, separator: &str, least: usize) -> std::ops::RangeInclusive<usize> {
        let first = self.count();
        let last = if self.eat(separator) { self.count() } else { first };
        first.unwrap_or(least)..=last.unwrap_or(usize::MAX)
    }

    pub(super) fn count(&mut self) -> Option<usize> {
        let Token::Integer(count) = *self.peek(0) else {
            return None;
        };
        self.next += 1;
        Some(count as usize)
    }

    pub(super) fn labels(&mut self) -> Result<Labels> {
        let mut alternatives = Vec::new();
        loop {
            let mut all = vec![self.label()?];
            while self.eat_any(&["&", ":"]).is_some() {
                all.push(self.label()?);
            }
            alternatives.push(if all.len() == 1 {
                all.remove(0)
            } else {
                Labels::And(all)
            });
            if self.result_bars.contains(&self.next) || self.eat_any(&["| :", "|"]).is_none() {
                return Ok(if alternatives.len() == 1 {
                    alternatives.remove(0)
                } else {
                    Labels::Or(alternatives)
                });
            }
        }
    }

    fn label(&mut self) -> Result<Labels> {
        self.nested(|parser| match parser.eat_any(&["!", "%", "(", "$"]) {
            Some("!") => Ok(Labels::Not(Box::new(parser.label()?))),
            Some("%") => Ok(Labels::Any),
            Some("(") => parser
                .labels()
                .and_then(|labels| parser.expect(")").map(|()| labels)),
            Some(_) => {
                unsupported("a dynamic label or type in a pattern; SET and REMOVE take dynamic labels")
            }
            None => parser.name().map(Labels::One),
        })
    }
}

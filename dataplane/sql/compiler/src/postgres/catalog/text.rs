//! An expression as PostgreSQL prints it. Tools compare that text with what they have stored earlier.

use crate::sql::list;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Style {
    /// Each operation stands in parentheses. pg_dump asks for this.
    Plain,
    /// Most parentheses are left out. psql asks for this.
    Pretty,
}

/// A text in both styles, as the JSON array that the catalog's function `_form` reads.
pub(super) fn forms(write: impl Fn(Style) -> String) -> String {
    let mut both = vec![write(Style::Plain), write(Style::Pretty)];
    both.dedup();
    serde_json::Value::from(both).to_string()
}

#[derive(Clone)]
pub(super) enum Node {
    /// A column, a constant or a keyword.
    Atom(String),
    /// An expression as the client wrote it.
    Written(String),
    /// A list between two texts, as in a call.
    Call(String, Vec<Node>, &'static str),
    /// A conversion that PostgreSQL has a function for, and the name of the type.
    Cast(Box<Node>, String),
    /// A conversion to or from text, or one that changes no value.
    Relabel(Box<Node>, String),
    /// A conversion to the type of a column, which does not show.
    Stored(Box<Node>),
    /// The left operand, if there is one, the symbol, and the right operand.
    Operator(Option<Box<Node>>, String, Box<Node>),
    /// An operand, and words such as IS NULL.
    Test(Box<Node>, &'static str),
    /// An operand, words such as `= ANY`, and an array.
    Quantified(Box<Node>, String, Box<Node>),
    /// A time, and the zone after AT TIME ZONE.
    InZone(Box<Node>, Box<Node>),
    /// AND or OR, and the operands.
    Logic(&'static str, Vec<Node>),
    Not(Box<Node>),
}

impl Node {
    pub fn text(&self, style: Style) -> String {
        let operand = |node: &Node| self.operand(node, style);
        let text = match self {
            Node::Atom(text) => return text.clone(),
            Node::Call(start, items, end) => {
                return format!("{start}{}{end}", list(items.iter().map(|item| item.text(style))));
            }
            Node::Cast(node, ty) | Node::Relabel(node, ty) if style == Style::Plain => {
                return format!("({})::{ty}", node.text(style));
            }
            Node::Cast(node, ty) | Node::Relabel(node, ty) => return format!("{}::{ty}", operand(node)),
            Node::Stored(node) => return operand(node),
            Node::InZone(time, zone) => return format!("({} AT TIME ZONE {})", operand(time), operand(zone)),
            Node::Written(text) => text.clone(),
            Node::Operator(Some(left), symbol, right) => {
                format!("{} {symbol} {}", operand(left), operand(right))
            }
            Node::Operator(None, symbol, right) => format!("{symbol} {}", operand(right)),
            Node::Test(node, words) => format!("{} {words}", operand(node)),
            Node::Quantified(left, words, array) => {
                format!("{} {words} ({})", operand(left), array.text(style))
            }
            Node::Logic(word, nodes) => Vec::from_iter(nodes.iter().map(operand)).join(&format!(" {word} ")),
            Node::Not(node) => format!("NOT {}", operand(node)),
        };
        if style == Style::Plain {
            format!("({text})")
        } else {
            text
        }
    }

    /// The text as an item of an index, which needs parentheses unless it is a call.
    pub fn index_text(&self, style: Style) -> String {
        match self {
            Node::Call(_, _, ")") => self.text(style),
            _ => format!("({})", self.text(style)),
        }
    }

    fn operand(&self, node: &Node, style: Style) -> String {
        match style == Style::Pretty && !node.is_clear_in(self) {
            true => format!("({})", node.text(style)),
            false => node.text(style),
        }
    }

    /// Whether it needs no parentheses as an operand of `parent`.
    fn is_clear_in(&self, parent: &Node) -> bool {
        let rank = |symbol: &str| {
            ["+", "-", "*", "/", "%"]
                .iter()
                .position(|own| *own == symbol)
                .map(|at| at.min(2) / 2)
        };
        match (self, parent) {
            (Node::Atom(_) | Node::Call(..) | Node::InZone(..) | Node::Cast(..), _) => true,
            (Node::Relabel(node, _), _) => node.is_clear_in(self),
            (Node::Operator(Some(_), own, _), Node::Operator(Some(left), outer, _)) => {
                let is_first = std::ptr::eq(&**left, self);
                rank(own)
                    .zip(rank(outer))
                    .is_some_and(|(own, outer)| own > outer || (own == outer && is_first))
            }
            (Node::Operator(..) | Node::Test(..), Node::Logic(..) | Node::Not(_)) => true,
            (Node::Not(_) | Node::Logic("AND", _), Node::Logic(..))
            | (Node::Logic(..), Node::Logic("OR", _)) => true,
            _ => false,
        }
    }
}

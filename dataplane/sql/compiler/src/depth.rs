//! Refuses a statement whose tree would be too deep, before it is parsed.
//!
//! The parser limits its own recursion. But it reads a chain of operators in a loop, and makes a tree as deep as
//! the chain is long. Printing or copying that tree takes kilobytes of stack for each level, which no allocator
//! sees.

use crate::reader::too_complex;
use orion_sql_types::Result;
use sqlparser::keywords::Keyword;
use sqlparser::tokenizer::{Token, TokenWithSpan};

/// LIMIT: the operators and keywords on the way to the deepest operand. The analysis allows a tenth as many
/// levels.
const DEPTH_MAX: usize = 10_000;

/// The whole statement, a pair of brackets, or a CASE.
#[derive(Default)]
struct Level {
    is_case: bool,
    /// UNION and its like, whose chain goes on across commas.
    compounds: usize,
    /// The depth of the deepest item before the last comma.
    deepest: usize,
    /// The operators of the present item, and the depth of its deepest inner level.
    operators: usize,
    inner: usize,
}

impl Level {
    fn end_item(&mut self) {
        self.deepest = self.deepest.max(self.operators + self.inner);
        (self.operators, self.inner) = (0, 0);
    }

    fn depth(mut self) -> usize {
        self.end_item();
        self.compounds + self.deepest
    }

    /// Ends this level, and goes on with the one around it.
    fn leave(&mut self, outer: &mut Vec<Level>) {
        if let Some(around) = outer.pop() {
            let depth = std::mem::replace(self, around).depth();
            self.inner = self.inner.max(depth);
            self.operators += 1;
        }
    }
}

pub(crate) fn check(tokens: &[TokenWithSpan]) -> Result<()> {
    if tokens.len() <= DEPTH_MAX {
        return Ok(());
    }
    let (mut level, mut outer) = (Level::default(), Vec::new());
    for token in tokens {
        let keyword = match &token.token {
            Token::Word(word) => Some(word.keyword),
            _ => None,
        };
        match (&token.token, keyword) {
            (Token::LParen | Token::LBracket, _) | (_, Some(Keyword::CASE)) => {
                outer.push(std::mem::take(&mut level));
                level.is_case = keyword.is_some();
            }
            (Token::RParen | Token::RBracket, _) => level.leave(&mut outer),
            (_, Some(Keyword::END)) if level.is_case => level.leave(&mut outer),
            (_, Some(Keyword::WHEN)) if level.is_case => level.end_item(),
            (Token::Comma, _) => level.end_item(),
            (_, Some(Keyword::UNION | Keyword::EXCEPT | Keyword::INTERSECT | Keyword::MINUS)) => {
                level.end_item();
                level.compounds += 1;
            }
            (Token::Whitespace(_) | Token::Period | Token::Number(..), _) => {}
            (Token::SingleQuotedString(_) | Token::Placeholder(_), _) | (_, Some(Keyword::NoKeyword)) => {}
            _ => level.operators += 1,
        }
    }
    while !outer.is_empty() {
        level.leave(&mut outer);
    }
    match level.depth() > DEPTH_MAX {
        true => Err(too_complex("is nested too deeply")),
        false => Ok(()),
    }
}

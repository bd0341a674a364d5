//! Finds the clause `FOR SYSTEM_TIME AS OF '…'`, with which a query reads an earlier state of its database.

use std::ops::Range;

const CLAUSE: [&str; 4] = ["FOR", "SYSTEM_TIME", "AS", "OF"];
const QUERIES: [&str; 7] = ["SELECT", "WITH", "VALUES", "TABLE", "EXPLAIN", "COPY", "("];

/// A query of the past.
#[derive(Debug, PartialEq, Eq)]
pub struct AsOf {
    /// The time or the version, as the query spells it.
    pub moment: String,
    /// The query without its clauses.
    pub query: String,
}

/// Whether the text may have the clause. This is much faster than splitting it.
pub fn may_have_clause(text: &str) -> bool {
    memchr::memchr_iter(b'_', text.as_bytes()).any(|at| {
        let word = text.as_bytes().get(at.saturating_sub(6)..at + 5);
        word.is_some_and(|word| word.eq_ignore_ascii_case(b"SYSTEM_TIME"))
    })
}

/// Takes the clauses out of a statement, if it has any. `lexemes` are those of its dialect, without blanks.
pub fn as_of(text: &str, lexemes: impl Iterator<Item = Range<usize>>) -> Result<Option<AsOf>, &'static str> {
    if !may_have_clause(text) {
        return Ok(None);
    }
    let is = |at: &Range<usize>, word: &str| text[at.clone()].eq_ignore_ascii_case(word);
    let mut lexemes = lexemes.peekable();
    let is_query = lexemes
        .peek()
        .is_some_and(|first| QUERIES.iter().any(|word| is(first, word)));
    let mut moment = None;
    let mut query = String::new();
    let mut copied = 0;
    while let Some(start) = lexemes.find(|at| is(at, CLAUSE[0])) {
        if !CLAUSE[1..]
            .iter()
            .all(|word| lexemes.next_if(|at| is(at, word)).is_some())
        {
            continue;
        }
        if !is_query {
            return Err("only a query can have FOR SYSTEM_TIME AS OF");
        }
        lexemes.next_if(|at| is(at, "TIMESTAMP"));
        let literal = lexemes.next().unwrap_or_default();
        let own = text[literal.clone()]
            .strip_prefix('\'')
            .and_then(|rest| rest.strip_suffix('\''));
        let own =
            own.ok_or("FOR SYSTEM_TIME AS OF needs a string, such as '2027-01-31T09:30:00Z' or '-10m'")?;
        if *moment.get_or_insert(own) != own {
            return Err("all clauses FOR SYSTEM_TIME AS OF of a query must have the same time");
        }
        query += &text[copied..start.start];
        copied = literal.end;
    }
    Ok(moment.map(|moment| AsOf {
        moment: moment.to_owned(),
        query: query + &text[copied..],
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<Option<AsOf>, &'static str> {
        as_of(text, crate::tokens(text).map(|(at, _)| at))
    }

    #[test]
    fn clauses_are_taken_out_of_a_query_and_not_out_of_its_strings() {
        let text =
            "select * from a for system_time as of 'v1' x, b FOR SYSTEM_TIME AS OF TIMESTAMP 'v1' FOR SHARE";
        let wanted = AsOf {
            moment: "v1".into(),
            query: "select * from a  x, b  FOR SHARE".into(),
        };
        assert_eq!(read(text), Ok(Some(wanted)));
        assert_eq!(
            read("SELECT 'FOR SYSTEM_TIME AS OF ''v1''', system_time FROM t"),
            Ok(None)
        );
        for (text, cause) in [
            ("DELETE FROM t FOR SYSTEM_TIME AS OF 'v1'", "only a query"),
            ("SELECT * FROM t FOR SYSTEM_TIME AS OF ?", "needs a string"),
            ("SELECT * FROM t FOR SYSTEM_TIME AS OF", "needs a string"),
            (
                "SELECT 1 FROM a FOR SYSTEM_TIME AS OF 'v1', b FOR SYSTEM_TIME AS OF 'v2'",
                "same time",
            ),
        ] {
            assert!(read(text).is_err_and(|why| why.contains(cause)), "{text}");
        }
    }
}

//! The [`Workload`]s, and the [`Generator`] that writes the bytes of the next request. Orion receives plain
//! Hrana over HTTP. rqlite receives the same statements and parameters in its own JSON format.

use super::payload::Random;
use super::reads::Reads;
use super::rqlite;
use super::target::{Head, Product, Target};

/// Rows that `select` and `mixed` choose from by default.
pub(crate) const SELECT_ROWS: u64 = 100_000;
/// The table that inserts go to.
pub(crate) const INSERT_TABLE: &str = "bench_insert";
/// The table that is selected from.
pub(crate) const SELECT_TABLE: &str = "bench_select";

const INSERT_BEFORE: &[u8] = br#"{"requests":[{"type":"execute","stmt":{"sql":"INSERT INTO bench_insert (payload) VALUES (?)","args":[{"type":"text","value":""#;
const SELECT_BEFORE: &[u8] = br#"{"requests":[{"type":"execute","stmt":{"sql":"SELECT payload FROM bench_select WHERE id = ?","args":[{"type":"integer","value":""#;
const EXECUTE_AFTER: &[u8] = br#""}]}},{"type":"close"}]}"#;

const HRANA: Bodies = Bodies {
    insert: [INSERT_BEFORE, EXECUTE_AFTER],
    select: [SELECT_BEFORE, EXECUTE_AFTER],
    values: [VALUES_BEFORE, VALUES_AFTER],
    write_bulk,
};

const BULK_BEFORE: &[u8] =
    br#"{"requests":[{"type":"batch","batch":{"steps":[{"stmt":{"sql":"BEGIN IMMEDIATE"}}"#;
const BULK_ROW_BEFORE: &[u8] =
    br#",{"stmt":{"sql":"INSERT INTO bench_insert (payload) VALUES (?)","args":[{"type":"text","value":""#;
const BULK_ROW_AFTER: &[u8] = br#""}]}}"#;

const VALUES_BEFORE: &[u8] =
    br#"{"requests":[{"type":"execute","stmt":{"sql":"INSERT INTO bench_insert (payload) VALUES ('"#;
const VALUES_AFTER: &[u8] = br#"')"}},{"type":"close"}]}"#;

/// A workload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Workload {
    /// One row, one transaction.
    Insert,
    /// One row by its rowid.
    Select,
    /// Nine selects to one insert.
    Mixed,
    /// This many rows per transaction, each in its own statement with an argument, like a client's `batch`.
    Bulk(u32),
    /// So many rows in one `INSERT … VALUES (…), (…)`.
    BulkValues(u32),
    /// Inserts, round-robin over these databases.
    Databases(u32),
}

impl Workload {
    /// Its name as on the command line.
    pub fn name(&self) -> &'static str {
        match self {
            Workload::Insert => "insert",
            Workload::Select => "select",
            Workload::Mixed => "mixed",
            Workload::Bulk(_) => "bulk",
            Workload::BulkValues(_) => "bulk-values",
            Workload::Databases(_) => "databases",
        }
    }

    pub(crate) fn needs_select_table(&self) -> bool {
        matches!(self, Workload::Select | Workload::Mixed)
    }

    pub fn inserts(&self) -> bool {
        *self != Workload::Select
    }
}

/// Names of the databases of [`Workload::Databases`].
pub(crate) fn database_names(count: u32) -> Vec<String> {
    (0..count).map(|number| format!("bench-{number}")).collect()
}

/// Which histogram an operation belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Class {
    Read,
    Write,
}

/// The class and row count of a generated request.
#[derive(Clone, Copy, Debug)]
pub struct Asked {
    pub(crate) class: Class,
    /// Rows that are in the table afterwards if the request is acknowledged.
    pub rows: u32,
}

/// The request bodies of one protocol. Each array holds the bytes before and after the generated part.
#[derive(Debug)]
pub(crate) struct Bodies {
    pub(crate) insert: [&'static [u8]; 2],
    pub(crate) select: [&'static [u8]; 2],
    pub(crate) values: [&'static [u8]; 2],
    /// Appends a transaction with the given number of single-row inserts.
    pub(crate) write_bulk: fn(&mut Random, u32, &mut Vec<u8>),
}

/// The fixed parts of a workload's requests to one node.
#[derive(Debug)]
pub(crate) struct Templates {
    workload: Workload,
    select_rows: u64,
    read: Head,
    /// One head for each database.
    writes: Vec<Head>,
    bodies: Bodies,
}

impl Templates {
    pub(crate) fn new(workload: &Workload, reads: Reads, target: &Target) -> Templates {
        let writes = match (target.product, workload) {
            (Product::Orion, Workload::Databases(count)) => database_names(*count)
                .iter()
                .map(|name| target.pipeline(Some(name)))
                .collect(),
            (Product::Orion, _) => vec![target.pipeline(None)],
            (Product::Rqlite, Workload::Bulk(_)) => vec![target.post(rqlite::TRANSACTION)],
            (Product::Rqlite, _) => vec![target.post(rqlite::EXECUTE)],
        };
        Templates {
            workload: workload.clone(),
            select_rows: reads.rows,
            read: reads.head(target),
            writes,
            bodies: match target.product {
                Product::Orion => HRANA,
                Product::Rqlite => rqlite::BODIES,
            },
        }
    }
}

/// Writes the requests of one connection.
#[derive(Debug)]
pub(crate) struct Generator<'a> {
    templates: &'a Templates,
    random: Random,
    /// Next database of the round.
    next: usize,
    /// Distance to the next one, so that all connections together go round-robin.
    stride: usize,
}

impl<'a> Generator<'a> {
    /// The generator of connection `number` of `connections`.
    pub(crate) fn new(templates: &'a Templates, number: usize, connections: usize) -> Generator<'a> {
        Generator {
            templates,
            next: number % templates.writes.len(),
            stride: connections,
            random: Random::from_system(),
        }
    }

    /// Makes `out` the next request.
    pub(crate) fn next(&mut self, out: &mut Vec<u8>) -> Asked {
        let templates = self.templates;
        let (head, bodies) = (&templates.writes[self.next], &templates.bodies);
        self.next = (self.next + self.stride) % templates.writes.len();
        let random = &mut self.random;
        match templates.workload {
            Workload::Insert | Workload::Databases(_) => insert(head, bodies, random, out),
            Workload::Mixed if random.below(10) == 0 => insert(head, bodies, random, out),
            Workload::Select | Workload::Mixed => select(templates, random, out),
            Workload::Bulk(rows) => bulk(head, bodies, random, rows, out),
            Workload::BulkValues(rows) => bulk_values(head, bodies, random, rows, out),
        }
    }
}

fn insert(head: &Head, bodies: &Bodies, random: &mut Random, out: &mut Vec<u8>) -> Asked {
    let [before, after] = bodies.insert;
    head.render(out, |out| {
        out.extend_from_slice(before);
        random.write_payload(out);
        out.extend_from_slice(after);
    });
    Asked {
        class: Class::Write,
        rows: 1,
    }
}

fn select(templates: &Templates, random: &mut Random, out: &mut Vec<u8>) -> Asked {
    let id = 1 + random.below(templates.select_rows);
    let [before, after] = templates.bodies.select;
    templates.read.render(out, |out| {
        out.extend_from_slice(before);
        write_decimal(out, id);
        out.extend_from_slice(after);
    });
    Asked {
        class: Class::Read,
        rows: 0,
    }
}

fn bulk(head: &Head, bodies: &Bodies, random: &mut Random, rows: u32, out: &mut Vec<u8>) -> Asked {
    head.render(out, |out| (bodies.write_bulk)(random, rows, out));
    Asked {
        class: Class::Write,
        rows,
    }
}

fn write_bulk(random: &mut Random, rows: u32, out: &mut Vec<u8>) {
    out.extend_from_slice(BULK_BEFORE);
    for _ in 0..rows {
        out.extend_from_slice(BULK_ROW_BEFORE);
        random.write_payload(out);
        out.extend_from_slice(BULK_ROW_AFTER);
    }
    let commit = rows + 1;
    out.extend_from_slice(
        format!(
            r#",{{"condition":{{"type":"ok","step":{rows}}},"stmt":{{"sql":"COMMIT"}}}},{{"condition":{{"type":"not","cond":{{"type":"ok","step":{commit}}}}},"stmt":{{"sql":"ROLLBACK"}}}}]}}}},{{"type":"close"}}]}}"#
        )
        .as_bytes(),
    );
}

fn bulk_values(head: &Head, bodies: &Bodies, random: &mut Random, rows: u32, out: &mut Vec<u8>) -> Asked {
    let [before, after] = bodies.values;
    head.render(out, |out| {
        out.extend_from_slice(before);
        for row in 0..rows {
            if row > 0 {
                out.extend_from_slice(b"'),('");
            }
            random.write_payload(out);
        }
        out.extend_from_slice(after);
    });
    Asked {
        class: Class::Write,
        rows,
    }
}

fn write_decimal(out: &mut Vec<u8>, number: u64) {
    let mut digits = [0u8; 20];
    let mut at = digits.len();
    let mut rest = number;
    loop {
        at -= 1;
        digits[at] = b'0' + (rest % 10) as u8;
        rest /= 10;
        if rest == 0 {
            break;
        }
    }
    out.extend_from_slice(&digits[at..]);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn body_of(workload: &Workload) -> serde_json::Value {
        let target = Target::new("http://127.0.0.1:1", None).expect("valid");
        let mut out = Vec::new();
        Generator::new(&Templates::new(workload, Reads::default(), &target), 0, 1).next(&mut out);
        let text = String::from_utf8(out).expect("ASCII");
        let (head, body) = text.split_once("\r\n\r\n").expect("a head");
        let length = head.rsplit_once("content-length:").expect("a length").1.trim();
        assert_eq!(length, body.len().to_string());
        serde_json::from_str(body).expect("JSON")
    }

    #[test]
    fn every_workload_sends_valid_json_of_the_stated_length() {
        let insert = body_of(&Workload::Insert);
        assert_eq!(insert["requests"][1]["type"], "close");
        assert_eq!(
            body_of(&Workload::Databases(3))["requests"][0]["stmt"]["args"][0]["type"],
            "text"
        );
        let id = body_of(&Workload::Select)["requests"][0]["stmt"]["args"][0]["value"].clone();
        let id: u64 = id.as_str().expect("a string").parse().expect("a number");
        assert!((1..=SELECT_ROWS).contains(&id));
        let steps = body_of(&Workload::Bulk(3))["requests"][0]["batch"]["steps"].clone();
        assert_eq!(steps.as_array().expect("steps").len(), 6);
        assert_eq!(steps[4]["condition"]["step"], 3);
        assert_eq!(steps[5]["condition"]["cond"]["step"], 4);
        let values = body_of(&Workload::BulkValues(3));
        let sql = values["requests"][0]["stmt"]["sql"]
            .as_str()
            .expect("SQL")
            .to_owned();
        assert_eq!(sql.matches("('").count(), 3);
    }

    #[test]
    fn connections_go_round_all_databases() {
        let target = Target::new("http://127.0.0.1:1", None).expect("valid");
        let workload = Workload::Databases(10);
        let templates = Templates::new(&workload, Reads::default(), &target);
        let mut seen = vec![0; 10];
        for number in 0..3 {
            let mut generator = Generator::new(&templates, number, 3);
            for _ in 0..10 {
                seen[generator.next] += 1;
                generator.next(&mut Vec::new());
            }
        }
        assert_eq!(seen, vec![3; 10]);
    }
}

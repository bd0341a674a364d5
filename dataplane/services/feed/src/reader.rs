//! [`Reader`] reads the feed's table page by page, and turns its JSON lines into [`Item`]s.
//!
//! INVARIANT: a reader never skips an event. Each page begins with the row at which the last one ended, and
//! reading fails if that row is gone or has another tag. Tested by `a_position_that_is_gone_is_an_error`.

use crate::position::{Position, Start, not_an_id};
use futures::future::BoxFuture;
use orion_api::client::{self, Client, SqlOptions};
use orion_api::hrana::{ReadPolicy, Statement};
use orion_api::{Code, Kind, Value};
use orion_web::HttpError;
use serde::Deserialize;

/// A row has at most 4,000 bytes, so a page has at most a megabyte.
const PAGE_ROWS: usize = 256;

const PAGE: &str =
    "SELECT id, tag, txn, time_ms, events FROM _orion_changes WHERE id >= ? ORDER BY id LIMIT ?";

const LAST_ROW: &str = "(SELECT max(id) FROM _orion_changes)";

/// The row without events with which a feed begins, until it expires. In a template's copy its id is not 0.
const BEGINNING: &str =
    "(SELECT id FROM (SELECT id, events FROM _orion_changes ORDER BY id LIMIT 1) WHERE length(events) = 0)";

/// The last row of the oldest transaction, whose first rows may have expired.
const END_OF_OLDEST: &str = "(SELECT id - 1 FROM _orion_changes \
    WHERE txn > (SELECT txn FROM _orion_changes ORDER BY id LIMIT 1) ORDER BY id LIMIT 1)";

/// Runs a reader's queries on its database, with strong reads.
pub trait Source: Send + Sync {
    /// Returns the rows of a query. A missing table is [`Code::ChangeFeedOff`].
    fn query(&self, statement: Statement) -> BoxFuture<'_, Result<Vec<Vec<Value>>, HttpError>>;
}

/// A step forward in the feed.
pub struct Item {
    /// The position after it.
    pub position: Position,
    /// The event as a JSON object. `None` if only events of other tables were passed.
    pub event: Option<Vec<u8>>,
    /// When the event's statement ran, in Unix milliseconds. 0 without an event.
    pub time_ms: i64,
}

/// Reads the events of a database in their order.
pub struct Reader {
    source: Box<dyn Source>,
    /// Empty for all tables.
    tables: Vec<String>,
    /// How far the table has been read.
    position: Position,
    /// The last id that the subscriber was sent.
    announced: Option<Position>,
    /// The beginning of an event that continues in the next row.
    line: Vec<u8>,
    /// The newest event. It is sent when it is known whether its transaction has another.
    held: Option<Event>,
    page_rows: usize,
    is_at_end: bool,
}

struct Event {
    /// A JSON object and a line feed.
    line: Vec<u8>,
    end: Position,
    transaction: i64,
    time_ms: i64,
}

/// A row of the feed's table.
struct Row<'a> {
    id: i64,
    tag: i64,
    transaction: i64,
    time_ms: i64,
    events: &'a [u8],
}

impl Row<'_> {
    fn of(values: &[Value]) -> Option<Row<'_>> {
        use Value::{Blob, Integer};
        let &[
            Integer(id),
            Integer(tag),
            Integer(transaction),
            Integer(time_ms),
            Blob(ref events),
        ] = values
        else {
            return None;
        };
        Some(Row {
            id,
            tag,
            transaction,
            time_ms,
            events,
        })
    }

    fn position(&self, offset: usize) -> Position {
        Position {
            row: self.id,
            tag: self.tag,
            offset: (offset < self.events.len()).then_some(offset),
        }
    }
}

impl Reader {
    /// Finds the start. Without `tables`, the reader returns the events of all.
    pub async fn open(
        source: Box<dyn Source>,
        start: Start,
        tables: Vec<String>,
    ) -> Result<Reader, HttpError> {
        let position = match start {
            Start::After(position) => position,
            Start::Beginning => end_of_row(&*source, BEGINNING).await?,
            Start::Now => end_of_row(&*source, LAST_ROW).await?,
            Start::Oldest => end_of_row(&*source, &format!("coalesce({END_OF_OLDEST}, {LAST_ROW})")).await?,
        };
        Ok(Reader {
            source,
            tables,
            position,
            announced: None,
            line: Vec::new(),
            held: None,
            page_rows: PAGE_ROWS,
            is_at_end: false,
        })
    }

    /// Whether the last page reached the newest commit.
    pub fn is_at_end(&self) -> bool {
        self.is_at_end
    }

    /// Reads the next page, and returns its items. After an error the reader is unchanged.
    pub async fn read(&mut self) -> Result<Vec<Item>, HttpError> {
        let page = self.fetch().await?;
        let rows = Option::<Vec<_>>::from_iter(page.iter().map(|row| Row::of(row))).ok_or_else(gone)?;
        let first = rows
            .first()
            .filter(|row| row.tag == self.position.tag)
            .ok_or_else(gone)?;
        if !rows
            .iter()
            .zip(self.position.row..=i64::MAX)
            .all(|(row, id)| row.id == id)
        {
            return Err(gone());
        }
        let mut offset = self.position.offset.unwrap_or(first.events.len());
        let mut out = Vec::new();
        if self.announced.is_none() {
            match first.events.get(..offset) {
                Some([.., b'\n']) => {}
                Some([]) if first.events.is_empty() => {}
                _ => return Err(not_an_id(&self.position.to_string())),
            }
            self.announce(&mut out);
        }
        for row in &rows {
            self.consume(row, std::mem::take(&mut offset), &mut out);
        }
        self.is_at_end = rows.len() < self.page_rows;
        if self.is_at_end {
            self.send_held(None, &mut out);
        }
        if self.held.is_none() && self.line.is_empty() {
            self.announce(&mut out);
        }
        Ok(out)
    }

    async fn fetch(&mut self) -> Result<Vec<Vec<Value>>, HttpError> {
        loop {
            let args = [self.position.row, self.page_rows as i64].map(Value::Integer);
            match self
                .source
                .query(Statement::new(PAGE).with_args(args.into()))
                .await
            {
                // The database has a low limit on results.
                Err(error) if error.code == Code::ResponseTooLarge && self.page_rows > 2 => {
                    self.page_rows /= 2
                }
                result => return result,
            }
        }
    }

    /// Takes the events of a row from `offset` on.
    fn consume(&mut self, row: &Row<'_>, mut offset: usize, out: &mut Vec<Item>) {
        if self
            .held
            .as_ref()
            .is_some_and(|held| held.transaction != row.transaction)
        {
            self.send_held(None, out);
        }
        for piece in row.events[offset..].split_inclusive(|byte| *byte == b'\n') {
            offset += piece.len();
            self.line.extend_from_slice(piece);
            if !piece.ends_with(b"\n") {
                break;
            }
            let line = std::mem::take(&mut self.line);
            if self.is_wanted(&line) {
                let event = Event {
                    line,
                    end: row.position(offset),
                    transaction: row.transaction,
                    time_ms: row.time_ms,
                };
                self.send_held(Some(event), out);
            }
        }
        self.position = row.position(offset);
    }

    fn is_wanted(&self, line: &[u8]) -> bool {
        #[derive(Default, Deserialize)]
        #[serde(default)]
        struct Subject {
            table: Option<String>,
            tables: Vec<String>,
        }
        if self.tables.is_empty() {
            return true;
        }
        let Subject { table, tables } = serde_json::from_slice(line).unwrap_or_default();
        let mut names = table.iter().chain(&tables);
        names.any(|name| self.tables.iter().any(|it| it.eq_ignore_ascii_case(name)))
    }

    /// Sends the held event, and holds `next`, which belongs to the same transaction.
    fn send_held(&mut self, next: Option<Event>, out: &mut Vec<Item>) {
        let is_last = next.is_none();
        let Some(event) = std::mem::replace(&mut self.held, next) else {
            return;
        };
        let Event {
            line,
            end,
            transaction,
            time_ms,
        } = event;
        let more = format!(",\"transaction\":{transaction},\"last\":{is_last},\"time_ms\":{time_ms}}}");
        out.push(Item {
            position: end,
            event: Some([line.strip_suffix(b"}\n").unwrap_or_default(), more.as_bytes()].concat()),
            time_ms,
        });
        self.announced = Some(end);
    }

    /// Sends the position without a change. The position of a subscriber to a quiet table would otherwise
    /// expire.
    fn announce(&mut self, out: &mut Vec<Item>) {
        if self.announced.replace(self.position) != Some(self.position) {
            out.push(Item {
                position: self.position,
                event: None,
                time_ms: 0,
            });
        }
    }
}

/// The position after the row whose id is the SQL expression `id`.
async fn end_of_row(source: &dyn Source, id: &str) -> Result<Position, HttpError> {
    let sql = format!("SELECT id, tag FROM _orion_changes WHERE id = {id}");
    match source.query(Statement::new(sql)).await?.concat()[..] {
        [Value::Integer(row), Value::Integer(tag)] => Ok(Position {
            row,
            tag,
            offset: None,
        }),
        _ => Err(gone()),
    }
}

impl Source for Client {
    fn query(&self, statement: Statement) -> BoxFuture<'_, Result<Vec<Vec<Value>>, HttpError>> {
        Box::pin(query(self, statement))
    }
}

async fn query(client: &Client, statement: Statement) -> Result<Vec<Vec<Value>>, HttpError> {
    let options = SqlOptions {
        // A replica that lags would take a valid position for one that is gone.
        read_policy: Some(ReadPolicy::Strong),
        ..SqlOptions::default()
    };
    match client.execute(statement, &options).await {
        Ok(result) => Ok(result.rows),
        // These statements are invalid only if the table is missing.
        Err(error @ client::Error::Statement(_)) if error.kind() == Kind::Invalid => {
            Err(off(client.database().unwrap_or_default()))
        }
        Err(error) => Err(error.into()),
    }
}

/// The error for a database whose feed is off.
pub fn off(database: &str) -> HttpError {
    let message = format!("the change feed is off; turn it on with `orion db set-changes {database} on`");
    HttpError::new(Code::ChangeFeedOff, message)
}

fn gone() -> HttpError {
    HttpError::new(
        Code::PositionGone,
        "the change feed does not have this position: it has expired, the feed was turned off, or the database \
         was restored to an earlier state; start again from a new copy of the data",
    )
}

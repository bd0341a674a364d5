//! Runs a query with `FOR SYSTEM_TIME AS OF` beside the connection's transaction.

use super::{Call, Translation};
use crate::error::Error;
use crate::executor::Executor;
use crate::rows::Output;
use orion_lexer::past::{self, AsOf};
use orion_sql_executor::Present;
use orion_sql_types::Type;
use std::pin::Pin;
use std::sync::Arc;

type Boxed<'a, T> = Pin<Box<dyn Future<Output = Result<T, Error>> + Send + 'a>>;

pub(super) fn as_of(text: &str) -> Result<Option<AsOf>, Error> {
    let lexemes = orion_lexer::postgres::tokens(text).filter(|(_, is_blank)| !is_blank);
    past::as_of(text, lexemes.map(|(at, _)| at)).map_err(Error::syntax)
}

impl Executor {
    pub(super) fn translate_past<'a>(
        &'a mut self,
        past: AsOf,
        declared: &'a [Option<Type>],
    ) -> Boxed<'a, Arc<Translation>> {
        Box::pin(async move {
            let present = Present::leave(&mut self.stream, &mut self.belief, &past.moment)?;
            let translation = self.translate_now(&past.query, declared).await;
            present.restore(&mut self.stream, &mut self.belief);
            translation
        })
    }

    pub(super) fn run_past<'a>(&'a mut self, past: AsOf, call: Call<'a>) -> Boxed<'a, Output> {
        Box::pin(async move {
            self.catch_up().await?;
            let present = Present::leave(&mut self.stream, &mut self.belief, &past.moment)?;
            let transaction = self.transaction.take();
            let text = &past.query;
            let output = self.run_typed(Call { text, ..call }, true).await;
            self.transaction = transaction;
            present.restore(&mut self.stream, &mut self.belief);
            output
        })
    }
}

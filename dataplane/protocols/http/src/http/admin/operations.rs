//! The routes, handlers and documentation for the rows of the table of admin operations.

use super::reply::{self, Json, invalid};
use super::{
    Admin, Error, FleetAdmin, HistoryAdmin, ImportAdmin, OverviewAdmin, PlacementAdmin, RolloutAdmin, Server,
    TenantAdmin,
};
use crate::http::path::Names;
use axum::Router;
use axum::extract::{Request, State};
use orion_api::Code;
use orion_api::admin::*;
use orion_api::error::ErrorBody;
use std::fmt::Display;
use std::str::FromStr;
use std::sync::Arc;

macro_rules! handlers {
    ($(
        $(#[doc = $doc:tt])*
        $name:ident: $method:ident $path:tt in $tag:tt
            ($($segment:ident: $segment_type:ty),*)
            $(? $query:ident: $query_type:ident,)? $(+ $body:ident: $body_type:ident,)?
            -> $reply:ident by $part:ident.$call:ident($($argument:expr),*);
            200 $success:tt $(, $status:tt $failure:tt)*;
            [$($client:tt)*]
    )*) => {
        pub(super) fn routes() -> Router<Arc<dyn Admin>> {
            Router::new()$(.route($path, axum::routing::$method($name)))*
        }

        #[derive(utoipa::OpenApi)]
        #[openapi(paths($($name),*))]
        pub(super) struct Document;

        $(
            $(#[doc = $doc])*
            #[utoipa::path(
                $method, context_path = "/_orion/v1", path = $path, tag = $tag,
                $(params($query_type),)? $(request_body = $body_type,)?
                responses(
                    (status = 200, body = $reply, description = $success)
                    $(, (status = $status, body = ErrorBody, description = $failure))*
                )
            )]
            #[allow(unused_variables, reason = "not every operation has names, a query and a body")]
            async fn $name(State(admin): Server, names: Names, request: Request) -> Result<Json<$reply>, Error> {
                let (parts, sent) = request.into_parts();
                $(let $segment = segment(&names, stringify!($segment))?;)*
                $(let $query: $query_type = reply::query(&parts.uri)?;)?
                $(let $body: $body_type = reply::body(&parts.headers, sent).await?;)?
                Ok(Json($part(&*admin)?.$call($($argument),*).await?))
            }
        )*
    };
}

orion_api::admin_operations!(handlers);

fn segment<T: FromStr<Err: Display>>(names: &Names, name: &str) -> Result<T, Error> {
    let text = names.get(name)?;
    text.parse().map_err(|error| match name {
        "operation" => invalid(format!("the operation id {text:?} is not a UUID")),
        _ => invalid(error),
    })
}

fn core(admin: &dyn Admin) -> Result<&dyn Admin, Error> {
    Ok(admin)
}

fn fleet(admin: &dyn Admin) -> Result<&dyn FleetAdmin, Error> {
    admin.fleet().ok_or_else(|| does_not("support fleets"))
}

pub(super) fn history(admin: &dyn Admin) -> Result<&dyn HistoryAdmin, Error> {
    admin.history().ok_or_else(|| does_not("support restores"))
}

pub(super) fn imports(admin: &dyn Admin) -> Result<&dyn ImportAdmin, Error> {
    admin.imports().ok_or_else(|| does_not("support imports"))
}

pub(super) fn placement(admin: &dyn Admin) -> Result<&dyn PlacementAdmin, Error> {
    admin.placement().ok_or_else(|| does_not("move databases"))
}

pub(super) fn tenants(admin: &dyn Admin) -> Result<&dyn TenantAdmin, Error> {
    admin
        .tenants()
        .ok_or_else(|| does_not("support templates, tokens and usage"))
}

pub(super) fn rollouts(admin: &dyn Admin) -> Result<&dyn RolloutAdmin, Error> {
    admin.rollouts().ok_or_else(|| does_not("support rollouts"))
}

pub(super) fn overview(admin: &dyn Admin) -> Result<&dyn OverviewAdmin, Error> {
    admin.overview().ok_or_else(|| does_not("support searches"))
}

fn does_not(what: &str) -> Error {
    Error::new(Code::NotFound, format!("this server does not {what}"))
}

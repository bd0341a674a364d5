//! The client's methods for the rows of the table of admin operations.

use super::{Client, Error};
use crate::admin::*;
use crate::{DatabaseId, DatabaseName, GroupName, NodeId, RolloutName};
use http::{HeaderMap, Method};

macro_rules! methods {
    ($(
        $(#[doc = $doc:tt])*
        $name:ident: $method:ident $path:tt in $tag:tt
            ($($segment:ident: $segment_type:ty),*)
            $(? $query:ident: $query_type:ident,)? $(+ $body:ident: $body_type:ident,)?
            -> $reply:ident by $part:ident.$call:ident($($argument:expr),*);
            200 $success:tt $(, $status:tt $failure:tt)*;
            [$($client:tt)*]
    )*) => {
        impl Client {$(
            method! {
                [$($client)*] [$(#[doc = $doc])*] $method $path ($($segment: $segment_type),*)
                ($($body: $body_type)?) $reply
            }
        )*}
    };
}

macro_rules! method {
    ([] $($rest:tt)*) => {};
    (
        [$(#[$more:meta])* $visibility:vis fn $name:ident] [$($doc:tt)*] $method:ident $path:tt
        ($($segment:ident: $segment_type:ty),*) ($($body:ident: $body_type:ident)?) $reply:ident
    ) => {
        $($doc)*
        $(#[$more])*
        $visibility async fn $name(
            &self,
            $($segment: $segment_type,)*
            $($body: &$body_type)?
        ) -> Result<$reply, Error> {
            let url = self.admin_url(&format!(concat!($path) $(, $segment = $segment)*));
            self.json(verb!($method), url, HeaderMap::new(), body!($($body)?)).await
        }
    };
}

#[rustfmt::skip]
macro_rules! verb {
    (get) => { Method::GET };
    (put) => { Method::PUT };
    (post) => { Method::POST };
    (patch) => { Method::PATCH };
    (delete) => { Method::DELETE };
}

#[rustfmt::skip]
macro_rules! body {
    () => { None::<&()> };
    ($body:ident) => { Some($body) };
}

crate::admin_operations!(methods);

//! The frame around every page: the document, the navigation and the tabs of a database.

use crate::ROOT;
use crate::session::{Scope, Session};
use crate::widgets::database_url;
use axum::Extension;
use axum::response::{Html, IntoResponse, Response};
use maud::{DOCTYPE, Markup, html};
use orion_api::DatabaseName;

/// A link's label and path, and who gets it.
type Link = (&'static str, &'static str, fn(&Scope) -> bool);

const ALL: fn(&Scope) -> bool = |_| true;
const ADMIN: fn(&Scope) -> bool = |scope| *scope == Scope::Admin;

const SECTIONS: [Link; 8] = [
    ("Overview", "", ADMIN),
    ("Databases", "databases", ALL),
    ("Schemas", "schemas", Scope::manages),
    ("Rollouts", "rollouts", ADMIN),
    ("Fleet", "fleet", ADMIN),
    ("Groups", "groups", ADMIN),
    ("Moves", "moves", ADMIN),
    ("Standbys", "standbys", ADMIN),
];
const TABS: [Link; 12] = [
    ("Summary", "", ALL),
    ("Data", "/data", ALL),
    ("Schema", "/schema", ALL),
    ("SQL", "/sql", ALL),
    ("Actions", "/actions", ALL),
    ("Connect", "/connect", ALL),
    ("Usage", "/usage", ALL),
    ("Insights", "/insights", ALL),
    ("Branches", "/branch", Scope::manages),
    ("Restore", "/restore", Scope::manages),
    ("Move", "/move", ADMIN),
    ("Settings", "/settings", Scope::manages),
];

/// The content of a page. [`crate::user::authenticate`] takes it from the response and renders it.
#[derive(Clone)]
pub(crate) struct Page {
    title: String,
    pub content: Markup,
    database: Option<DatabaseName>,
    is_live: bool,
}

impl Page {
    pub(crate) fn new(title: &str, content: Markup) -> Page {
        Page {
            title: title.to_owned(),
            content,
            database: None,
            is_live: false,
        }
    }

    /// One of the tabs of a database.
    pub(crate) fn of_database(name: &DatabaseName, tab: &str, content: Markup) -> Page {
        Page {
            database: Some(name.clone()),
            ..Page::new(&format!("{tab} · {name}"), content)
        }
    }

    /// Makes the browser refresh the page while it is visible.
    pub(crate) fn live(self) -> Page {
        Page {
            is_live: true,
            ..self
        }
    }

    /// `path` is the page's address below [`ROOT`].
    pub(crate) fn render(&self, session: &Session, path: &str) -> Html<String> {
        let body = html! {
            a.skip href="#main" { "Skip to content" }
            (sidebar(session, path))
            main #main tabindex="-1" data-live[self.is_live] {
                header.title {
                    h1 { (self.database.as_ref().map_or(self.title.as_str(), DatabaseName::as_str)) }
                    @if self.is_live { span.live { "Live" } }
                }
                @if let Some(name) = &self.database { (tabs(name, &session.scope, path)) }
                (self.content)
            }
        };
        document(&self.title, body)
    }
}

impl IntoResponse for Page {
    fn into_response(self) -> Response {
        Extension(self).into_response()
    }
}

pub(crate) fn document(title: &str, body: Markup) -> Html<String> {
    let document = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) " · Orion" }
                link rel="icon" href={ (ROOT) "/icon.svg" };
                link rel="stylesheet" href={ (ROOT) "/console.css" };
                script type="module" src={ (ROOT) "/console.js" } {}
            }
            body {
                noscript { p.notice.bad { "The console needs JavaScript." } }
                div #page { (body) }
                p #failure .notice.bad role="alert" hidden {}
            }
        }
    };
    Html(document.into_string())
}

pub(crate) fn brand() -> Markup {
    html! { .brand { "Orion" } }
}

fn sidebar(session: &Session, path: &str) -> Markup {
    let current = path.split('/').nth(1).unwrap_or_default();
    html! {
        aside {
            (brand())
            nav aria-label="Main" {
                @for (label, section, is_for) in SECTIONS {
                    @if is_for(&session.scope) {
                        a href={ (ROOT) "/" (section) } aria-current=[(section == current).then_some("page")] {
                            (label)
                        }
                    }
                }
            }
            footer {
                @if session.token.is_some() {
                    form method="post" action={ (ROOT) "/logout" } { button { "Sign out" } }
                } @else {
                    span.badge.warn { "No authentication" }
                }
                small { "v" (env!("CARGO_PKG_VERSION")) }
            }
        }
    }
}

fn tabs(name: &DatabaseName, scope: &Scope, path: &str) -> Markup {
    html! {
        nav.tabs aria-label="Database" {
            @for (label, tab, _) in TABS.iter().filter(|(.., is_for)| is_for(scope)) {
                @let url = database_url(name, tab);
                a href=(url) aria-current=[(url.strip_prefix(ROOT) == Some(path)).then_some("page")] { (label) }
            }
        }
    }
}

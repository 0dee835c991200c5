//! The dashboard's addresses. All are in one folder, so the pages link to each other by relative
//! addresses and never contain the token.

use std::{convert::Infallible, sync::Arc};

use askama::{Template, filters::escape};
use axum::{
    Form, Router,
    extract::{Query, Request, State, rejection::QueryRejection},
    middleware::{self, Next},
    response::{Html, IntoResponse, Redirect, Response, Sse},
    routing::get,
};
use belay_plugin_core::{Error, facts::snapshot::NamespacedName};
use futures::stream;
use http::{HeaderName, HeaderValue, StatusCode, Uri, header};
use serde::Deserialize;
use tokio::{runtime::Handle, sync::mpsc, task::spawn_blocking};

use crate::{
    action::{Action, Confirmation},
    answers::Answer,
    html::{Frame, render},
    live_page::{LivePage, report_slow_read},
    state::Dashboard,
};

const STYLE: &str = include_str!("../assets/style.css");
const SCRIPT: &str = include_str!("../assets/live.js");
const ICON: &str = include_str!("../assets/icon.svg");

const SECURITY_HEADERS: [(HeaderName, &str); 4] = [
    (
        header::CONTENT_SECURITY_POLICY,
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
         connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
    ),
    // This leaves out the path with the token. `no-referrer` would also hide a form's `Origin`.
    (header::REFERRER_POLICY, "strict-origin"),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (header::CACHE_CONTROL, "no-store"),
];

type DashboardState = State<Arc<Dashboard>>;

/// The query of an address, which a person may have typed.
type Parsed<T> = Result<Query<T>, QueryRejection>;

pub(super) fn router(dashboard: Arc<Dashboard>) -> Router {
    let router = Router::new()
        .route("/{token}", get(add_slash))
        .route("/{token}/", get(show_page))
        .route("/{token}/events", get(stream_events))
        .route("/{token}/style.css", get(asset("text/css; charset=utf-8", STYLE)))
        .route("/{token}/live.js", get(asset("text/javascript; charset=utf-8", SCRIPT)))
        .route("/{token}/icon.svg", get(asset("image/svg+xml", ICON)));

    let action = if dashboard.args.read_only {
        get(refuse_action).post(refuse_action)
    } else {
        get(show_plan).post(apply_plan)
    };

    router
        .route("/{token}/action", action)
        .route("/{token}/{page}", get(refuse_unknown_page))
        .layer(middleware::from_fn_with_state(dashboard.clone(), protect))
        .with_state(dashboard)
}

/// Refuses the requests that the guard does not allow, and adds [`SECURITY_HEADERS`] to every
/// response.
async fn protect(State(dashboard): DashboardState, request: Request, next: Next) -> Response {
    let verdict = dashboard.guard.check(request.method(), request.uri().path(), request.headers());
    let mut response = match verdict {
        Ok(()) => next.run(request).await,
        Err(refusal) => (StatusCode::FORBIDDEN, refusal.to_string()).into_response(),
    };

    for (name, value) in SECURITY_HEADERS {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

fn asset(
    content_type: &'static str,
    content: &'static str,
) -> impl IntoResponse + Clone + Send + Sync + 'static {
    ([(header::CONTENT_TYPE, content_type)], content)
}

async fn add_slash(uri: Uri) -> Redirect {
    Redirect::temporary(&format!("{}/", uri.path()))
}

/// The query of a page's address. Without a target, the page lists all of them.
#[derive(Deserialize)]
struct PageQuery {
    target: Option<NamespacedName>,
}

#[derive(Template)]
#[template(path = "page.html")]
struct PageTemplate {
    frame: Frame,
    target: Option<NamespacedName>,
    namespace: Option<String>,
    /// The HTML that events replace.
    content: String,
}

async fn show_page(State(dashboard): DashboardState, query: Parsed<PageQuery>) -> Response {
    let target = match query {
        Ok(Query(PageQuery { target })) => target,
        Err(rejection) => return refuse_address(&dashboard, &rejection),
    };
    let live_page = LivePage::open(dashboard.clone(), target.clone()).await;

    let title = target.as_ref().map_or_else(|| "Targets".to_owned(), NamespacedName::to_string);
    let frame = Frame::new(&dashboard, title);
    let namespace = dashboard.scope().map(str::to_owned);
    let html = live_page
        .render_html()
        .and_then(|content| render(&PageTemplate { frame, target, namespace, content }));
    to_answer(StatusCode::OK, html).into_response()
}

async fn stream_events(
    State(dashboard): DashboardState,
    Query(PageQuery { target }): Query<PageQuery>,
) -> Response {
    let (sender, mut receiver) = mpsc::channel(1);
    tokio::spawn(async move {
        let follow = async {
            let page = report_slow_read(&sender, LivePage::open(dashboard, target)).await?;
            page.follow(&sender).await
        };
        tokio::select! {
            _ = follow => {}
            () = sender.closed() => {}
        }
    });

    let events = stream::poll_fn(move |context| {
        receiver.poll_recv(context).map(|event| event.map(Ok::<_, Infallible>))
    });
    Sse::new(events).into_response()
}

async fn show_plan(State(dashboard): DashboardState, query: Parsed<Action>) -> Response {
    match query {
        Ok(Query(action)) => run_action(dashboard, action, None).await,
        Err(rejection) => refuse_address(&dashboard, &rejection),
    }
}

async fn apply_plan(
    State(dashboard): DashboardState,
    Query(action): Query<Action>,
    Form(confirmation): Form<Confirmation>,
) -> Response {
    run_action(dashboard, action, Some(confirmation)).await
}

async fn run_action(
    dashboard: Arc<Dashboard>,
    action: Action,
    confirmation: Option<Confirmation>,
) -> Response {
    // A verb cannot move between threads. On its own thread, it also finishes all its writes if the
    // person closes the tab.
    let runtime = Handle::current();
    let task = spawn_blocking(move || {
        let form = confirmation.as_ref().map(|confirmation| confirmation.form);
        let act = || {
            let page = runtime.block_on(action.run(&dashboard, confirmation));
            if let Some(form) = form
                && !page.is_final()
            {
                dashboard.answers.forget(form);
            }
            to_answer(page.status(), render(&page))
        };
        match form {
            Some(form) => dashboard.answers.answer_once(form, act),
            None => act(),
        }
    });

    let failed = |error| internal_error(&Error::other(format!("run the action: {error}")));
    task.await.unwrap_or_else(failed).into_response()
}

#[derive(Template)]
#[template(path = "refusal.html")]
struct RefusalPage<'a> {
    frame: Frame,
    why: &'a str,
}

fn refuse(dashboard: &Dashboard, status: StatusCode, title: &str, why: &str) -> Response {
    let page = RefusalPage { frame: Frame::new(dashboard, title.to_owned()), why };
    to_answer(status, render(&page)).into_response()
}

async fn refuse_action(State(dashboard): DashboardState) -> Response {
    let why = "This dashboard was started with --read-only.";
    refuse(&dashboard, StatusCode::FORBIDDEN, "Nothing was done", why)
}

async fn refuse_unknown_page(State(dashboard): DashboardState) -> Response {
    let why = "The dashboard has nothing at this address.";
    refuse(&dashboard, StatusCode::NOT_FOUND, "There is no such page", why)
}

fn refuse_address(dashboard: &Dashboard, rejection: &QueryRejection) -> Response {
    refuse(dashboard, StatusCode::BAD_REQUEST, "This address is not valid", &rejection.body_text())
}

fn to_answer(status: StatusCode, html: Result<String, Error>) -> Answer {
    match html {
        Ok(html) => (status, Html(html)),
        Err(error) => internal_error(&error),
    }
}

fn internal_error(error: &Error) -> Answer {
    let Ok(text) = escape(error, askama::filters::Html);
    (StatusCode::INTERNAL_SERVER_ERROR, Html(text.to_string()))
}

//! `dashboard`: a web page on this machine that shows the targets and acts on them.
//!
//! The server renders all HTML. `live_page` reads the cluster for a page and keeps it current.
//! `overview` and `target_page` turn what was read into the values of the templates. `action` runs
//! the other verbs. `guard` decides who may ask at all.
//!
//! This crate is internal. Its items may change in any version.

mod action;
mod answers;
mod args;
mod guard;
mod html;
mod links;
mod live_page;
mod overview;
mod permissions;
mod server;
mod state;
mod target_page;
mod words;

use std::{io, net::Ipv4Addr, sync::Arc};

use belay_plugin_core::{Error, Exit, Session};
use futures::future::LocalBoxFuture;
use tokio::net::TcpListener;

pub use self::args::DashboardArgs;
use self::{answers::Answers, guard::RequestGuard, state::Dashboard};

/// Runs the verb. The future is boxed, so that it is compiled in this crate and not in the program.
pub fn run<'a>(
    args: &'a DashboardArgs,
    session: &'a mut Session<'_>,
) -> LocalBoxFuture<'a, Result<Exit, Error>> {
    Box::pin(serve(args, session))
}

async fn serve(args: &DashboardArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    let cluster = session.cluster()?;

    let wanted_port = args.port.unwrap_or(0);
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, wanted_port))
        .await
        .map_err(|error| listen_error(wanted_port, &error))?;
    let address = listener.local_addr().map_err(|error| listen_error(wanted_port, &error))?;
    let guard = RequestGuard::new(address.port())?;

    // Only the address goes to standard output, so that a script can open it.
    session
        .out
        .print_note(format!("Open this address to see the targets of {}:", cluster.describe()))?;
    session.out.print_line(guard.address())?;
    session
        .out
        .print_note("It works with your permissions, so do not share it. Ctrl-C stops it.")?;
    session.out.flush()?;

    let dashboard = Dashboard {
        cluster,
        global: session.global.clone(),
        environment: session.out.environment.clone(),
        args: args.clone(),
        guard,
        answers: Answers::default(),
    };
    axum::serve(listener, server::router(Arc::new(dashboard)))
        .await
        .map_err(|error| Error::other(format!("serve the dashboard: {error}")))?;
    Ok(Exit::Done)
}

fn listen_error(port: u16, error: &io::Error) -> Error {
    Error::other(format!("listen on 127.0.0.1:{port}: {error}"))
        .with_hint("choose another --port, or leave it out to get a free one")
}

#[cfg(test)]
mod failure_tests;
#[cfg(test)]
#[expect(dead_code, reason = "only the core's tests use all of it")]
#[path = "../../core/src/facts/scene.rs"]
mod scene;

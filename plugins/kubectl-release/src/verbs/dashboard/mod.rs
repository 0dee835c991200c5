//! `dashboard`: a web page on this machine that shows the targets and acts on them.
//!
//! The server renders all HTML. `view` reads the cluster for a page and keeps it current, and
//! `overview` and `target` turn what was read into the values of the templates. `action` runs the
//! other verbs. `guard` decides who may ask at all.

mod action;
mod guard;
mod html;
mod links;
mod overview;
mod server;
mod target;
mod view;

use std::{net::Ipv4Addr, sync::Arc};

use clap::Args;
use jiff::Timestamp;
use tokio::net::TcpListener;

use self::guard::RequestGuard;
use super::status::Options;
use crate::{Cluster, Error, Exit, Session, cli::GlobalArgs, out::Environment, print::Style};

#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Examples:
  kubectl release dashboard -A                    show the targets of all namespaces
  kubectl release dashboard -n shop --read-only   show one namespace, without the buttons")]
pub struct DashboardArgs {
    /// Show the targets of all namespaces
    #[arg(short = 'A', long)]
    pub all_namespaces: bool,
    /// Port to listen on, at 127.0.0.1; default: any free port
    #[arg(long, value_name = "PORT")]
    pub port: Option<u16>,
    /// Only show the targets, and refuse every action
    #[arg(long)]
    pub read_only: bool,
}

/// What all requests share.
struct Dashboard {
    cluster: Cluster,
    global: GlobalArgs,
    environment: Environment,
    args: DashboardArgs,
    guard: RequestGuard,
}

impl Dashboard {
    /// The namespace of the list, or `None` for all.
    fn scope(&self) -> Option<&str> {
        self.cluster.scope(self.args.all_namespaces)
    }

    fn options(&self) -> Options {
        Options {
            now: Timestamp::now(),
            absolute_time: self.global.style.absolute_time,
            all_revisions: false,
            wide: false,
            namespace: None,
            prefix: self.global.annotation_prefix.clone(),
            style: Style::default(),
            columns: None,
        }
    }
}

pub async fn run(args: &DashboardArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    let cluster = session.cluster()?;

    let wanted_port = args.port.unwrap_or(0);
    let cannot_listen = |error| {
        Error::other(format!("listen on 127.0.0.1:{wanted_port}: {error}"))
            .hint("choose another --port, or leave it out to get a free one")
    };
    let listener =
        TcpListener::bind((Ipv4Addr::LOCALHOST, wanted_port)).await.map_err(cannot_listen)?;
    let guard = RequestGuard::new(listener.local_addr().map_err(cannot_listen)?.port())?;

    // Only the address goes to standard output, so that a script can open it.
    session.out.note(format!("Open this address to see the targets of {}:", cluster.place()))?;
    session.out.line(guard.address())?;
    session.out.note("It works with your permissions, so do not share it. Ctrl-C stops it.")?;
    session.out.flush()?;

    let dashboard = Dashboard {
        cluster,
        global: session.global.clone(),
        environment: session.out.environment.clone(),
        args: args.clone(),
        guard,
    };
    axum::serve(listener, server::router(Arc::new(dashboard)))
        .await
        .map_err(|error| Error::other(format!("serve the dashboard: {error}")))?;
    Ok(Exit::Done)
}

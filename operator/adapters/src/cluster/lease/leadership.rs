//! This process's role in the election, and a client that writes only while this process leads.

use std::{
    future::{pending, poll_fn},
    pin::pin,
    task::Poll,
};

use http::{Method, Request, Response};
use kube::{Client, client::Body};
use tokio::{sync::watch, time::Instant};
use tower::{BoxError, service_fn};

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Role {
    /// The Lease has not been read yet.
    Unknown,
    /// Another process leads.
    Standby,
    /// This process was the last to renew the Lease.
    Leader {
        /// It may write until then without another renewal.
        until: Instant,
    },
    /// This process led, and another has taken over. The state is final.
    Replaced { by: String },
}

/// A handle for following this process's role.
#[derive(Debug, Clone)]
pub struct Leadership {
    pub(super) role: watch::Receiver<Role>,
    pub(super) restores: watch::Receiver<()>,
}

/// Tells of the restores of etcd that the Lease shows.
#[derive(Debug, Clone)]
pub struct Restores(watch::Receiver<()>);

impl Restores {
    /// Waits for a restore. One that has happened since the last call counts too.
    pub async fn next(&mut self) {
        if self.0.changed().await.is_err() {
            // The election has ended, and the operator ends with it.
            pending::<()>().await;
        }
    }
}

impl Leadership {
    /// Whether this process may write now.
    pub fn is_leader(&self) -> bool {
        matches!(*self.role.borrow(), Role::Leader { until } if Instant::now() < until)
    }

    /// Follows the restores of etcd from now on.
    pub fn restores(&self) -> Restores {
        let mut restores = self.restores.clone();
        restores.mark_unchanged();
        Restores(restores)
    }

    /// Waits for a matching role. Returns `None` if the election ends first.
    pub async fn wait_for(&self, is_wanted: impl FnMut(&Role) -> bool) -> Option<Role> {
        let mut roles = self.role.clone();
        let role = roles.wait_for(is_wanted).await.ok()?;
        Some(role.clone())
    }

    /// Runs `work` while this process leads, and returns `None` once it does not. Leadership is
    /// checked on every poll, because the process may have been suspended in between.
    pub async fn while_leading<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let mut work = pin!(work);
        let work_while_leading = poll_fn(|context| {
            if !self.is_leader() {
                return Poll::Ready(None);
            }
            work.as_mut().poll(context).map(Some)
        });
        work_while_leading.await
    }

    /// Wraps `client` so that anything but a GET fails unless this process leads.
    pub fn fence(&self, client: Client) -> Client {
        let leadership = self.clone();
        let namespace = client.default_namespace().to_owned();
        let service =
            service_fn(move |request| leadership.clone().send_fenced(client.clone(), request));
        Client::new(service, namespace)
    }

    async fn send_fenced(
        self,
        client: Client,
        request: Request<Body>,
    ) -> Result<Response<Body>, BoxError> {
        if request.method() == Method::GET {
            return Ok(client.send(request).await?);
        }

        match self.while_leading(client.send(request)).await {
            Some(response) => Ok(response?),
            None => Err("the operator's Lease was not renewed in time".into()),
        }
    }
}

//! Whether this process leads, and the fence that keeps it from writing when it does not.

use std::{future::poll_fn, pin::pin, task::Poll};

use http::{Method, Request};
use kube::{Client, client::Body};
use tokio::{sync::watch, time::Instant};
use tower::{BoxError, service_fn};

/// What the election has come to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Role {
    /// The Lease has not been read yet.
    Unknown,
    /// Another process leads.
    Standby,
    /// This one was the last to hold the Lease.
    Leader {
        /// Until when it may write without another renewal.
        until: Instant,
    },
    /// It led, and another has taken over. This is final.
    Replaced {
        /// The new holder.
        by: String,
    },
}

/// A view of the election.
#[derive(Debug, Clone)]
pub struct Lead(pub(super) watch::Receiver<Role>);

impl Lead {
    /// Whether this process may write now.
    pub fn holds(&self) -> bool {
        matches!(*self.0.borrow(), Role::Leader { until } if Instant::now() < until)
    }

    /// Waits for a role; `None` if the election ends without it.
    pub async fn until(&self, is_wanted: impl FnMut(&Role) -> bool) -> Option<Role> {
        self.0.clone().wait_for(is_wanted).await.ok().map(|role| role.clone())
    }

    /// Does `work` only while this process leads. That is checked whenever it goes on, because the process
    /// may have been frozen in the middle.
    pub async fn during<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let mut work = pin!(work);
        poll_fn(
            |cx| if self.holds() { work.as_mut().poll(cx).map(Some) } else { Poll::Ready(None) },
        )
        .await
    }

    /// A client that only reads unless this process leads.
    pub fn fence(&self, client: Client) -> Client {
        let (lead, namespace) = (self.clone(), client.default_namespace().to_owned());
        let send = move |request: Request<Body>| {
            let (lead, client) = (lead.clone(), client.clone());
            async move {
                let answer = if request.method() == Method::GET {
                    client.send(request).await
                } else {
                    lead.during(client.send(request))
                        .await
                        .ok_or("the operator's Lease was not renewed in time")?
                };
                answer.map_err(BoxError::from)
            }
        };
        Client::new(service_fn(send), namespace)
    }
}

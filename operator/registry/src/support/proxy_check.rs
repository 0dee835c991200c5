//! Keeps a password that the proxy has refused from being sent again and again.
//!
//! A company's proxy often checks the password with the company's directory, which locks the
//! account after a few failures. So one request goes first, and none follows a refusal.

use std::{error::Error, time::Duration};

use belay_connect::error_chain;
use belay_engine::stored::PROXY_REFUSES_PASSWORD;
use http::StatusCode;
use tokio::{sync::Mutex, time::Instant};

/// How hyper describes a refused password, at an HTTP proxy and at a SOCKS proxy. It does not
/// export the types of these errors.
const REFUSALS: [&str; 2] = ["proxy authorization required", "credentials not accepted"];

/// The directory may only have been down, so an operator tries once more after this time.
const RETRY_AFTER: Duration = Duration::from_mins(15);

#[derive(Debug, thiserror::Error)]
#[error("{PROXY_REFUSES_PASSWORD}")]
pub struct RefusedPassword;

#[derive(Default)]
pub(super) struct ProxyCheck(Mutex<Password>);

#[derive(Default)]
enum Password {
    #[default]
    Untried,
    NotRefused,
    RefusedAt(Instant),
}

impl ProxyCheck {
    pub(super) async fn send<T, E: Error + From<RefusedPassword> + 'static>(
        &self,
        request: impl Future<Output = Result<T, E>>,
        status_of: fn(&T) -> StatusCode,
    ) -> Result<T, E> {
        let mut password = self.0.lock().await;
        // A request that tries the password keeps the lock, so that the others wait for its end.
        let trial = match *password {
            Password::RefusedAt(time) if time.elapsed() < RETRY_AFTER => {
                return Err(RefusedPassword.into());
            }
            Password::NotRefused => {
                drop(password);
                None
            }
            Password::Untried | Password::RefusedAt(_) => {
                *password = Password::NotRefused;
                Some(password)
            }
        };

        let result = request.await;
        let is_refused = match &result {
            // Plain HTTP needs no tunnel, so the proxy's answer takes the place of the server's.
            Ok(response) => status_of(response) == StatusCode::PROXY_AUTHENTICATION_REQUIRED,
            Err(error) => REFUSALS.iter().any(|words| error_chain(error).contains(words)),
        };
        if !is_refused {
            return result;
        }

        let mut password = match trial {
            Some(password) => password,
            None => self.0.lock().await,
        };
        *password = Password::RefusedAt(Instant::now());
        Err(RefusedPassword.into())
    }
}

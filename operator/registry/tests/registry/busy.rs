//! What the client repeats while a person waits for a registry that is busy.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex},
    time::Duration,
};

use belay_registry::{Image, Patience, Registry, RegistrySettings};
use belay_testkit::server::{self, Server};
use bytes::Bytes;
use http::{Request, Response, header};
use rstest::rstest;
use tokio::sync::Notify;
use tower::BoxError;

use self::Reaction::{HangUp, Silence, Status};
use crate::fake::{Body, answer, bob, demands, found, settings, word};

const TIMEOUT: Duration = Duration::from_hours(1);

#[derive(Clone, Copy)]
enum Reaction {
    Status(u16),
    HangUp,
    Silence,
}

/// The reactions to the first requests of one kind. Later ones get a good answer.
#[derive(Default)]
struct Script {
    reactions: VecDeque<Reaction>,
    requests: usize,
}

impl Script {
    fn of(reactions: &[Reaction]) -> Mutex<Self> {
        Mutex::new(Self { reactions: reactions.iter().copied().collect(), requests: 0 })
    }

    fn next(&mut self) -> Option<Reaction> {
        self.requests += 1;
        self.reactions.pop_front()
    }
}

#[derive(Default)]
struct BusyRegistry {
    /// The requests for the manifest that have no token yet.
    greetings: Mutex<Script>,
    /// The checks of the password, which name no repository.
    checks: Mutex<Script>,
    tokens: Mutex<Script>,
    /// The requests for the manifest that have a token.
    manifests: Mutex<Script>,
    fell_silent: Notify,
}

impl BusyRegistry {
    async fn respond(self: Arc<Self>, request: Request<Bytes>) -> Result<Response<Body>, BoxError> {
        let token = answer(200, &[], r#"{"token":"t"}"#);
        let (script, good_answer) = if request.uri().path() == "/token" {
            let has_scope = request.uri().query().is_some_and(|query| query.contains("scope"));
            (if has_scope { &self.tokens } else { &self.checks }, token)
        } else if request.headers().contains_key(header::AUTHORIZATION) {
            (&self.manifests, found())
        } else {
            let host = request.headers()[header::HOST].to_str().unwrap();
            (&self.greetings, demands(&format!(r#"Bearer realm="http://{host}/token""#)))
        };

        let reaction = script.lock().unwrap().next();
        match reaction {
            None => Ok(good_answer),
            Some(Status(status)) => Ok(answer(status, &[], "")),
            Some(HangUp) => Err("hang up".into()),
            Some(Silence) => {
                self.fell_silent.notify_one();
                std::future::pending().await
            }
        }
    }

    /// Checks an image with a password, and returns the first word of the result.
    async fn ask(self: &Arc<Self>) -> String {
        let registry = self.clone();
        let serve = move |stream| {
            let registry = registry.clone();
            server::http(stream, move |request| registry.clone().respond(request))
        };
        let server = Server::start(serve).await.unwrap();
        let client = Registry::new(RegistrySettings {
            patience: Some(Patience { deadline: None }),
            timeout: TIMEOUT,
            ..settings(&[&format!("http://{}", server.address)])
        });
        let client = client.unwrap();
        let image = Image::parse(&format!("{}/acme/web:v1", server.address)).unwrap();
        let credential = bob();

        let result = tokio::select! {
            result = client.head(&image, Some(&credential)) => result,
            () = self.skip_silences() => unreachable!(),
        };
        word(&result).split(' ').next().unwrap().to_owned()
    }

    /// Moves the clock past the timeout whenever a request gets no answer.
    async fn skip_silences(&self) {
        loop {
            self.fell_silent.notified().await;
            tokio::time::pause();
            tokio::time::advance(TIMEOUT).await;
            tokio::time::resume();
        }
    }
}

#[rstest]
#[case::accepted_and_limited(200, &[Status(429); 4], "found", 5)]
#[case::accepted_and_cut_off(200, &[HangUp], "found", 2)]
#[case::accepted_and_queued(200, &[Silence], "found", 2)]
#[case::accepted_but_without_a_right(200, &[Status(401)], "denied", 1)]
#[case::in_doubt_and_cut_off(400, &[HangUp], "transport", 1)]
#[case::in_doubt_and_queued(400, &[Silence], "deadline", 1)]
#[case::refused(401, &[], "denied", 0)]
#[tokio::test]
async fn only_an_accepted_password_is_sent_again(
    #[case] check: u16,
    #[case] tokens: &[Reaction],
    #[case] expected: &str,
    #[case] token_requests: usize,
) {
    let registry = Arc::new(BusyRegistry {
        checks: Script::of(&[Status(check)]),
        tokens: Script::of(tokens),
        ..BusyRegistry::default()
    });

    assert_eq!(registry.ask().await, expected);
    assert_eq!(registry.checks.lock().unwrap().requests, 1);
    assert_eq!(registry.tokens.lock().unwrap().requests, token_requests);
}

#[rstest]
#[case::once(&[], &[Silence], "found", (1, 2))]
#[case::not_twice(&[], &[Silence, Silence], "deadline", (1, 2))]
#[case::not_if_the_host_has_answered_nothing(&[Silence], &[], "deadline", (1, 0))]
#[tokio::test]
async fn a_timeout_is_repeated(
    #[case] greetings: &[Reaction],
    #[case] manifests: &[Reaction],
    #[case] expected: &str,
    #[case] requests: (usize, usize),
) {
    let registry = Arc::new(BusyRegistry {
        greetings: Script::of(greetings),
        manifests: Script::of(manifests),
        ..BusyRegistry::default()
    });

    assert_eq!(registry.ask().await, expected);
    let count = |script: &Mutex<Script>| script.lock().unwrap().requests;
    assert_eq!((count(&registry.greetings), count(&registry.manifests)), requests);
}

//! Holds answers back, so that a test can change the cluster while they are on their way.

use tokio::sync::watch;

/// Decides when the answers of [`super::Fault::HoldAfter`] arrive. Clones share their state.
#[derive(Debug, Clone, Default)]
pub struct Hold(watch::Sender<Stage>);

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Empty,
    Holding,
    Released,
}

impl Hold {
    /// Whether the server has answered a call, and the caller still waits for that answer.
    pub fn is_holding(&self) -> bool {
        *self.0.borrow() == Stage::Holding
    }

    /// Lets the held answers arrive, and all later ones at once.
    pub fn release(&self) {
        self.0.send_replace(Stage::Released);
    }

    /// Returns once the test has released the answers.
    pub(super) async fn wait(&self) {
        self.0.send_modify(|stage| {
            if *stage == Stage::Empty {
                *stage = Stage::Holding;
            }
        });

        // `self` owns the sender, so this cannot fail.
        let _ = self.0.subscribe().wait_for(|stage| *stage == Stage::Released).await;
    }
}

impl PartialEq for Hold {
    fn eq(&self, other: &Self) -> bool {
        self.0.same_channel(&other.0)
    }
}

impl Eq for Hold {}

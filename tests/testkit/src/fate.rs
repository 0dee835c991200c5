//! The scripted outcome of a pod, selected by words in its image names.
//!
//! Each fate is a sequence of container statuses. A test compares them with recordings of a real
//! kubelet.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use serde_json::{Value, json};

use crate::registry::pull;

/// A crash loop stops at this restart, which is enough for Belay's verdict.
const RESTARTS: u32 = 3;

/// The scripted outcome of a container.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fate {
    /// Runs and is ready.
    Ready,
    /// Its liveness probe restarts it, and it stays ready.
    NotLive,
    /// Is ready for a while in each round of a crash loop.
    CrashLater,
    /// Runs and never becomes ready.
    NeverReady,
    /// Exits with 1 before it is ready, again and again.
    CrashLoop,
    /// Is repeatedly OOM-killed before it is ready.
    OutOfMemory,
    /// Its entrypoint is not in the image.
    NoEntrypoint,
    /// Its image has no command.
    NoCommand,
    /// Its image violates `runAsNonRoot`.
    RunsAsRoot,
    /// Cannot be pulled.
    NoPull,
    /// Waits for a volume for ever.
    NoVolume,
}

impl Fate {
    /// Every fate, from the best to the worst.
    pub const ALL: [Self; 11] = [
        Self::Ready,
        Self::NotLive,
        Self::CrashLater,
        Self::NeverReady,
        Self::CrashLoop,
        Self::OutOfMemory,
        Self::NoEntrypoint,
        Self::NoCommand,
        Self::RunsAsRoot,
        Self::NoPull,
        Self::NoVolume,
    ];

    /// The word in an image name that selects this fate. Other images become ready.
    pub fn word(self) -> Option<&'static str> {
        Some(match self {
            Self::Ready => return None,
            Self::NotLive => "not-live",
            Self::CrashLater => "crash-later",
            Self::NeverReady => "never-ready",
            Self::CrashLoop => "crash-loop",
            Self::OutOfMemory => "out-of-memory",
            Self::NoEntrypoint => "no-entrypoint",
            Self::NoCommand => "no-command",
            Self::RunsAsRoot => "runs-as-root",
            Self::NoPull => "no-pull",
            Self::NoVolume => "no-volume",
        })
    }

    /// The statuses that the kubelet reports for the container, in order and dated now. The last
    /// one stays.
    pub fn statuses(self, name: &str, image: &str) -> Vec<Value> {
        let now = Timestamp::now().to_string();
        let pulled = match pull(image) {
            Some((pinned, _)) => pinned,
            None => image.to_owned(),
        };
        let running = json!({ "running": { "startedAt": now } });
        let creating = json!({ "waiting": { "reason": "ContainerCreating" } });
        let (round, exit) = self.round(image, &running, &now);

        let status = |restarts: u32, state: &Value| {
            let is_running = *state == running;
            let is_created = self < Self::NoCommand && *state != creating;
            // A real kubelet sometimes loses the last state, even that of the decisive restart.
            let is_lost = self == Self::NotLive && restarts == RESTARTS;
            let has_last = is_created && !is_lost && (restarts > 0 || state["waiting"].is_object());
            let last_state = match &exit {
                Some(exit) if has_last => exit.clone(),
                _ => json!({}),
            };
            json!({
                "name": name, "image": image, "restartCount": restarts,
                "imageID": if is_created { format!("testbed://{pulled}") } else { String::new() },
                "started": is_running, "ready": is_running && self < Self::NeverReady,
                "state": state,
                "lastState": last_state,
            })
        };

        let mut statuses = Vec::new();
        // Good pods start in one write, which keeps the tests fast.
        if self != Self::Ready {
            statuses.push(status(0, &creating));
        }
        let last_restart = if exit.is_some() { RESTARTS } else { 0 };
        for restarts in 0..=last_restart {
            statuses.extend(round.iter().map(|state| status(restarts, state)));
        }
        statuses
    }

    /// Returns the states that the container goes through between two restarts, and its terminated
    /// state if it restarts at all.
    fn round(self, image: &str, running: &Value, now: &str) -> (Vec<Value>, Option<Value>) {
        let exited = |code: i32, reason: &str, message: Option<&str>| {
            json!({ "terminated": {
                "exitCode": code, "reason": reason, "message": message,
                "startedAt": now, "finishedAt": now,
            }})
        };
        let back_off = waiting("CrashLoopBackOff", "back-off 40s restarting failed container");
        let crash =
            |exit: Value| (vec![running.clone(), exit.clone(), back_off.clone()], Some(exit));

        match self {
            Self::Ready | Self::NeverReady => (vec![running.clone()], None),
            Self::NotLive => (vec![running.clone()], Some(exited(0, "Completed", None))),
            Self::CrashLoop | Self::CrashLater => crash(exited(1, "Error", None)),
            Self::OutOfMemory => crash(exited(137, "OOMKilled", None)),
            Self::NoEntrypoint => {
                let error = "exec: \"/bin/server\": no such file or directory";
                let round = vec![waiting("RunContainerError", error), back_off];
                (round, Some(exited(128, "StartError", Some(error))))
            }
            Self::NoCommand => {
                (vec![waiting("CreateContainerError", "no command specified")], None)
            }
            Self::RunsAsRoot => {
                let error = "container has runAsNonRoot and image will run as root";
                (vec![waiting("CreateContainerConfigError", error)], None)
            }
            Self::NoPull => {
                let error = "manifest unknown";
                let again = format!("Back-off pulling image \"{image}\": ErrImagePull: {error}");
                (vec![waiting("ErrImagePull", error), waiting("ImagePullBackOff", &again)], None)
            }
            Self::NoVolume => (Vec::new(), None),
        }
    }

    /// The fate of a container with this image. If several words match, the worst fate wins.
    ///
    /// Version 1.666 and the build `-r666` crash-loop, for tests of registry tags, where a word
    /// would make a variant. So does podinfo 6.8, in which the tutorial plants a bug.
    pub fn of_image(image: &str) -> Self {
        let version = pull(image).map(|(_, version)| version);
        let image = version.as_deref().unwrap_or(image);
        if [":1.666.", "-r666", "/podinfo:6.8."].iter().any(|part| image.contains(part)) {
            return Self::CrashLoop;
        }
        Self::ALL
            .into_iter()
            .rev()
            .find(|fate| fate.word().is_some_and(|word| image.contains(word)))
            .unwrap_or(Self::Ready)
    }

    /// The fate of a pod's container. A word in the pod's annotation `testbed/fate` counts like one
    /// in the image, and stands for a bad setting.
    pub fn of_container(pod: &Pod, image: &str) -> Self {
        let word = pod.metadata.annotations.as_ref().and_then(|all| all.get("testbed/fate"));
        Self::of_image(image).max(word.map_or(Self::Ready, |word| Self::of_image(word)))
    }

    /// The fate of a whole pod: the worst of its containers.
    pub fn of_pod(pod: &Pod) -> Self {
        let containers = pod.spec.iter().flat_map(|spec| &spec.containers);
        containers
            .filter_map(|container| container.image.as_deref())
            .map(Self::of_image)
            .max()
            .unwrap_or(Self::Ready)
    }
}

fn waiting(reason: &str, message: &str) -> Value {
    json!({ "waiting": { "reason": reason, "message": message } })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_worst_word_wins() {
        assert_eq!(Fate::of_image("registry/app:1"), Fate::Ready);
        assert_eq!(Fate::of_image("registry/app:never-ready"), Fate::NeverReady);
        assert_eq!(Fate::of_image("registry/crash-loop:never-ready"), Fate::CrashLoop);
        assert_eq!(Fate::of_image("registry/crash-loop:no-pull"), Fate::NoPull);
    }
}

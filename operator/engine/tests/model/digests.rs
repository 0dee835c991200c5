//! Worlds that follow a fixed tag. Each version has a digest that spells it, so pods behave as they do
//! for that version.

use belay_engine::{
    history::{images, last_activation},
    observed::{Fact, SourceAnswer},
    plan::Intent,
    selection::{Pin, Versions},
};

use crate::world::{REPOSITORY, World, at};

const TAG: &str = "main";

pub(crate) fn digest_of(version: &str) -> String {
    let numbers: Vec<_> = version.split('.').map(|number| format!("{number:0>4}")).collect();
    format!("sha256:{:c<64}", numbers.concat())
}

/// The version whose digest an image names.
pub(crate) fn version_in(image: &str) -> Option<String> {
    let digits = image.split_once("@sha256:")?.1;
    let number = |index: usize| digits.get(4 * index..4 * index + 4)?.parse::<u32>().ok();
    Some(format!("{}.{}.{}", number(0)?, number(1)?, number(2)?))
}

impl World {
    /// Turns a new world into one whose chart names the fixed tag.
    pub(crate) fn follow_fixed_tag(&mut self) {
        self.annotate("repo", Some(&format!("oci://{REPOSITORY}:{TAG}")));
        self.annotate("range", None);
        self.github.clear();
        self.deployment.pods.clear();
        self.push("1.0.0");
        self.deployment.containers.iter_mut().for_each(|part| part.image = floating());
        self.touch(true);
    }

    pub(crate) fn push(&mut self, version: &str) {
        let digest = digest_of(version);
        if self.named.as_ref().is_none_or(|pin| pin.digest != digest) {
            let pin = Pin { digest, since: at(self.now) };
            self.github.extend(Versions::of_fixed_tag(TAG, pin.clone()).items);
            self.named = Some(pin);
            self.pushed.insert(version.to_owned(), self.now);
        }
        self.registry.insert(format!("{REPOSITORY}:{version}"));
        self.show_source();
    }

    /// Turns a new world into one that follows the registry's tags.
    pub(crate) fn follow_tags(&mut self) {
        self.annotate("repo", Some(&format!("oci://{REPOSITORY}")));
        if self.annotation("range").is_none() {
            self.annotate("range", Some(">=1"));
        }
        self.github.clear();
        self.publish("1.0.0", true);
    }

    /// The name that Belay gives a version.
    pub(crate) fn tag_of(&self, version: &str) -> String {
        match &self.named {
            Some(_) => format!("{TAG}@{}", &digest_of(version)[..19]),
            None if self.follows_registry() => version.to_owned(),
            None => format!("v{version}"),
        }
    }

    pub(crate) fn show_digest(&mut self, pin: Pin) {
        let answer = SourceAnswer::tags(Versions::of_fixed_tag(TAG, pin));
        self.seen.source = Fact::known(answer, at(self.now));
    }

    /// What a chart or a person writes for a version. The chart's own is 1.0.0.
    pub(crate) fn image_of(&self, version: &str) -> String {
        match (&self.named, version) {
            (None, _) => format!("{REPOSITORY}:{version}"),
            (Some(_), "1.0.0" | TAG) => floating(),
            (Some(_), _) => format!("{}@{}", floating(), digest_of(version)),
        }
    }

    /// The image that a node gets now.
    pub(crate) fn pull(&self, image: &str) -> String {
        match &self.named {
            Some(pin) if !image.contains('@') => {
                let cached = self.cached.as_deref().map(digest_of);
                format!("{image}@{}", cached.as_ref().unwrap_or(&pin.digest))
            }
            _ => image.to_owned(),
        }
    }

    /// Belay never writes the bare tag, and never starts a digest that nobody has pushed.
    pub(crate) fn check_digest(&self, intent: &Intent) -> Result<(), String> {
        let is_pinned = intent.images.iter().all(|one| version_in(&one.image).is_some());
        let is_known = self.release(&intent.release).is_some_and(|release| {
            let mut pushed = self.github.iter().filter_map(|one| one.pin.as_ref());
            last_activation(release).is_some()
                || self.has_pulled(&intent.images[0].image)
                || self.annotation("group").is_some()
                || pushed.any(|pin| images(release)[0].digest.as_ref() == Some(&pin.digest))
        });
        if self.named.is_none() || (is_pinned && is_known) {
            return Ok(());
        }
        Err(format!("no digest of the tag: {intent:?}"))
    }
}

fn floating() -> String {
    format!("{REPOSITORY}:{TAG}")
}

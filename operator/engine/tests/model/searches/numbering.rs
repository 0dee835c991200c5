//! Random sequences of releases and choices, for each way in which projects number their versions.
//!
//! The test knows the right version without comparing any: it is the last one that was published or
//! chosen and that works.

use crate::{
    deploy::{FORCED, PLAIN},
    namespace::Namespace,
    number_from_env,
    world::{Rng, World, image},
};

/// How the versions of a project begin. A counter follows.
const SCHEMES: [&str; 4] = ["7.", "1.4.", "4.0.9.", "1.6.0-r"];
const SEQUENCES: u64 = 48;
const MOVES: usize = 6;

/// A series of versions. It counts in even numbers, because the kubelet fails some odd ones.
#[derive(Clone)]
struct Series {
    start: String,
    counter: u32,
}

impl Series {
    fn tag(&self) -> String {
        format!("{}{}", self.start, self.counter)
    }
}

struct Project {
    shop: Namespace,
    rng: Rng,
    /// The version that runs, or that the running hotfix is built on.
    base: Series,
    /// The series whose next version must be deployed.
    followed: Vec<Series>,
    /// The tags that have worked, oldest first.
    ran: Vec<String>,
    /// Two rollbacks in a row would stop the updates.
    has_crashed: bool,
    log: Vec<String>,
}

impl Project {
    fn new(seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        let base = Series { start: (*rng.pick(&SCHEMES)).to_owned(), counter: 4 };
        let follows_registry = rng.roll(3) > 0;
        let names = *rng.pick(&[&["web"][..], &["web", "jobs"]]);

        let mut shop = Namespace { is_crashing: rng.roll(2) == 0, ..Namespace::default() };
        for name in names {
            let mut member = World::new(seed, false);
            member.annotate("target", Some(name));
            member.annotate("group", (names.len() > 1).then_some("shop"));
            member.annotate("range", Some(">=1"));
            if follows_registry {
                member.follow_tags();
            }
            member.github.clear();
            member.publish(&base.tag(), true);
            member.deployment.pods.clear();
            member.write_image("helm", &image(&base.tag()));
            shop.members.push(member);
        }

        let log = vec![format!("seed {seed}, registry: {follows_registry}, {names:?}")];
        let ran = vec![base.tag()];
        Self { shop, rng, followed: vec![base.clone()], base, ran, has_crashed: false, log }
    }

    fn run(&mut self) -> Result<(), String> {
        self.check("install")?;
        for count in 0..MOVES {
            let counts_builds = self.base.start.ends_with('r');
            let is_on_one_series = self.followed.len() == 1 && !self.has_crashed;
            match self.rng.roll(6) {
                0 | 1 => self.choose_hotfix(count),
                2 if !counts_builds && is_on_one_series => self.choose_longer_version(),
                3 if !counts_builds => self.choose_lower_version(),
                4 if !self.has_crashed => self.publish_crashing_version(),
                _ => self.publish(),
            }?;
        }

        if self.ran.len() > 1 {
            self.ran.pop();
            self.shop.members[0].request_rollback("by-hand", String::new(), false);
            self.check("roll back")?;
        }
        Ok(())
    }

    fn check(&mut self, step: &str) -> Result<(), String> {
        self.log.push(step.to_owned());
        self.shop.work(1_200)?;

        let expected = self.ran.last().unwrap();
        match self.shop.members.iter().find(|member| !member.runs(expected)) {
            Some(member) => Err(format!("{} runs instead of {expected}", member.image())),
            None => Ok(()),
        }
    }

    fn choose(&mut self, tag: &str, is_forced: bool) -> Result<(), String> {
        self.shop.push_image(tag);
        self.shop.deploy(0, tag, is_forced);
        self.check(&format!("deploy {tag}"))
    }

    fn choose_hotfix(&mut self, count: usize) -> Result<(), String> {
        let tags = [
            format!("fix-login{count}"),
            format!("51{count}-repair-checkout"),
            format!("{}-hotfix{count}", self.base.tag()),
        ];
        let tag = self.rng.pick(&tags).clone();
        self.ran.push(tag.clone());
        self.choose(&tag, PLAIN)
    }

    /// After 7.4, a person deploys 7.4.2. The project may go on with 7.4.4, or with 7.6.
    fn choose_longer_version(&mut self) -> Result<(), String> {
        self.base = Series { start: format!("{}.", self.base.tag()), counter: 2 };
        self.followed.push(self.base.clone());
        self.ran.push(self.base.tag());
        self.choose(&self.base.tag(), PLAIN)
    }

    fn choose_lower_version(&mut self) -> Result<(), String> {
        let lower = Series { counter: self.base.counter - 1, ..self.base.clone() };
        self.choose(&lower.tag(), FORCED)?;
        match self.shop.members[0].refusal() {
            Some(_) => Ok(()),
            None => Err("it was accepted".to_owned()),
        }
    }

    /// Publishes the next version of one series, which ends the other.
    fn next_version(&mut self) -> Series {
        let mut next = self.rng.pick(&self.followed).clone();
        next.counter += 2;
        self.shop.publish(&next.tag());
        self.followed = vec![next.clone()];
        next
    }

    fn publish(&mut self) -> Result<(), String> {
        self.base = self.next_version();
        self.ran.push(self.base.tag());
        self.has_crashed = false;
        self.check(&format!("publish {}", self.base.tag()))
    }

    fn publish_crashing_version(&mut self) -> Result<(), String> {
        let tag = self.next_version().tag();
        self.shop.members[0].crashing.insert(image(&tag));
        self.has_crashed = true;
        self.check(&format!("publish the crashing {tag}"))
    }
}

#[test]
fn the_last_version_that_works_runs_however_versions_are_numbered() {
    // There are far fewer of these sequences to draw than of those in which all features meet.
    let sequences = number_from_env("BELAY_MODEL_SEQUENCES").unwrap_or_default() / 10;
    let mut failures = Vec::new();
    for seed in 1..=sequences.max(SEQUENCES) {
        let mut project = Project::new(seed);
        if let Err(error) = project.run() {
            failures.push(format!("{}: {error}", project.log.join("; ")));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

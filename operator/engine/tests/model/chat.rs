//! What a chat reads while things go wrong. The snapshots are meant to be read as a person on call
//! would read them.

use std::{fmt::Write as _, time::Duration};

use belay_engine::{
    notification::{Backlog, Chat, Format, NotificationBody},
    observed::Observed,
    plan::Plan,
};
use rstest::rstest;
use serde_json::json;

use crate::{
    events::events_between,
    kubelet::{Application, LocalFault, Outage},
    namespace::{HOUR, Namespace},
    scenarios::world,
    strategy::Strategy,
    world::{World, at, image},
};

const NEW: &str = "1.1.0";

/// A webhook with the format `text`.
#[derive(Default)]
pub(crate) struct Channel {
    backlog: Backlog,
    chat: Chat,
    now: i64,
    messages: String,
}

impl Channel {
    /// Queues the events of one reconcile.
    pub(crate) fn record(&mut self, before: &Observed, world: &World, plan: &Plan) {
        self.send_until(world.now);
        for event in events_between(
            before,
            &world.observed,
            world.name(),
            plan,
            &world.settings,
            at(world.now),
        ) {
            let due = self.clock() + Format::Text.delay_for(&event);
            self.backlog.push(event, due);
        }
    }

    fn clock(&self) -> Duration {
        Duration::from_secs(self.now.unsigned_abs())
    }

    fn send_until(&mut self, end: i64) {
        while self.now < end && !self.backlog.is_empty() {
            let events = self.backlog.take_batch(self.clock());
            if let Some(body) = NotificationBody::new(Format::Text, None, &events, &mut self.chat) {
                let time = at(self.now).strftime("%H:%M:%S");
                writeln!(self.messages, "{time} {}", json!(body)["text"].as_str().unwrap())
                    .unwrap();
            }
            self.now += 1;
        }
        self.now = end;
    }
}

impl Namespace {
    /// Closes the channel, and returns its messages.
    pub(crate) fn read_chat(&mut self) -> String {
        let mut channel = self.chat.take().unwrap();
        channel.send_until(self.now());
        channel.messages
    }
}

fn set_up(world: &mut World) {
    world.annotate("bake", Some("120s"));
    world.deployment.rollouts.strategy = Some(Strategy::RollingUpdate);
    world.deployment.application = Application { start_seconds: 20, ..Application::default() };
}

fn single() -> Namespace {
    let mut web = world(&[]);
    set_up(&mut web);
    Namespace { members: vec![web], ..Namespace::default() }
}

fn group() -> Namespace {
    let mut group = Namespace::with(|_| {});
    group.members[..2].iter_mut().for_each(set_up);
    group
}

fn update(shop: &mut Namespace) {
    shop.publish(NEW);
}

fn crash(shop: &mut Namespace) {
    shop.members[0].crashing.insert(image(NEW));
    shop.publish(NEW);
}

fn two_crashes_and_a_fix(shop: &mut Namespace) {
    for version in ["1.0.5", "1.0.15", NEW] {
        shop.publish(version);
        shop.work(HOUR).unwrap();
    }
    shop.members[0].annotate("allow", Some("v1.1.0"));
}

fn full_cluster(shop: &mut Namespace) {
    shop.members[0].has_no_room = true;
    shop.publish(NEW);
    shop.work(2 * HOUR).unwrap();
    shop.members[0].has_no_room = false;
}

fn pull_limit(shop: &mut Namespace) {
    shop.annotate("fail-fast", None);
    shop.members[0].local_faults.push(LocalFault::PullLimit(image(NEW)));
    shop.publish(NEW);
    shop.work(2 * HOUR).unwrap();
    shop.members[0].local_faults.clear();
}

fn outage_in_the_bake(shop: &mut Namespace) {
    shop.publish(NEW);
    shop.work(100).unwrap();
    shop.have_outage(Outage::Crash, 300).unwrap();
}

fn chosen_versions(shop: &mut Namespace) {
    shop.push_image("1.0.0-hotfix");
    shop.push_image("1.0.5");
    for tag in ["1.0.0-hotfix", "1.0.5"] {
        let is_forced = false;
        shop.deploy(0, tag, is_forced);
        shop.work(HOUR).unwrap();
    }
}

fn scale_up(shop: &mut Namespace) {
    shop.publish(NEW);
    shop.work(HOUR).unwrap();
    shop.members[0].deployment.application.start_seconds = 200;
    shop.members[0].scale_to(10);
}

#[test]
fn a_chat_does_not_say_that_one_version_serves_while_the_members_differ() {
    let mut shop = group();
    shop.annotate("fail-fast", None);
    shop.work(HOUR).unwrap();
    shop.chat = Some(Channel::default());

    crash(&mut shop);
    shop.work(300).unwrap();

    let chat = shop.read_chat();
    assert!(
        chat.contains("`v1.0.0` still serves in `web`") && !chat.contains(" serves."),
        "{chat}"
    );
}

#[rstest]
#[case::by_default(None, "Belay goes back by itself at 09:11 UTC")]
#[case::on_failure_stop(Some("stop"), "the update fails at 09:11 UTC")]
fn members_that_crash_alike_get_one_line_with_what_follows(
    #[case] on_failure: Option<&str>,
    #[case] outcome: &str,
) {
    let mut shop = group();
    shop.annotate("fail-fast", None);
    shop.annotate("on-failure", on_failure);
    shop.work(HOUR).unwrap();
    shop.chat = Some(Channel::default());

    shop.members[1].crashing.insert(image(NEW));
    crash(&mut shop);
    shop.work(300).unwrap();

    let chat = shop.read_chat();
    let [line] = chat.lines().collect::<Vec<_>>()[..] else { panic!("{chat}") };
    assert!(line.contains("`v1.0.0` still serves") && line.contains(outcome), "{chat}");
    assert!(!line.contains("`jobs` is set to"), "{chat}");
}

#[rstest]
#[case("update", update)]
#[case("crash", crash)]
#[case("two_crashes_and_a_fix", two_crashes_and_a_fix)]
#[case("full_cluster", full_cluster)]
#[case("pull_limit", pull_limit)]
#[case("outage_in_the_bake", outage_in_the_bake)]
#[case("chosen_versions", chosen_versions)]
#[case("scale_up", scale_up)]
fn each_turn_of_events_is_told_once(#[case] name: &str, #[case] story: fn(&mut Namespace)) {
    let [single, group] = [single(), group()].map(|mut shop| {
        shop.work(HOUR).unwrap();
        shop.chat = Some(Channel::default());
        story(&mut shop);
        shop.work(8 * HOUR).unwrap();
        shop.read_chat()
    });

    insta::assert_snapshot!(name, format!("One target:\n{single}\nA group:\n{group}"));
}

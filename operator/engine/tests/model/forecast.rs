//! Compares each definite forecast with what the operator then deploys.
//!
//! The comparison runs on a copy of the namespace, so it does not change the sequence around it.

use belay_api::{release::Verdict, target::Gate};
use belay_engine::{
    history::{activations, is_under_way, verdict},
    plan::{
        forecast::{
            Change, Delay, Forecast, Next, StoredMember, StoredTarget, forecast, needs_own_allow,
        },
        foresee_deploy, foresee_rollback,
    },
    stored::deploy::RefusalKind,
};
use rstest::rstest;

use crate::{
    namespace::Namespace,
    promises::WINDOW,
    scenarios::world,
    world::{Rng, World, at, image},
};

/// A verb of the plugin, with the model's name for a version.
#[derive(Debug, Clone, Copy)]
enum Verb<'a> {
    Approve(&'a str),
    Reject(&'a str),
    Hold,
    Resume,
    Allow(&'a str),
    Deploy(&'a str),
    Rollback,
}

impl World {
    fn to_stored(&self) -> StoredMember {
        StoredMember {
            name: self.name().to_owned(),
            workload: self.deployment.facts(),
            target: self.target().cloned(),
            releases: self.observed.releases.value().unwrap().clone(),
            rollbacks: self.rollbacks().to_vec(),
        }
    }

    fn failures(&self) -> usize {
        let runs = self.releases().flat_map(activations);
        runs.filter(|run| verdict(run) == Some(Verdict::Failed)).count()
    }

    fn is_busy(&self) -> bool {
        self.condition("Progressing").is_some_and(|(status, _)| status == "True")
            || self.rollbacks().iter().any(is_under_way)
    }
}

impl Namespace {
    fn fork(&self) -> Self {
        Self {
            members: self.members.clone(),
            jobs: self.jobs.clone(),
            is_frozen: self.is_frozen,
            ledger: self.ledger.clone(),
            ..Self::default()
        }
    }

    fn foresee(&self, index: usize, change: Change<'_>) -> Forecast {
        let own = &self.members[index];
        let stored = StoredTarget {
            namespace: own.observed.namespace.clone(),
            prefix: own.settings.prefix.clone(),
            is_frozen: self.is_frozen,
            published: Ok(own.settings.to_published("pod")),
            own: own.to_stored(),
            others: self.peers(index).map(World::to_stored).collect(),
        };
        forecast(&stored, change, at(self.now()))
    }

    /// Asks for the forecast of a verb, and then makes its writes. Returns `None` if the plugin
    /// would refuse the verb.
    fn run_verb(&mut self, index: usize, verb: Verb<'_>) -> Option<Forecast> {
        let own = &self.members[index];
        own.log(|| format!("on a copy: {verb:?}"));
        let group = self.group_of(index);
        let now = at(self.now());

        let foreseen;
        match verb {
            Verb::Approve(version) => {
                let change = Change::Approve { version: &own.tag_of(version), skips_window: false };
                foreseen = self.foresee(index, change);
                let place = own.approvable().iter().position(|listed| listed == version)?;
                self.approve(index, place, false).then_some(())?;
            }
            Verb::Reject(version) => {
                foreseen = self.foresee(index, Change::Reject { version: &own.tag_of(version) });
                let place = own.rejectable().iter().position(|listed| listed == version)?;
                self.reject(index, place).then_some(())?;
            }
            Verb::Hold => {
                foreseen = self.foresee(index, Change::Hold);
                self.members[index].annotate("held-by", None);
                self.members[index].annotate("hold", Some("true"));
            }
            Verb::Resume => {
                let change = Change::Resume { ends_hold: true, allow: None, adopt: None };
                foreseen = self.foresee(index, change);
                self.members[index].annotate("hold", None);
            }
            Verb::Allow(version) => {
                let tag = own.tag_of(version);
                let change = Change::Resume { ends_hold: false, allow: Some(&tag), adopt: None };
                foreseen = self.foresee(index, change);
                self.allow(index, version, &tag)?;
            }
            Verb::Deploy(version) => {
                let typed = if own.mutable_tag.is_some() {
                    own.tag_of(version)
                } else {
                    version.to_owned()
                };
                for member in group.iter().map(|member| &self.members[*member]) {
                    let choice = foresee_deploy(&member.observed, &member.settings, now, &typed);
                    (!choice.ok()?.images.is_empty()).then_some(())?;
                }
                foreseen = self.foresee(index, Change::Deploy { tag: &typed, is_forced: true });
                self.deploy(index, version, true);
            }
            Verb::Rollback => {
                let route = foresee_rollback(&own.observed, &own.settings, now, None, false);
                let to = route.ok()?.to.ok()?;
                (!own.rollbacks().iter().any(is_under_way)).then_some(())?;
                let change = Change::Rollback { to: &to, is_forced: false, holds: false };
                foreseen = self.foresee(index, change);
                self.members[index].request_rollback("on-a-copy", to, false);
            }
        }
        Some(foreseen)
    }

    /// `resume --allow --keep-hold`. Returns `None` if the operator would first have to clear an
    /// earlier use.
    fn allow(&mut self, index: usize, version: &str, tag: &str) -> Option<()> {
        for other in self.group_of(index) {
            let member = &mut self.members[other];
            (member.annotation("allow") != Some(tag)).then_some(())?;
            if other == index || needs_own_allow(&member.target()?.status, tag) {
                member.annotate("allow", Some(tag));
            }
        }
        self.undo_rejection(index, version);
        Some(())
    }

    /// The version of the group's first update since `updates` was cleared.
    fn first_update(&self, index: usize) -> Option<&str> {
        let group = self.group_of(index);
        let mut updates = self.updates.iter();
        updates.find(|(member, _)| group.contains(member)).map(|(_, version)| version.as_str())
    }

    /// Lets migrations succeed and rollouts end, but stops at the first update.
    fn work_until_update(&mut self, index: usize) -> Result<(), String> {
        for round in 0..40 {
            self.work(2 * round)?;
            let is_busy = self.group_of(index).iter().any(|member| self.members[*member].is_busy());
            if self.first_update(index).is_some() || (round > 0 && !is_busy) {
                break;
            }
            self.end_jobs(true);
        }
        Ok(())
    }

    /// Lets each delay of a forecast pass, and returns the version that the operator then deploys.
    fn play(&mut self, index: usize, foreseen: &Forecast) -> Result<Option<String>, String> {
        self.work_until_update(index)?;

        if foreseen.delays.iter().any(|delay| matches!(delay, Delay::Hold { .. } | Delay::Freeze)) {
            if let Some(version) = self.first_update(index) {
                return Ok(Some(format!("{version}, in spite of the hold")));
            }
            self.is_frozen = false;
            self.annotate("hold", None);
            self.work_until_update(index)?;
        }

        if let Some(Delay::Window { opens }) = foreseen.delays.last()
            && self.now() < opens.timestamp().as_second()
        {
            self.work(opens.timestamp().as_second() - self.now() - 1)?;
            if let Some(version) = self.first_update(index) {
                return Ok(Some(format!("{version}, before the window")));
            }
            self.work_until_update(index)?;
        }
        Ok(self.first_update(index).map(str::to_owned))
    }

    /// Runs a verb on a copy. Returns its forecast if that was definite, and has come true.
    fn compare(&self, index: usize, verb: Verb<'_>) -> Result<Option<Forecast>, String> {
        let mut copy = self.fork();
        // A forecast knows neither what the operator has yet to see, nor the trouble to come.
        for member in &mut copy.members {
            member.end_outages();
            member.trouble.clear();
            member.forget_memory();
        }
        copy.work(0)?;
        copy.updates.clear();

        let failures = |shop: &Self| shop.members.iter().map(World::failures).sum::<usize>();
        let failures_before = failures(&copy);
        let is_failing =
            copy.members.iter().any(|member| member.is_busy() && !member.deployment.serves());
        let Some(foreseen) = copy.run_verb(index, verb) else { return Ok(None) };
        let expected = match &foreseen.next {
            Next::Unknown(_) => return Ok(None),
            Next::Update(update) => Some(update.version.as_str()),
            _ => None,
        };

        let start = copy.now();
        let deployed = copy.play(index, &foreseen)?;
        if deployed.as_deref() == expected {
            return Ok(Some(foreseen));
        }

        // A forecast holds if the rollouts succeed, and the registry has the image.
        let has_failed = failures(&copy) > failures_before
            || is_failing
            || copy.members.iter().any(|member| member.is_busy() && !member.deployment.serves());
        let lacks_image = expected.is_some_and(|version| copy.lacks_image(version));
        // It does not say for how long a rollout takes, or when a wait ends by itself.
        let is_timed = |key| copy.members[index].annotation(key).is_some();
        let has_rolled_out =
            foreseen.delays.iter().any(|delay| matches!(delay, Delay::Rollout | Delay::Rollback));
        let has_wait_ended = matches!(&foreseen.next, Next::Waiting(all) if all.iter().any(|waiting| {
            matches!(waiting.gate, Gate::Age | Gate::Blocked | Gate::WaitingForImage)
        })) && copy.now() > start + 2;
        if has_failed
            || lacks_image
            || has_wait_ended
            || (has_rolled_out && (is_timed("window") || is_timed("min-age")))
        {
            return Ok(None);
        }
        Err(format!("after {verb:?}, {deployed:?} was deployed, against {foreseen:?}"))
    }

    fn lacks_image(&self, version: &str) -> bool {
        self.members.iter().any(|member| {
            let mut candidates =
                member.target().into_iter().flat_map(|record| &record.status.candidates);
            member.refusal() == Some(RefusalKind::Image)
                || candidates.any(|candidate| {
                    candidate.tag == version
                        && matches!(
                            candidate.known_gate(),
                            Some(Gate::WaitingForImage | Gate::TagMoved)
                        )
                })
        })
    }

    /// Compares the forecast of a random verb.
    pub(crate) fn check_forecast(&mut self, rng: &mut Rng) -> Result<(), String> {
        let index = rng.roll(self.members.len());
        let pushed = self.members[index].pushed.keys().nth_back(rng.roll(2)).cloned();
        let version = pushed.as_deref().unwrap_or("1.0.0");
        let verb = *rng.pick(&[
            Verb::Approve(version),
            Verb::Reject(version),
            Verb::Hold,
            Verb::Resume,
            Verb::Allow(version),
            Verb::Deploy(version),
            Verb::Rollback,
        ]);

        let Some(foreseen) = self.compare(index, verb)? else { return Ok(()) };
        let subject = if self.peers(index).next().is_some() { "a group" } else { "a target" };
        let outcome = if matches!(foreseen.next, Next::Update(_)) { "an update" } else { "rest" };
        self.members[index].cover(&format!("forecast of {outcome} of {subject}"));
        Ok(())
    }
}

fn alone(change: fn(&mut World)) -> Namespace {
    let mut web = world(&[]);
    change(&mut web);
    let mut shop = Namespace { members: vec![web], ..Namespace::default() };
    shop.work(100).unwrap();
    shop
}

fn with_range(member: &mut World) {
    member.annotate("range", Some("^1"));
}

fn as_is(_: &mut Namespace) {}

fn held(shop: &mut Namespace) {
    shop.members[0].annotate("hold", Some("true"));
}

fn baking(shop: &mut Namespace) {
    shop.annotate("bake", Some("10m"));
    shop.publish("1.0.1");
    shop.work(20).unwrap();
}

fn needs_approval(shop: &mut Namespace) {
    shop.annotate("approval", Some("all"));
}

/// 1.2.0 is approved during a hold, and 1.0.2 is not.
fn approved_and_held(shop: &mut Namespace) {
    needs_approval(shop);
    shop.publish("1.0.2");
    shop.publish("1.2.0");
    shop.work(10).unwrap();
    held(shop);
    assert!(shop.approve(0, 0, false));
}

fn outside_the_window(shop: &mut Namespace) {
    shop.annotate("window", Some(WINDOW));
}

fn crashed(shop: &mut Namespace) {
    shop.annotate("fail-fast", Some("true"));
    shop.members.iter_mut().for_each(|member| _ = member.crashing.insert(image("1.2.0")));
    shop.publish("1.2.0");
    shop.work(900).unwrap();
    shop.members.iter_mut().for_each(|member| member.crashing.clear());
}

/// Each situation ends with the release of 1.0.2 and 1.2.0.
#[rstest]
#[case::resume(held, Verb::Resume, Some("1.2.0"))]
#[case::hold(baking, Verb::Hold, Some("1.2.0"))]
#[case::reject_starts_the_one_below(baking, Verb::Reject("1.2.0"), Some("1.0.2"))]
#[case::reject_before_the_window(outside_the_window, Verb::Reject("1.2.0"), Some("1.0.2"))]
#[case::rollback_lets_the_next_start(baking, Verb::Rollback, Some("1.2.0"))]
#[case::rollback_blocks_what_ran(as_is, Verb::Rollback, None)]
#[case::approve(needs_approval, Verb::Approve("1.0.2"), Some("1.0.2"))]
#[case::approve_below_an_approved_one(approved_and_held, Verb::Approve("1.0.2"), Some("1.2.0"))]
#[case::allow(crashed, Verb::Allow("1.2.0"), Some("1.2.0"))]
#[case::deploy(held, Verb::Deploy("1.0.2"), Some("1.0.2"))]
fn a_forecast_names_the_version_that_starts(
    #[values(alone, Namespace::with, Namespace::with_twins)] create: fn(
        fn(&mut World),
    ) -> Namespace,
    #[values(with_range, World::follow_tags)] source: fn(&mut World),
    #[case] prepare: fn(&mut Namespace),
    #[case] verb: Verb<'_>,
    #[case] expected: Option<&str>,
) {
    let mut shop = create(source);
    prepare(&mut shop);
    shop.publish("1.0.2");
    shop.publish("1.2.0");
    shop.work(100).unwrap();

    let foreseen = shop.compare(0, verb).unwrap().unwrap();

    let version = match &foreseen.next {
        Next::Update(update) => Some(update.version.trim_start_matches('v')),
        _ => None,
    };
    assert_eq!(version, expected, "{foreseen:?}");
}

#[test]
fn a_forecast_sees_the_one_member_that_differs_from_its_twin() {
    let mut shop = Namespace::with_twins(|_| {});
    shop.members[2].annotate("hold", Some("true"));
    shop.publish("1.2.0");
    shop.work(100).unwrap();

    let foreseen = shop.foresee(0, Change::None);
    assert_eq!(foreseen.delays, [Delay::Hold { member: Some("mails".to_owned()) }]);
}

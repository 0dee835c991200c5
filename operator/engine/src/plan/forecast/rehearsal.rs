//! Reconciles the members of a group until an update begins, and lets each delay pass.

use std::{
    collections::BTreeMap,
    ops::ControlFlow::{self, Break, Continue},
    sync::Arc,
};

use belay_api::{
    annotations::{AnnotationKey, ImageCheck, Mode},
    target::{Gate, Note, ProgressingReason, StalledReason},
};
use jiff::{SignedDuration, Timestamp};

use super::{
    Change, Delay, Forecast, Next, StoredMember, StoredTarget, Update, WaitingVersion,
    change::end_hold,
    member::Member,
    source::{lacks_image, may_be_too_young},
};
use crate::{
    annotations::stops_updates,
    group::Group,
    history::{images, tag},
    observed::{DryRun, Neighbours, ReleaseLimit},
    plan::{ApplyReason, Intent, Lookup, Plan, Step, plan, target_view::Target},
    settings::Settings,
    support::time,
};

/// A rollback and the update after it take about a hundred plans.
const MAX_PLANS_PER_MEMBER: usize = 600;
const SECOND: SignedDuration = SignedDuration::from_secs(1);

pub(super) struct Rehearsal<'a> {
    /// The objects before the change.
    pub(super) stored: &'a StoredTarget,
    pub(super) change: Change<'a>,
    /// In the order of [`StoredTarget::members`].
    pub(super) members: Vec<Member>,
    pub(super) settings: &'a Settings,
    group: Arc<Group>,
    dry_runs: BTreeMap<String, Arc<DryRun>>,
    is_frozen: bool,
    start: Timestamp,
    now: Timestamp,
    delays: Vec<Delay>,
    plans_left: usize,
    /// Why the stored objects leave open whether a version starts, by version.
    doubts: BTreeMap<String, String>,
    pub(super) is_manual: bool,
    checks_images: bool,
}

impl<'a> Rehearsal<'a> {
    /// Fails with the answer if that needs no plan.
    pub(super) fn new(
        stored: &'a StoredTarget,
        settings: &'a Settings,
        change: Change<'a>,
        now: Timestamp,
    ) -> Result<Self, Next> {
        let observed = stored.observe(now);
        let target =
            Target::new(&observed, settings, now).map_err(|why| Next::Unknown(why.to_string()))?;
        if target.settings.mode == Mode::Observe {
            let mode = || format!("Belay only observes {}, because of its mode", stored.own.name);
            return Err(Next::Observed(target.why_read_only().unwrap_or_else(mode)));
        }

        let members = stored.members().map(|member| {
            let observed = stored.observe_member(member, Arc::clone(&target.neighbours.group), now);
            let mut changed = member.clone();
            change.make(&mut changed, stored, now);
            Member::new(changed, observed, change, settings, now)
        });
        let members: Vec<_> = members.collect();

        Ok(Self {
            stored,
            change,
            plans_left: MAX_PLANS_PER_MEMBER.saturating_mul(members.len()),
            members,
            group: Arc::default(),
            dry_runs: BTreeMap::new(),
            is_frozen: stored.is_frozen || stored.own.reports_freeze(),
            start: now,
            now,
            delays: Vec::new(),
            doubts: doubts_about_age(&target, change),
            is_manual: target.settings.is_manual,
            checks_images: target.settings.image_check == ImageCheck::Required,
            settings,
        })
    }

    pub(super) fn run(mut self) -> Forecast {
        let next = loop {
            if let Break(next) = self.come_to_rest() {
                break next;
            }
            if !self.let_time_pass() && !self.end_delay() {
                break self.conclude();
            }
        };
        Forecast { delays: self.delays, next }
    }

    /// What a member's last plan has seen.
    pub(super) fn target<'t>(&'t self, member: &'t Member) -> Option<Target<'t>> {
        Target::new(&member.observed, self.settings, self.now).ok()
    }

    fn come_to_rest(&mut self) -> ControlFlow<Next> {
        let mut has_changed = true;
        while has_changed {
            has_changed = false;
            for index in 0..self.members.len() {
                while self.reconcile(index)? {
                    has_changed = true;
                }
            }
        }
        Continue(())
    }

    /// Continues with whether the plan has written or learned anything.
    fn reconcile(&mut self, index: usize) -> ControlFlow<Next, bool> {
        let Some(plans_left) = self.plans_left.checked_sub(1) else {
            return Break(Next::Unknown("too much must happen first".to_owned()));
        };
        self.plans_left = plans_left;

        let neighbours = self.neighbours(index);
        let member = &mut self.members[index];
        member.observe(neighbours, self.now);
        member.observed.automation.dry_runs.clone_from(&self.dry_runs);
        let plan = plan(&member.observed, self.settings, self.now);

        // An operator that may run no migration stalls at the same gate.
        if self.settings.migrations
            && let Some(version) = migrates_to(&plan)
        {
            return Break(self.begin_update(version, true));
        }
        if let Some(Step::Apply(intent)) = &plan.step {
            if !member.accepts(intent, self.settings, self.now) {
                return Continue(true);
            }
            self.note_apply(index, intent)?;
        }

        let mut has_changed = self.members[index].write(&plan, self.settings, self.now);
        for lookup in &plan.lookups {
            has_changed |= match lookup {
                Lookup::DryRun { target, intent } => self.dry_run(target, intent),
                _ => self.members[index].answer(lookup, self.now),
            };
        }
        Continue(has_changed)
    }

    fn neighbours(&mut self, index: usize) -> Neighbours {
        if self.stored.is_in_group() && self.members.iter().any(|member| member.peer.is_none()) {
            let peers = self.members.iter_mut().map(|member| {
                let prefix = &self.settings.prefix;
                Arc::clone(member.peer.get_or_insert_with(|| member.stored.to_peer(prefix)))
            });
            self.group = Group::new(peers.collect()).into();
        }

        let earlier = self.members[index].observed.neighbours.value().cloned();
        Neighbours {
            group: Arc::clone(&self.group),
            is_frozen: self.is_frozen,
            // With an unknown limit, the plan deletes no Release.
            release_limit: ReleaseLimit::Unknown { reason: String::new() },
            ..earlier.unwrap_or_default()
        }
    }

    fn dry_run(&mut self, name: &str, intent: &Intent) -> bool {
        let mut members = self.members.iter_mut();
        let Some(member) = members.find(|member| member.stored.name == name) else { return false };

        self.dry_runs.remove(name);
        if member.accepts(intent, self.settings, self.now) {
            let accepted = DryRun { intent: intent.clone(), at: self.now };
            self.dry_runs.insert(name.to_owned(), accepted.into());
        }
        true
    }

    /// Breaks if the apply is an update. Any other apply delays the next update.
    fn note_apply(&mut self, index: usize, intent: &Intent) -> ControlFlow<Next> {
        let release = self.members[index].stored.release_mut(&intent.release);
        let version = release.map(|release| tag(release).to_owned()).unwrap_or_default();
        match intent.reason {
            ApplyReason::Update => return Break(self.begin_update(&version, false)),
            ApplyReason::Rollback => self.add_delay(Delay::Rollback),
            ApplyReason::Restore | ApplyReason::Repair | ApplyReason::FirstPin => {
                self.add_delay(Delay::Rollout);
            }
        }
        Continue(())
    }

    fn begin_update(&self, version: &str, migrates: bool) -> Next {
        if let Some(trouble) = self.stored.members().find_map(|member| self.trouble_of(member)) {
            return Next::Unknown(format!("{version} is next, but {trouble}"));
        }
        if let Some(doubt) = self.doubts.get(version) {
            return Next::Unknown(doubt.clone());
        }

        let is_checked = |member: &StoredMember| {
            member.release_of(version).is_some_and(|release| !images(release).is_empty())
                && !member.candidate(version).is_some_and(lacks_image)
        };
        let needs_image = self.checks_images && !self.stored.members().all(is_checked);
        Next::Update(Update { version: version.to_owned(), migrates, needs_image })
    }

    /// What has stopped the operator, if its cause lies outside the stored objects.
    fn trouble_of(&self, member: &StoredMember) -> Option<String> {
        let name = &member.name;
        let needs_source = !self.change.is_deploy();
        if let Some(stall) = member.stall() {
            let is_rehearsed = stall.is_ended_by_update()
                || matches!(
                    stall,
                    StalledReason::ChangedByPerson
                        | StalledReason::BreakerOpen
                        | StalledReason::CannotCompare
                )
                || (stall == StalledReason::SourceUnavailable && !needs_source);
            if !is_rehearsed {
                return Some(format!("{name} is stalled ({stall})"));
            }
        }

        if needs_source && member.has_note(Note::SourceUnread) {
            return Some(format!("the operator cannot read the source of {name}"));
        }
        let progress = member.reason_of("Progressing")?.parse();
        (progress == Ok(ProgressingReason::CouldNotFreeze))
            .then(|| format!("the operator cannot pause the ScaledObject of {name}"))
    }

    fn add_delay(&mut self, delay: Delay) {
        let is_part_of_rollback = delay == Delay::Rollout && self.delays.contains(&Delay::Rollback);
        if !is_part_of_rollback && !self.delays.contains(&delay) {
            self.delays.push(delay);
        }
    }

    /// Lets the rollouts that are under way come closer to their end. Returns whether time passed.
    fn let_time_pass(&mut self) -> bool {
        let soon = time::after_signed(self.now, SECOND);
        let mut next = None;
        let mut delay = None;
        for member in &mut self.members {
            if member.is_rolling_back() {
                delay = Some(Delay::Rollback);
            } else if member.is_rolling_out() {
                delay.get_or_insert(Delay::Rollout);
            } else if member.wake != Some(soon) {
                continue;
            }

            let is_busy = member.is_rolling_back() || member.is_rolling_out();
            let has_finished = is_busy && member.finish_rollout(self.now);
            if let Some(wake) = if has_finished { Some(soon) } else { member.wake } {
                time::keep_earliest(&mut next, wake);
            }
        }

        let Some(next) = next else { return false };
        if let Some(delay) = delay {
            self.add_delay(delay);
        }
        // A plan may poll every few seconds during a long bake, so the steps grow.
        let step = time::between(self.start, self.now) / 4;
        self.now = time::whole_second(next.max(soon).max(time::after_signed(self.now, step)));
        true
    }

    /// Ends the holds and the freeze, or else opens the window, if a version waits only for that.
    /// Returns whether one did.
    fn end_delay(&mut self) -> bool {
        let waiting = self.waiting_versions();
        let is_at = |gate| waiting.iter().any(|version| version.gate == gate);
        let is_selected = |version: &WaitingVersion| {
            version.gate > Gate::Window && version.gate != Gate::WaitingForGroup
        };
        if waiting.iter().any(is_selected) {
            return false;
        }

        if is_at(Gate::Hold) {
            return self.end_holds();
        }
        let is_first_window =
            !self.delays.iter().any(|delay| matches!(delay, Delay::Window { .. }));
        is_at(Gate::Window) && is_first_window && self.open_window().is_some()
    }

    fn end_holds(&mut self) -> bool {
        let prefix = &self.stored.prefix;
        let mut ended = Vec::new();
        for member in &mut self.members {
            let hold = member.stored.workload.annotation(prefix, AnnotationKey::Hold);
            if hold.is_some_and(stops_updates) {
                end_hold(&mut member.stored, prefix);
                member.peer = None;
                let name = Some(member.stored.name.clone());
                ended.push(Delay::Hold {
                    member: name.filter(|name| *name != self.stored.own.name),
                });
            }
        }
        if std::mem::take(&mut self.is_frozen) {
            ended.push(Delay::Freeze);
        }

        let has_ended_one = !ended.is_empty();
        for delay in ended {
            self.add_delay(delay);
        }
        has_ended_one
    }

    fn open_window(&mut self) -> Option<()> {
        let target = self.target(self.members.first()?)?;
        let opens = target.settings.window.as_ref()?.closed_until(self.now)?;

        self.now = opens.timestamp();
        self.start = self.now;
        self.add_delay(Delay::Window { opens });
        Some(())
    }
}

/// The version whose migration the plan is about to begin, or waits for.
fn migrates_to(plan: &Plan) -> Option<&str> {
    // A plan with a step may only repeat the stored candidates.
    if plan.step.is_some() {
        return None;
    }

    let status = plan.status.as_ref()?;
    let mut candidates = status.candidates.iter();
    let migrating =
        candidates.find(|candidate| candidate.known_gate() == Some(Gate::WaitingForMigration))?;
    Some(&migrating.tag)
}

fn doubts_about_age(target: &Target<'_>, change: Change<'_>) -> BTreeMap<String, String> {
    let candidates = target.stored_candidates().iter();
    candidates
        .filter(|candidate| !change.is_deploy() && may_be_too_young(target, candidate))
        .map(|candidate| {
            let version = &candidate.tag;
            (version.clone(), format!("{version} is next, but may still be younger than min-age"))
        })
        .collect()
}

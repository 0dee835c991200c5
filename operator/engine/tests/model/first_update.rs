//! Helm releases, whose first update waits until `belay` has checked them.

use belay_engine::{
    annotations::HELM_RELEASE_NAME,
    plan::{ApplyReason, Plan, Step},
};

use crate::{
    namespace::{HOUR, Namespace},
    world::World,
};

impl World {
    pub(crate) fn install_with_helm(&mut self) {
        self.deployment.annotations.insert(HELM_RELEASE_NAME.to_owned(), "shop".to_owned());
    }
}

impl Namespace {
    /// Nothing may begin the first update of a namespace while a member of the group is unchecked.
    pub(crate) fn check_first_update(&mut self, index: usize, plan: &Plan) -> Result<(), String> {
        let is_update = matches!(&plan.step, Some(Step::Apply(intent))
            if matches!(intent.reason, ApplyReason::Update | ApplyReason::FirstPin));
        let is_migration =
            matches!(plan.step, Some(Step::WriteJob(_))) && self.jobs.started.is_empty();
        if self.ledger.has_begun_updates || !(is_update || is_migration) {
            return Ok(());
        }

        let group: Vec<_> =
            self.group_of(index).into_iter().map(|other| &self.members[other]).collect();
        let says_who_migrates = group.iter().any(|member| {
            ["before", "hooks", "approval", "mode"]
                .iter()
                .any(|name| member.annotation(name).is_some())
        });
        for member in group {
            let is_checked = match member.annotation("checked") {
                Some(seen) => seen == "no-hook" || says_who_migrates,
                None => false,
            };
            if member.deployment.annotations.contains_key(HELM_RELEASE_NAME) && !is_checked {
                return Err(format!("{} is unchecked: {:?}", member.name(), plan.step));
            }
        }
        self.ledger.has_begun_updates |= is_update;
        Ok(())
    }
}

#[test]
fn a_group_waits_for_its_last_member_and_any_member_can_say_who_migrates() {
    let mut group = Namespace::with(World::install_with_helm);
    group.members[0].annotate("checked", Some("hook"));
    group.members[1].annotate("hooks", Some("skip"));
    group.members[1].annotate("checked", Some("hook"));
    group.publish("1.1.0");
    group.work(HOUR).unwrap();
    assert_eq!(group.versions(), ["1.0.0"; 3]);
    let waiting = &group.members[0].target().unwrap().status.candidates[0];
    assert!(waiting.message.as_ref().unwrap().starts_with("for report of its group, no install"));

    group.members[2].annotate("checked", Some("not-seen"));
    group.work(HOUR).unwrap();
    assert_eq!(group.versions(), ["1.1.0"; 3]);
}

#[test]
fn a_new_member_of_an_updated_group_does_not_wait() {
    let mut group = Namespace::with(|_| {});
    group.members[1].annotate("group", None);
    group.members[1].install_with_helm();
    group.publish("1.1.0");
    group.work(HOUR).unwrap();
    assert_eq!(group.versions(), ["1.1.0", "1.0.0", "1.1.0"]);

    group.members[1].annotate("group", Some("shop"));
    group.work(HOUR).unwrap();
    assert_eq!(group.versions(), ["1.1.0"; 3]);
}

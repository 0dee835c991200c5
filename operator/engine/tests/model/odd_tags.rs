//! After a person has deployed a tag that is no release, the next release follows, or the target
//! says why it does not.

use std::sync::Arc;

use belay_api::conditions::find;
use rstest::rstest;
use serde_json::Value;

use crate::{
    deploy::{FORCED, PLAIN, alone, group},
    namespace::Namespace,
    scenarios::ready,
    searches,
    world::{World, image, value_mut},
};

impl World {
    /// What the target says about a release that it does not deploy.
    fn note(&self) -> &str {
        let note = find(&self.target().unwrap().status.conditions, "NextReleaseUnclear");
        note.map_or("", |note| &note.message)
    }

    /// Gives the record of a chosen tag its oldest shape.
    fn record_as_old_operator(&mut self, counts_as: &str) {
        self.rewrite_record(counts_as, None);
    }

    fn rewrite_record(&mut self, counts_as: &str, existed: Option<&str>) {
        let release_tag = (!self.follows_registry()).then(|| format!("v{counts_as}"));
        for release in value_mut(&mut self.observed.releases) {
            let annotations = Arc::make_mut(release).metadata.annotations.get_or_insert_default();
            let Some(text) = annotations.get_mut("belay.dev/chosen") else { continue };

            let mut record: Value = serde_json::from_str(text).unwrap();
            record["release"] = existed.into();
            record["countsAs"] =
                serde_json::json!({ "imageTag": counts_as, "releaseTag": release_tag });
            *text = record.to_string();
        }
        self.touch(false);
    }
}

impl Namespace {
    fn choose(&mut self, tag: &str) {
        self.push_image(tag);
        assert_eq!(self.outcome_of(tag, PLAIN), tag);
    }

    fn outcome_of_release(&mut self, version: &str) -> &str {
        self.publish(version);
        self.outcome()
    }
}

#[rstest]
fn two_releases_follow_a_ticket_or_a_date(
    #[values(alone(), searches(group()))] mut shop: Namespace,
    #[values(
        "517-repair-checkout",
        "517",
        "2026-12-24",
        "hotfix-2026.12.24",
        "sha-8123456",
        "8123456"
    )]
    tag: &str,
) {
    shop.annotate("range", Some(">=1"));
    shop.choose(tag);
    assert_eq!(shop.outcome(), tag);

    for version in ["1.0.1", "1.1.0"] {
        assert_eq!(shop.outcome_of_release(version), version);
    }
}

#[rstest]
fn a_chosen_tag_of_another_form_is_not_called_skipped_while_it_runs(
    #[values("1.0.0-hotfix", "1.1.0-pr12")] tag: &str,
) {
    let mut shop = group();
    shop.annotate("range", Some("^1"));
    shop.publish(tag);
    shop.choose(tag);

    let candidates = &shop.members[0].target().unwrap().status.candidates;
    let running = candidates.iter().find(|candidate| candidate.tag == tag).unwrap();
    assert_eq!(running.message.as_deref(), Some("it runs"));
}

#[test]
fn a_migration_runs_although_its_template_has_a_ticket() {
    let mut shop = group();
    shop.choose("517-repair-checkout");
    shop.jobs.template = vec![image("517-repair-checkout")];

    assert_eq!(shop.outcome_of_release("1.0.1"), "1.0.1");
}

#[rstest]
fn a_release_replaces_its_preview(#[values(alone(), searches(group()))] mut shop: Namespace) {
    shop.choose("1.1.0-pr12");
    assert_eq!(shop.outcome_of_release("1.0.1"), "1.1.0-pr12");
    assert_eq!(shop.outcome_of_release("1.1.0"), "1.1.0");
}

#[rstest]
fn a_crashing_preview_does_not_block_its_release(
    #[values(alone(), searches(group()))] mut shop: Namespace,
) {
    shop.push_image("1.1.0-pr12");
    shop.members[0].crashing.insert(image("1.1.0-pr12"));
    assert_eq!(shop.outcome_of("1.1.0-pr12", PLAIN), "1.0.0");

    assert_eq!(shop.outcome_of_release("1.1.0"), "1.1.0");
}

#[rstest]
#[case::released(Namespace::publish)]
#[case::only_pushed(Namespace::push_image)]
fn a_release_that_existed_does_not_replace_a_fix_on_top_of_it(
    #[values(alone(), searches(group()))] mut shop: Namespace,
    #[case] exist: fn(&mut Namespace, &str),
) {
    shop.is_frozen = true;
    exist(&mut shop, "1.1.0");
    shop.push_image("1.1.0-hotfix");
    assert_eq!(shop.outcome_of("1.1.0-hotfix", FORCED), "1.1.0-hotfix");
    shop.is_frozen = false;

    assert_eq!(shop.outcome_of_release("1.1.0"), "1.1.0-hotfix");
    assert_eq!(shop.outcome_of_release("1.1.1"), "1.1.1");
}

#[rstest]
fn a_preview_that_an_older_belay_recorded_stays_and_the_target_says_so(
    #[values(alone(), searches(group()))] mut shop: Namespace,
) {
    shop.choose("1.1.0-pr12");
    shop.members.iter_mut().for_each(|member| member.record_as_old_operator("1.1.0"));

    assert_eq!(shop.outcome_of_release("1.1.0"), "1.1.0-pr12");
    let advised = shop.members[0].tag_of("1.1.0");
    let note = shop.members[0].note();
    assert!(note.contains("kubectl release deploy web") && note.ends_with(&advised), "{note}");
    assert_eq!(shop.outcome_of("1.1.0", PLAIN), "1.1.0");
}

#[rstest]
fn a_ticket_that_an_older_belay_took_for_a_version_needs_one_command(
    #[values(alone(), searches(group()))] mut shop: Namespace,
) {
    let ticket = "517-repair-checkout";
    shop.choose(ticket);
    shop.members.iter_mut().for_each(|member| member.record_as_old_operator("517.0.0"));

    assert_eq!(shop.outcome_of_release("1.0.1"), ticket);
    let note = shop.members[0].note();
    assert!(note.contains("kubectl release deploy web") && note.ends_with(ticket), "{note}");

    shop.deploy(0, ticket, PLAIN);
    assert_eq!(shop.outcome(), "1.0.1");
    assert_eq!(shop.outcome_of_release("1.0.2"), "1.0.2");
}

/// A stored record counts 1.0.0.2 as 1.0.0, so that 1.0.1 would follow it, but not 1.0.0.4.
#[rstest]
fn a_version_that_an_older_belay_cut_short_gets_no_new_kind_of_update_without_a_command(
    #[values(&["1.0.0.2"], &["1.0.0.2", "fix.login"])] chosen: &[&str],
    #[values(true, false)] is_advice_followed: bool,
) {
    let mut shop = group();
    for tag in chosen {
        shop.choose(tag);
    }
    shop.members.iter_mut().for_each(|member| member.rewrite_record("1.0.0", Some("Existed")));
    let running = chosen[chosen.len() - 1];

    assert_eq!(shop.outcome_of_release("1.0.0.4"), running);
    let note = shop.members[0].note();
    assert!(note.contains("kubectl release deploy web") && note.ends_with(running), "{note}");
    shop.push_image("1.0.0.1");
    assert_eq!(shop.outcome_of("1.0.0.1", FORCED), running);

    if is_advice_followed {
        assert_eq!(shop.outcome_of(running, PLAIN), "1.0.0.4");
    }
    assert_eq!(shop.outcome_of_release("1.0.1"), "1.0.1");
}

#[test]
fn a_short_tag_that_stands_for_a_longer_one_is_not_deployed() {
    let mut shop = group();
    shop.choose("1.0.0.2");

    shop.publish("1.0.1");
    assert_eq!(shop.outcome_of_release("1.0.1.0"), "1.0.1.0");
}

#[rstest]
fn a_rollback_to_a_hotfix_blocks_only_the_versions_above_it(
    #[values(alone(), searches(group()))] mut shop: Namespace,
    #[values("517-repair-checkout", "fix.login")] hotfix: &str,
) {
    shop.choose(hotfix);
    shop.members[0].crashing.insert(image("1.2.0"));
    shop.publish("1.1.0");
    assert_eq!(shop.outcome_of_release("1.2.0"), hotfix);

    assert_eq!(shop.outcome_of_release("1.0.1"), "1.0.1");
}

#[rstest]
#[case("^1", "2.0.0", "^2")]
#[case("~1.0", "2.0.0", "~2.0")]
#[case(">=1, <2", "2.0.0-hotfix", "^2")]
fn a_version_above_the_range_names_a_range_that_works(
    #[values(alone(), searches(group()))] mut shop: Namespace,
    #[case] range: &str,
    #[case] tag: &str,
    #[case] advised: &str,
) {
    shop.annotate("range", Some(range));
    shop.choose(tag);
    assert_eq!(shop.outcome_of_release("2.0.1"), tag);

    let note = shop.members[0].note();
    assert!(note.starts_with(tag) && note.ends_with(&format!("'{advised}'")), "{note}");
    assert_eq!(ready(&shop.members[0]), "Ready");

    shop.annotate("range", Some(advised));
    assert_eq!(shop.outcome(), "2.0.1");
    assert_eq!(shop.members[0].note(), "");
}

#[rstest]
#[case("517-repair-checkout", true)]
#[case("2026-12-24", true)]
#[case("SHOP-2041", true)]
#[case("1.0.0-urgent", true)]
#[case("517-repair-checkout", false)]
#[case("2026-12-24", false)]
#[case("SHOP-2041", false)]
fn one_step_leads_on_from_a_hotfix_in_the_chart_of_a_rebuilt_cluster(
    #[case] hotfix: &str,
    #[case] follows_registry: bool,
    #[values("^1", ">=1", "")] range: &str,
) {
    let mut web = World::new(3, false);
    if follows_registry {
        web.follow_tags();
        web.publish(hotfix, true);
    }
    // A registry needs a range, so it keeps the one that it has.
    if !range.is_empty() {
        web.annotate("range", Some(range));
    }
    web.registry.insert(image(hotfix));
    web.deployment.pods.clear();
    web.write_image("helm", &image(hotfix));
    let mut shop = Namespace { members: vec![web], ..Namespace::default() };
    assert_eq!(shop.outcome_of_release("1.0.1"), hotfix);

    let conditions = &shop.members[0].target().unwrap().status.conditions;
    let names_step =
        |message: &str| message.contains("kubectl release deploy") && message.contains("1.0.1");
    assert!(conditions.iter().any(|condition| names_step(&condition.message)), "{conditions:#?}");

    assert_eq!(shop.outcome_of("1.0.1", PLAIN), "1.0.1");
    assert_eq!(shop.outcome_of_release("1.0.2"), "1.0.2");
}

#[rstest]
fn releases_with_a_suffix_lead_on_from_a_ticket_too(#[values("-r4", "-alpine")] suffix: &str) {
    let mut web = World::new(3, false);
    web.follow_tags();
    web.github.clear();
    web.publish("517-repair-checkout", true);
    web.deployment.pods.clear();
    web.write_image("helm", &image("517-repair-checkout"));
    let mut shop = Namespace { members: vec![web], ..Namespace::default() };
    let [newest, next] = ["1.0.1", "1.0.2"].map(|version| format!("{version}{suffix}"));

    shop.outcome_of_release(&newest);
    assert!(shop.members[0].note().ends_with(&newest), "{}", shop.members[0].note());

    assert_eq!(shop.outcome_of(&newest, PLAIN), newest);
    assert_eq!(shop.outcome_of_release(&next), next);
}

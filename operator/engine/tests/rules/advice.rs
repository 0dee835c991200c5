//! Follows each advice that names a value for `repo`, `range`, `tag-pattern` or `tag-template`, as
//! it is printed, and then publishes two more releases.
//!
//! | where the advice is made | for |
//! | --- | --- |
//! | `selection/other_form.rs` | a new base image, and a hotfix |
//! | `selection/dead_end.rs`, `selection/mismatch.rs` | a short tag, a name or a commit |
//! | `selection/gates.rs` | a hotfix or a commit that is no GitHub release |
//! | `plan/decide/advance.rs` | a running tag without a version |
//! | `plan/prepare/image.rs` | an image that a GitHub release does not have |
//!
//! The kubectl plugin tests its own advice, which is in `values` and `outdated`. The post-renderer
//! only repeats the settings of another workload.

use belay_api::{AnnotationPrefix, annotations::AnnotationKey, conditions::find};
use belay_engine::{
    observed::{Fact, ImageAnswer, SourceAnswer},
    selection::{
        Pin, RunningImage, SelectionContext, Shortlist, SourceQuery, TagFilter, Versions, select,
    },
};
use rstest::rstest;

use self::Publisher::{GitHub, Registry};
use crate::{
    ask::query,
    case::{Case, HOUR, at, digest, image},
    selection::settings,
    versions::tags::{following, list_only},
};

#[derive(Clone, Copy)]
enum Publisher {
    /// It pushes tags, and `TAG@LETTER` is a new image under an old tag.
    Registry,
    /// It publishes `RELEASE=IMAGE_TAG`.
    GitHub,
}

/// A workload, and all that its publisher has pushed.
struct Story {
    case: Case,
    publisher: Publisher,
    tags: Vec<&'static str>,
}

impl Story {
    /// `annotations` are words of the form `NAME=VALUE`.
    fn new(publisher: Publisher, annotations: &str, running: &'static str) -> Self {
        let annotations = pairs(annotations);
        let mut case = following(running, &annotations);
        if let GitHub = publisher {
            case.annotate(AnnotationKey::Repo, "acme/web");
            *case.github() = Versions::default();
        }
        case.serve(running, 'a');
        Self { case, publisher, tags: vec![running] }
    }

    /// Publishes each word, lets Belay work, and returns the image tag of the last one.
    fn publish(&mut self, words: &'static str) -> String {
        let mut image_tag = String::new();
        for word in words.split(' ') {
            image_tag = match (self.publisher, word.split_once(['=', '@'])) {
                (GitHub, Some((release, tag))) => self.release(release, tag),
                (Registry, Some((tag, letter))) => self.push_again(tag, letter),
                (_, None) => {
                    self.tags.push(word);
                    word.to_owned()
                }
            };
        }
        self.work();
        image_tag
    }

    fn release(&mut self, release: &str, image_tag: &str) -> String {
        let images = self.case.registry.clone();
        self.case.publish(release);
        self.case.github().items.last_mut().unwrap().commit = Some("0b3e8d1c".repeat(5));
        self.case.registry = images;
        self.case.serve(image_tag, 'a');
        image_tag.to_owned()
    }

    fn push_again(&mut self, tag: &str, letter: &str) -> String {
        let digest = digest(letter.parse().unwrap());
        let pinned = format!("{tag}@{digest}");
        let answer = ImageAnswer::Present {
            digest: Some(digest.clone()),
            missing_platforms: Vec::new(),
            built: None,
            details: Some(Box::default()),
        };
        self.case.registry.extend([tag, &pinned].map(|name| (image(name), answer.clone())));

        let now = at(self.case.now);
        let versions = Versions::from_mutable_tag(tag, Pin { digest, since: now });
        self.case.observed.source = Fact::known(SourceAnswer::from_tags(versions), now);
        pinned
    }

    fn work(&mut self) {
        match query(&mut self.case) {
            Some(SourceQuery::Tags(query)) if query.mutable_tag.is_none() => {
                list_only(&mut self.case, &self.tags);
            }
            // After an hour, Belay stops waiting for a missing image, and says that instead.
            _ => drop(self.case.work(HOUR / 2)),
        }
    }

    /// What `status` says about the next release: a stall, a note, or why a tag is passed over.
    fn message(&mut self) -> String {
        let status = self.case.status();
        let conditions = ["Stalled", "NextReleaseUnclear"]
            .into_iter()
            .filter_map(|name| find(&status.conditions, name))
            .filter(|condition| condition.status == "True")
            .map(|condition| condition.message.clone());
        let candidates = status.candidates.iter().filter_map(|candidate| candidate.message.clone());
        let mut messages = conditions.chain(candidates.filter(|text| text.contains("belay.dev/")));
        messages.next().unwrap_or_default()
    }

    /// Checks that Belay gives this advice, and does what it says.
    fn follow(&mut self, advice: &str) {
        let message = self.message();
        assert!(message.contains(advice), "{message}");

        let key = |word: &str| word.strip_prefix("belay.dev/").unwrap().parse().unwrap();
        let words: Vec<_> = advice.split(' ').filter(|word| *word != "and").collect();
        let (name, value, removed) = match words[..] {
            ["set", name, "to", value] | ["set", name, "to", _, "or", value] => {
                (name, value, &[][..])
            }
            ["set", name, "to", value, "remove", ref removed @ ..] => (name, value, removed),
            _ => panic!("{advice} is no advice"),
        };
        self.case.annotate(key(name), value.trim_matches('\''));
        for name in removed {
            self.case.strip(key(name));
        }
    }
}

fn pairs(words: &str) -> Vec<(&str, &str)> {
    words.split(' ').filter_map(|word| word.split_once('=')).collect()
}

#[rstest]
#[case::alpine(
    Registry, "range=^3", "3.4.0-alpine3.19", "3.5.0-alpine3.21 3.5.0-alpine3.22 3.5.0-alpine 3.5.0",
    "set belay.dev/tag-template to {version}-alpine3.22", ["3.5.1-alpine3.22", "3.6.0-alpine3.22"]
)]
#[case::debian_among_other_editions(
    Registry, "range=^3", "3.4.0-slim-buster",
    "3.5.0-slim-bullseye 3.5.0-slim-bookworm 3.5.0-windows 3.5.0-zulu 3.5.0-bookworm",
    "set belay.dev/tag-template to {version}-slim-bookworm", ["3.5.1-slim-bookworm", "3.6.0-slim-bookworm"]
)]
#[case::edition_on_a_new_base(
    Registry, "range=^3", "3.4.0-community-jammy", "3.5.0-community-noble 3.6.0-enterprise-jammy",
    "set belay.dev/tag-template to {version}-community-noble", ["3.6.0-community-noble", "3.6.1-community-noble"]
)]
#[case::base_dropped(
    Registry, "range=^3", "v3.4.0-ubi8", "v3.5.0 v3.6.0",
    "set belay.dev/tag-template to v{version}", ["v3.6.1", "v3.7.0"]
)]
#[case::runtime_kept(
    Registry, "range=^3", "3.4.0-jdk17-focal", "3.5.0-jdk17-noble 3.5.0-jdk21-noble",
    "set belay.dev/tag-template to {version}-jdk17-noble", ["3.5.1-jdk17-noble", "3.6.0-jdk17-noble"]
)]
#[case::build_number(
    Registry, "range=^3", "3.4.0-debian-11-r21", "3.4.1-debian-12-r5 3.5.0-debian-12-r5 3.5.0-debian-12 3.5.0",
    "set belay.dev/tag-pattern to {version}-debian-12-r{build}", ["3.5.1-debian-12-r0", "3.5.1-debian-12-r1"]
)]
#[case::dated_build(
    Registry, "range=^3", "3.4-jammy-20250101", "3.5-noble-20250301",
    "set belay.dev/tag-pattern to {version}-noble-{build}", ["3.5-noble-20250401", "3.6-noble-20250501"]
)]
#[case::own_pattern(
    Registry, "tag-pattern=v?{version}", "3.4.0-alpine3.19", "3.5.0-alpine3.22",
    "set belay.dev/tag-pattern to {version}-alpine3.22", ["3.5.1-alpine3.22", "4.0.0-alpine3.22"]
)]
#[case::template_outlives_its_base(
    Registry, "range=^3 tag-template={version}-alpine3.22", "3.6.0-alpine3.22", "3.7.0-alpine3.23",
    "set belay.dev/tag-template to {version}-alpine3.23", ["3.7.1-alpine3.23", "3.8.0-alpine3.23"]
)]
#[case::pattern_outlives_its_base(
    Registry, "range=^3 tag-pattern={version}-debian-12-r{build}", "3.6.0-debian-12-r2", "3.7.0-debian-13-r4",
    "set belay.dev/tag-pattern to {version}-debian-13-r{build}", ["3.7.1-debian-13-r0", "3.8.0-debian-13-r1"]
)]
#[case::template_with_a_build_number(
    Registry, "range=^3 tag-template={version}-debian-12-r5", "3.5.0-debian-12-r5", "3.5.1-debian-12-r0",
    "set belay.dev/tag-pattern to {version}-debian-12-r{build} and remove belay.dev/tag-template",
    ["3.5.1-debian-12-r1", "3.6.0-debian-12-r0"]
)]
#[case::hotfix(
    Registry, "range=^3", "3.4.0-hotfix", "3.4.0 3.4.1 3.5.0 3.6.0-rc.1",
    "set belay.dev/tag-template to {version}", ["3.5.1", "3.6.0"]
)]
#[case::numbered_hotfix_of_a_variant(
    Registry, "range=^3", "3.4.0-hotfix.2-alpine", "3.4.1-alpine 3.4.1",
    "set belay.dev/tag-template to {version}-alpine", ["3.4.2-alpine", "3.5.0-alpine"]
)]
#[case::security_fix(
    Registry, "range=^3", "3.4.0-security-01", "3.4.1 3.4.2-patch1",
    "set belay.dev/tag-template to {version}", ["3.4.2", "3.5.0"]
)]
#[case::named_hotfix(
    Registry, "range=^3", "3.4.0-fix-checkout", "3.4.1",
    "set belay.dev/tag-template to {version}", ["3.4.2", "3.5.0"]
)]
#[case::hotfix_of_an_edition(
    Registry, "range=^3", "3.4.0-hotfix-gpu", "3.4.1-gpu 3.4.1",
    "set belay.dev/tag-template to {version}-gpu", ["3.4.2-gpu", "3.5.0-gpu"]
)]
#[case::hotfix_as_a_prefix(
    Registry, "range=^3", "hotfix-3.4.0", "3.4.1",
    "set belay.dev/tag-template to {version}", ["3.4.2", "3.5.0"]
)]
#[case::hotfix_with_own_pattern(
    Registry, "tag-pattern=v{version}", "v3.4.0-hotfix", "v3.4.1",
    "set belay.dev/tag-template to v{version}", ["v3.4.2", "v3.5.0"]
)]
#[case::hotfix_without_a_release(
    GitHub, "", "3.4.0-alpine-hotfix2", "v3.4.0=3.4.0-alpine v3.4.1=3.4.1-alpine",
    "set belay.dev/tag-template to {version}-alpine", ["v3.4.2=3.4.2-alpine", "v3.5.0=3.5.0-alpine"]
)]
#[case::range_within_one_number(
    Registry, "range=^14", "14-bookworm", "14.3-bookworm 15-bookworm",
    "set belay.dev/repo to oci://ghcr.io/acme/web:14-bookworm and remove belay.dev/range",
    ["14-bookworm@b", "14-bookworm@c"]
)]
#[case::range_within_two_numbers(
    Registry, "range=~3.4", "3.4", "3.4.7 3.5",
    "set belay.dev/repo to oci://ghcr.io/acme/web:3.4 and remove belay.dev/range", ["3.4@b", "3.4@c"]
)]
#[case::patches_of_two_numbers(
    Registry, "range=^3", "3.4-alpine", "3.4.7-alpine",
    "set belay.dev/repo to oci://ghcr.io/acme/web:3.4-alpine and remove belay.dev/range",
    ["3.4-alpine@b", "3.4-alpine@c"]
)]
#[case::name(
    Registry, "range=^3 tag-pattern=v{version}", "stable", "v4.0.0",
    "set belay.dev/repo to oci://ghcr.io/acme/web:stable and remove belay.dev/range and belay.dev/tag-pattern",
    ["stable@b", "stable@c"]
)]
#[case::commit(
    Registry, "range=*", "sha-4f1c9a2", "sha-0b3e8d1",
    "set belay.dev/repo to oci://ghcr.io/acme/web:main and remove belay.dev/range", ["main@b", "main@c"]
)]
#[case::no_version_in_a_registry(
    Registry, "tag-pattern=v{version}", "latest", "v3.4.0",
    "set belay.dev/range to '>=3.4.0'", ["v3.4.1", "v4.0.0"]
)]
#[case::no_version_on_github(
    GitHub, "", "latest", "v3.4.0=3.4.0",
    "set belay.dev/range to '>=3.4.0'", ["v3.4.1=3.4.1", "v4.0.0=4.0.0"]
)]
#[case::image_with_v(
    GitHub, "range=^3", "latest", "v3.4.0=v3.4.0",
    "set belay.dev/tag-template to v{version}", ["v3.4.1=v3.4.1", "v3.5.0=v3.5.0"]
)]
#[case::dash_for_plus(
    GitHub, "", "3.4.0-slim", "v3.4.1+b1=3.4.1-b1-slim",
    "set belay.dev/tag-template to {dashed}-slim", ["v3.4.2+b1=3.4.2-b1-slim", "v3.5.0+b2=3.5.0-b2-slim"]
)]
#[case::nothing_after_plus(
    GitHub, "", "3.4.0-slim", "v3.4.1+b1=3.4.1-slim",
    "set belay.dev/tag-template to {dashed}-slim or {release}-slim",
    ["v3.4.2+b1=3.4.2-slim", "v3.5.0+b2=3.5.0-slim"]
)]
fn two_more_releases_deploy_after_each_advice(
    #[case] publisher: Publisher,
    #[case] annotations: &str,
    #[case] running: &'static str,
    #[case] published: &'static str,
    #[case] advice: &str,
    #[case] later: [&'static str; 2],
) {
    let mut story = Story::new(publisher, annotations, running);
    story.publish(published);
    assert_eq!(story.case.live(), image(running));

    story.follow(advice);
    if let Some((mutable_tag, _)) = later[0].split_once('@') {
        story.case.pods_run(&[Some('a'); 2]);
        story.push_again(mutable_tag, "a");
    }
    story.work();

    for release in later {
        let image_tag = story.publish(release);
        assert_eq!(story.case.live(), image(&image_tag), "{:#?}", story.case.status());
        assert_eq!(story.case.stalled(), None);
    }
}

/// These messages describe a value without naming it, because only the user knows the facts.
#[rstest]
#[case::unknown_build_word(
    Registry, "range=^3", "3.4.0-corp.1", "3.4.0-corp.2", "end with {build}",
    "tag-pattern={version}-corp.{build}", ["3.4.1-corp.1", "3.4.1-corp.2"]
)]
#[case::floating_variant(
    Registry, "range=^3", "slim", "3.4.0-slim 3.4.0", "{version} in place of the version",
    "tag-template={version}-slim", ["3.4.1-slim", "3.5.0-slim"]
)]
#[case::commit_after_the_version(
    GitHub, "", "3.4.0-4f1c9a2", "v3.4.1=3.4.1-0b3e8d1", "{short-commit} or {commit} in its place",
    "tag-template={version}-{short-commit}", ["v3.4.2=3.4.2-0b3e8d1", "v3.5.0=3.5.0-0b3e8d1"]
)]
fn two_more_releases_deploy_with_a_value_that_a_message_describes(
    #[case] publisher: Publisher,
    #[case] annotations: &str,
    #[case] running: &'static str,
    #[case] published: &'static str,
    #[case] words: &str,
    #[case] setting: &str,
    #[case] later: [&'static str; 2],
) {
    let mut story = Story::new(publisher, annotations, running);
    story.publish(published);
    let (name, value) = setting.split_once('=').unwrap();
    let message = story.message();
    assert!(message.contains(words) && message.contains(name), "{message}");

    story.case.annotate(name.parse().unwrap(), value);
    for release in later {
        let image_tag = story.publish(release);
        assert_eq!(story.case.live(), image(&image_tag), "{:#?}", story.case.status());
    }
}

#[rstest]
#[case::edition("3.4.0-community", "3.5.0-enterprise 3.6.0-enterprise", "3.6.0-enterprise")]
#[case::edition_or_none("3.4.0-oss", "3.5.0 3.6.0", "3.6.0")]
#[case::edition_with_builds("3.4.0-ce.0", "3.5.0-ee.0 3.6.0-ee.1", "3.6.0-ee.1")]
#[case::plain_to_edition("3.4.0", "3.5.0-pro 3.6.0-pro", "3.6.0-pro")]
#[case::channel("3.4.0-lts", "3.5.0 3.6.0", "3.6.0")]
#[case::database("3.4.0-pg15", "3.5.0-pg17", "3.5.0-pg17")]
#[case::older_base("3.4.0-alpine3.22", "3.5.0-alpine3.21", "3.5.0-alpine3.21")]
#[case::build_in_the_middle("3.4.0-r1-buster", "3.5.0-r7-trixie", "3.5.0-r7-trixie")]
#[case::unknown_number("3.4.0-corp.1-buster", "3.5.0-corp.1-trixie", "3.5.0-corp.1-trixie")]
#[case::commit("3.4.0-4f1c9a2-buster", "3.5.0-0b3e8d1-trixie", "3.5.0-0b3e8d1-trixie")]
#[case::hotfix_of_an_edition("3.4.0-hotfix-gpu", "3.4.0-gpu 3.5.0", "3.5.0")]
fn in_doubt_belay_names_the_tag_that_it_has_seen_and_no_setting(
    #[case] running: &'static str,
    #[case] published: &'static str,
    #[case] named: &str,
) {
    let mut story = Story::new(Registry, "range=^3", running);
    story.publish(published);

    let message = story.message();
    assert_eq!(story.case.stalled().as_deref(), Some("CannotCompare"));
    assert!(message.contains(named) && !message.contains("belay.dev/"), "{message}");
    assert_eq!(story.case.live(), image(running));
}

#[rstest]
fn nightly_builds_do_not_retire_plain_tags(
    #[values(
        "3.5.0-17000000001 3.6.0-17000000002",
        "3.5.0-204518-ubuntu 3.6.0-204519-ubuntu",
        "3.5.0-20270101 3.6.0-2027.01.02",
        "3.5.0-nightly 3.6.0-main 3.6.0-pr12 3.7.0-hotfix",
        "3.5.0-7 3.5.0-45 3.6.0-46 3.7.0-build.3"
    )]
    builds: &'static str,
) {
    let mut story = Story::new(Registry, "range=^3", "3.4.0");
    story.publish(builds);
    assert_eq!((story.case.live(), story.case.stalled()), (image("3.4.0"), None));
    assert!(!story.message().contains("{version}"));

    story.publish("3.4.1");
    assert_eq!((story.case.live(), story.case.stalled()), (image("3.4.1"), None));
}

#[rstest]
fn a_tag_that_is_only_a_commit_points_to_the_manual_mode(
    #[values("4f1c9a2", "sha-4f1c9a2", "8123456")] running: &'static str,
) {
    let mut story = Story::new(Registry, "range=*", running);
    story.publish("0b3e8d1");

    let message = story.message();
    assert!(message.contains("belay.dev/mode: manual"), "{message}");
}

#[rstest]
#[case::newer_base(
    "3.4.0-alpine3.17",
    "3.4.2-alpine3.17 3.9.0-alpine3.22 5.1.0-alpine3.22 5.1.0",
    Some("5.1.0-alpine3.22")
)]
#[case::newest_before_closest("3.4.0-alpine3.17", "3.9.0-alpine3.22 5.1.0", Some("5.1.0"))]
#[case::more_numbers("3.4", "3.5.0 4.0.1", Some("4.0.1"))]
#[case::edition("3.4.0-community", "3.5.0-enterprise", Some("3.5.0-enterprise"))]
#[case::behind_nightly_builds("3.4.0", "3.5.0-slim 3.6.0-900001 3.6.0-900002", Some("3.5.0-slim"))]
#[case::also_in_the_running_form("3.4.0-slim", "3.5.0-slim 3.5.0 3.5.0-gpu", None)]
#[case::patch_of_a_short_tag("3.4", "3.4.9 3.5 3.5.1", None)]
#[case::prereleases("3.4.0-slim", "3.5.0-rc.1 3.5.0-beta.1-gpu", None)]
#[case::nightly_builds("3.4.0", "3.5.0-17000000001 3.5.0-nightly 3.5.0-4f1c9a2 3.5.0-3", None)]
#[case::stray_tags("3.4.0", "2026.01.01 9999 latest", None)]
fn the_newest_release_in_another_form_is_named(
    #[case] running: &str,
    #[case] others: &str,
    #[case] expected: Option<&str>,
) {
    let settings = settings(&pairs("repo=oci://ghcr.io/acme/web range=* prereleases=true"));
    let filter = TagFilter::new(&settings, running);
    let mut shortlist = Shortlist::new(&filter);
    others.split(' ').chain([running]).for_each(|tag| shortlist.add(tag));
    let versions = shortlist.finish();

    let running = RunningImage { release_tag: None, image_tag: Some(running) };
    let prefix = AnnotationPrefix::default();
    let context = SelectionContext::without_history(&versions, running, &prefix, at(0));

    assert_eq!(select(&settings, &context).newer_in_other_form.as_deref(), expected);
}

#[test]
fn a_tag_with_one_number_and_a_build_is_no_dead_end() {
    let mut story = Story::new(Registry, "range=^1", "1-1700000000");

    let newest = story.publish("1-1700086400");

    assert_eq!((story.case.live(), story.message()), (image(&newest), String::new()));
}

//! A group whose members stay on different versions.

use belay_api::conditions::find;
use rstest::rstest;

use crate::{
    deploy::PLAIN,
    namespace::{HOUR, Namespace},
    scenarios::ready,
    world::{World, image},
};

fn stalls(group: &Namespace) -> Vec<Option<&str>> {
    group.members.iter().map(|member| Some(member.condition("Stalled")?.1)).collect()
}

fn next_command(member: &World) -> String {
    find(&member.target().unwrap().status.conditions, "NextCommand").unwrap().message.clone()
}

/// A person has put this tag on the second member, and has just resumed it.
fn after_hotfix(hotfix: &str) -> Namespace {
    let mut group = Namespace::with(|_| {});
    group.publish("1.0.1");
    group.work(HOUR).unwrap();
    group.push_image(hotfix);
    group.members[1].write_image("kubectl-set", &image(hotfix));
    group.work(HOUR).unwrap();
    group.members[1].adopt();
    group
}

#[rstest]
fn a_member_with_a_stall_of_its_own_reports_alone(
    #[values("1.0.0-hotfix", "SHOP-2041")] tag: &str,
) {
    let mut group = after_hotfix(tag);
    group.work(HOUR).unwrap();
    assert_eq!(stalls(&group), [None, Some("CannotCompare"), None]);
}

/// Runs the command that the members print, and returns its verb.
fn follow_advice(group: &mut Namespace) -> String {
    assert!(stalls(group).contains(&Some("GroupSplit")), "{:?}", stalls(group));
    let command = next_command(&group.members[0]);
    assert_eq!(command, next_command(&group.members[2]));

    let words: Vec<_> = command.split(' ').collect();
    let ["kubectl", "release", verb, name, "-n", "shop", ref rest @ ..] = words[..] else {
        panic!("{command}")
    };
    let index = group.members.iter().position(|member| member.name() == name);
    match (verb, index, rest) {
        ("deploy", Some(index), [version]) => {
            group.deploy(index, version.trim_start_matches('v'), PLAIN);
        }
        ("rollback", Some(index), []) => {
            group.members[index].request_rollback("by-hand", String::new(), false);
        }
        ("resume", Some(index), []) => group.members[index].annotate("hold", None),
        ("resume", None, []) if name == "--all" => group.is_frozen = false,
        _ => panic!("{command}"),
    }

    group.work(HOUR).unwrap();
    verb.to_owned()
}

#[test]
fn a_short_split_is_no_stall() {
    let mut group = after_hotfix("1.0.2");
    group.work(50).unwrap();
    assert_eq!(stalls(&group)[0], None);
}

#[rstest]
#[case::plain(|_: &mut Namespace| {}, &["deploy"], "1.0.2")]
#[case::frozen(|group: &mut Namespace| group.is_frozen = true, &["resume", "deploy"], "1.0.2")]
#[case::held(
    |group: &mut Namespace| group.members[0].annotate("hold", Some("true")),
    &["resume", "deploy"],
    "1.0.2"
)]
#[case::image_missing(
    |group: &mut Namespace| {
        group.publish("1.0.2");
        group.members[0].registry.remove(&image("1.0.2"));
    },
    &["rollback"],
    "1.0.1"
)]
fn a_hotfix_on_one_member_stalls_the_group_until_the_advice_is_followed(
    #[case] hinder: fn(&mut Namespace),
    #[case] verbs: &[&str],
    #[case] united_on: &str,
) {
    let mut group = after_hotfix("1.0.2");
    hinder(&mut group);
    group.work(HOUR).unwrap();

    for verb in verbs {
        assert_eq!(follow_advice(&mut group), *verb);
    }
    assert_eq!(stalls(&group), [None; 3]);
    assert_eq!(group.versions(), [united_on; 3]);

    group.publish("1.1.0");
    group.work(HOUR).unwrap();
    assert_eq!(group.versions(), ["1.1.0"; 3]);
    assert!(group.members.iter().all(|member| ready(member) == "Ready"));
}

#[test]
fn a_long_bake_is_no_split() {
    let mut group = Namespace::with(|member| member.annotate("bake", Some("30m")));
    group.work(HOUR).unwrap();
    group.publish("1.1.0");
    group.work(1_200).unwrap();
    assert_eq!(group.versions(), ["1.1.0", "1.1.0", "1.0.0"]);
    assert_eq!(stalls(&group), [None; 3]);
}

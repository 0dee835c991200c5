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

#[test]
fn a_hotfix_on_one_member_stalls_the_group_until_its_command_is_run() {
    let mut group = after_hotfix("1.0.2");
    group.work(50).unwrap();
    assert_eq!(stalls(&group)[0], None);

    group.work(HOUR).unwrap();
    assert_eq!(stalls(&group)[0], Some("GroupSplit"), "{:?}", group.versions());
    let command = next_command(&group.members[0]);
    assert_eq!(command, next_command(&group.members[2]));

    let ["kubectl", "release", "deploy", name, "-n", "shop", version] =
        command.split(' ').collect::<Vec<_>>()[..]
    else {
        panic!("{command}")
    };
    let index = group.members.iter().position(|member| member.name() == name).unwrap();
    group.deploy(index, version.trim_start_matches('v'), PLAIN);
    group.work(HOUR).unwrap();
    assert_eq!(stalls(&group), [None; 3], "{command}: {}", group.members[index].why_refused());
    assert!(group.versions().iter().all(|running| *running == version.trim_start_matches('v')));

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

//! Finds the containers of a workload whose images Belay updates.

use belay_workload::{ContainerName, LiveContainer};

use crate::{image::ImageRef, workload::followed_containers};

/// The followed containers, and those that use the same repository but are not followed.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Followed {
    pub(super) containers: Vec<ContainerName>,
    pub(super) left_out: Vec<ContainerName>,
}

/// Finds the containers that the annotation names. Without it, the pod's only container is
/// followed.
pub(super) fn follow(value: Option<&str>, live: &[LiveContainer]) -> Result<Followed, String> {
    let containers = followed_containers(value, live)?;
    let parsed = |one: &LiveContainer| one.image.parse::<ImageRef>().ok();
    let (followed, others): (Vec<_>, Vec<_>) =
        live.iter().partition(|one| containers.contains(&one.name));
    let followed: Vec<_> = followed.into_iter().filter_map(parsed).collect();
    let is_left_out = |one: &&LiveContainer| {
        parsed(one).is_some_and(|image| {
            followed.iter().any(|other| image.repository().is_mirror_of(other.repository()))
        })
    };
    let left_out = others.into_iter().filter(is_left_out).map(|one| one.name.clone()).collect();
    Ok(Followed { containers, left_out })
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    fn live(containers: &[(&str, &str)]) -> Vec<LiveContainer> {
        let one = |(name, image): &(&str, &str)| LiveContainer {
            name: name.parse().unwrap(),
            image: (*image).to_owned(),
        };
        containers.iter().map(one).collect()
    }

    const POD: &[(&str, &str)] = &[
        ("init:migrate", "ghcr.io/acme/web:1"),
        ("app", "ghcr.io/acme/web:1"),
        ("worker", "mirror.example/acme/web:2"),
        ("proxy", "envoy:1"),
        ("odd", "{{ not an image }}"),
    ];

    #[rstest]
    #[case("app", &["app"], &["init:migrate", "worker"])]
    #[case("app, worker ,init:migrate", &["app", "worker", "init:migrate"], &[])]
    #[case("proxy", &["proxy"], &[])]
    #[case("proxy,app", &["proxy", "app"], &["init:migrate", "worker"])]
    #[case("odd", &["odd"], &[])]
    fn containers_are_followed_by_name(
        #[case] value: &str,
        #[case] containers: &[&str],
        #[case] left_out: &[&str],
    ) {
        let names = |texts: &[&str]| texts.iter().map(|text| text.parse().unwrap()).collect();
        let expected = Followed { containers: names(containers), left_out: names(left_out) };
        assert_eq!(follow(Some(value), &live(POD)), Ok(expected));
    }

    #[rstest]
    #[case("", "not a valid container name")]
    #[case("app,", "not a valid container name")]
    #[case("app;worker", "not a valid container name")]
    #[case("init:init:migrate", "not a valid container name")]
    #[case("App", "not a valid container name")]
    #[case("app,app", "twice")]
    #[case("migrate", "no container migrate")]
    #[case("init:app", "no container init:app")]
    fn what_cannot_be_followed_is_refused(#[case] value: &str, #[case] expected: &str) {
        let problem = follow(Some(value), &live(POD)).unwrap_err();
        assert!(problem.contains(expected), "{problem}");
    }

    #[rstest]
    #[case(&POD[..2], Some("app"))]
    #[case(POD, None)]
    #[case(&POD[..1], None)]
    #[case(&[], None)]
    fn without_the_annotation_there_must_be_one(
        #[case] pod: &[(&str, &str)],
        #[case] expected: Option<&str>,
    ) {
        let followed = follow(None, &live(pod)).ok().map(|followed| followed.containers);
        assert_eq!(followed, expected.map(|name| vec![name.parse().unwrap()]));
    }
}

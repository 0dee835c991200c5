//! Which containers of a workload Belay follows.

use belay_api::limits;

use crate::annotations::{ContainerName, LiveContainer};

/// The containers that the annotation `container` lists, in its order. Without the annotation, the
/// workload must have exactly one container that is not an init container.
pub fn followed_containers(
    annotation: Option<&str>,
    live: &[LiveContainer],
) -> Result<Vec<ContainerName>, String> {
    let Some(annotation) = annotation else { return only(live) };
    let mut containers: Vec<ContainerName> = Vec::new();
    for name in names(annotation) {
        let name = name?;
        if containers.contains(&name) {
            return Err(format!("{name} is listed twice"));
        }
        if containers.len() == limits::CONTAINERS {
            return Err(format!("more than {} containers", limits::CONTAINERS));
        }
        if !live.iter().any(|one| one.name == name) {
            return Err(format!("there is no container {name}; it has {}", list(live)));
        }
        containers.push(name);
    }
    Ok(containers)
}

/// The post-renderer's cautious form of [`followed_containers`]. The two agree on every valid
/// annotation. If it is invalid or missing, the operator may have moved the image before, and keeping
/// an image does less harm than resetting it.
pub fn may_be_followed(annotation: Option<&str>, container: &ContainerName) -> bool {
    annotation.map_or(!container.is_init, |annotation| {
        names(annotation).any(|name| name.as_ref() == Ok(container))
    })
}

fn names(annotation: &str) -> impl Iterator<Item = Result<ContainerName, String>> {
    annotation.split(',').map(|name| name.trim().parse())
}

fn only(live: &[LiveContainer]) -> Result<Vec<ContainerName>, String> {
    let mut ordinary = live.iter().filter(|one| !one.name.is_init);
    match (ordinary.next(), ordinary.next()) {
        (Some(only), None) => Ok(vec![only.name.clone()]),
        (None, _) => Err("the workload has no containers".to_owned()),
        _ => Err(format!("it is needed, because there are several: {}", list(live))),
    }
}

fn list(live: &[LiveContainer]) -> String {
    let names: Vec<_> = live.iter().take(10).map(|one| one.name.to_string()).collect();
    limits::clip(&names.join(", "), 300)
}

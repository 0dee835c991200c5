//! Gives a version to the containers that have no pods of their own to prove one.
//!
//! The post-renderer gives a CronJob or a hook the running image only while the chart renders the
//! same image for it as for the workload. So their keys must change together.

use std::cmp::Ordering;

use belay_plugin_core::facts::{
    chart_values::{
        chart::{self, ChartContainer},
        slot::{HealthyVersion, Role},
    },
    helm::Record,
};

use super::{
    healthy::Unhealthy,
    installation::{ContainerImage, FollowedImage, Installation},
};

impl Installation {
    /// Adds the hooks for which the chart has rendered a followed image.
    pub(super) fn add_hooks(&mut self, record: &Record) {
        for mut hook in chart::hook_containers(&self.chart, &record.namespace) {
            let Some(stored) = hook.rendered.clone() else { continue };

            // A tag or digest that is nowhere in the chart or its values is the post-renderer's.
            if !record.has_probably_rendered(&stored.to_string()) {
                let followed = self.images.iter().filter(|image| image.target().is_some());
                let mut rendered = followed.filter_map(|image| image.container.rendered.as_ref());
                hook.rendered =
                    rendered.find(|image| image.repository() == stored.repository()).cloned();
            }
            if self.original_of(&hook).is_some() {
                self.images.push(ContainerImage { container: hook, followed: None });
            }
        }
    }

    pub(super) fn share_versions(&mut self) {
        self.lend_verdicts();

        for index in 0..self.images.len() {
            let ContainerImage { container, followed } = &self.images[index];
            if followed.is_none() && container.is_job {
                let original = self.original_of(container).cloned();
                self.images[index].followed =
                    original.map(|original| FollowedImage { role: Role::Copy, ..original });
            }
        }
    }

    /// Counts the image of a target without pods as healthy if another target has proven its tag.
    fn lend_verdicts(&mut self) {
        let with_pods = self.images.iter().filter(|image| image.role() == Some(Role::WithPods));
        let proven: Vec<_> = with_pods.filter_map(ContainerImage::version).cloned().collect();

        for followed in self.images.iter_mut().filter_map(|image| image.followed.as_mut()) {
            let (Role::WithoutPods, Some(live)) = (followed.role, &followed.live) else { continue };
            let same = proven.iter().find(|version| {
                version.image == *live
                    || (!version.is_mutable_tag && version.image.tag() == live.tag())
            });

            match (same, &followed.version) {
                (Some(same), Ok(_) | Err(Unhealthy::Unproven)) => {
                    followed.version = Ok(HealthyVersion { image: live.clone(), ..*same });
                }
                (None, Err(Unhealthy::Unproven)) => self.left_out.push(format!(
                    "{} is left out, because it has no pods that could show a healthy version",
                    followed.target
                )),
                _ => {}
            }
        }
    }

    /// The followed image that the chart also renders for this container. Of several, the lowest
    /// version counts, as it does for the post-renderer.
    pub(super) fn original_of(&self, container: &ChartContainer) -> Option<&FollowedImage> {
        let rendered = container.rendered.as_ref()?;
        let originals = self.images.iter().filter(|image| {
            image.target().is_some() && image.container.rendered.as_ref() == Some(rendered)
        });

        originals.filter_map(|image| image.followed.as_ref()).min_by(|left, right| {
            let by_version = left.rank.compare(&right.rank).unwrap_or(Ordering::Equal);
            left.role.cmp(&right.role).then(by_version)
        })
    }
}

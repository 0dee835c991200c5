//! What happens to one workload: people, tools, faults and single steps of Kubernetes.

use belay_engine::observed::RefusalCause;

use crate::{
    keda::ScaledObject,
    world::{Person, World, image, origin, value_mut},
};

impl World {
    /// Draws the settings that may differ between the members of a group.
    pub(crate) fn vary(&mut self) {
        if self.rng.roll(3) == 0 {
            self.annotate("range", Some("^1"));
        }
        self.mirrors = self.rng.roll(8) == 0;
        if self.rng.roll(6) == 0 {
            self.annotate("on-failure", Some("stop"));
        }
        if self.rng.roll(8) == 0 {
            self.annotate("digest", Some("true"));
        }
        if self.rng.roll(2) == 0 {
            self.annotate("fail-fast", Some("true"));
        }
        match self.rng.roll(6) {
            0 => self.add_container("worker"),
            1 => self.add_container("init:migrate"),
            _ => {}
        }
    }

    /// Creates this workload now, from the chart that has installed `first`.
    pub(crate) fn install_beside(&mut self, first: &Self) {
        self.now = first.now;
        self.deployment.created =
            if first.target().is_some() { first.now } else { first.deployment.created };
        self.github.clone_from(&first.github);
        self.mutable_tag.clone_from(&first.mutable_tag);
        self.registry.clone_from(&first.registry);
        self.pushed.clone_from(&first.pushed);
        self.cached.clone_from(&first.cached);
        self.was_deleted.clone_from(&first.was_deleted);
        self.cleanup = first.cleanup.clone();

        for key in crate::promises::SHARED {
            self.annotate(key, first.annotation(key));
        }
        self.show_source();
    }

    /// Lets one random thing happen to the workload or its surroundings.
    pub(crate) fn disturb(&mut self) {
        match self.rng.roll(24) {
            0 => _ = self.controller_observes(),
            1 => _ = self.controller_acts(),
            2 => {
                self.kubelet();
                self.touch(false);
            }
            3 => {
                self.count();
                self.touch(false);
            }
            4 => {
                let versions: Vec<_> = self.pushed.keys().cloned().collect();
                let late = image(self.rng.pick(&versions).as_str());
                self.registry.insert(late);
            }
            5 => self.person_edits(),
            6 => self.person_undoes(),
            7 | 8 => self.helm(),
            9 => {
                self.deployment.paused = !self.deployment.paused;
                self.log(|| format!("paused: {}", self.deployment.paused));
                self.touch(true);
            }
            10 | 11 => match self.rng.roll(8) {
                0 => self.twin(),
                1 => self.argocd(),
                2 | 3 => {
                    let versions: Vec<_> = self.pushed.keys().cloned().collect();
                    let image = image(self.rng.pick(&versions).as_str());
                    self.log(|| format!("{image} is another image now"));
                    self.moved.insert(image);
                }
                4 => self.mirrors = !self.mirrors,
                _ => self.applies_fail(),
            },
            12 => {
                self.source_is_down = !self.source_is_down;
                self.log(|| format!("the source is down: {}", self.source_is_down));
                self.show_source();
            }
            13 => {
                self.log(|| "somebody changes the rest of the template".to_owned());
                self.deployment.env = (self.deployment.env + 1) % 3;
                self.touch(true);
            }
            14 => self.pod_changes(),
            15 => self.registry_is_down = !self.registry_is_down,
            16 | 17 => _ = self.keda_acts(),
            _ if self.name() == "web" => self.keda_moves(),
            _ => {}
        }
    }

    /// Deletes an image as the registry's cleanup does, unless the mutable tag points to it.
    pub(crate) fn delete_image(&mut self, version: &str) {
        if self.named_version().as_deref() != Some(version) {
            self.log(|| format!("the registry deletes {version}"));
            self.registry.remove(&image(version));
            self.was_deleted.insert(version.to_owned());
        }
    }

    /// A deployment tool writes the chart's image again.
    pub(crate) fn apply_chart(&mut self, manager: &str) {
        let image = self.image_of("1.0.0");
        self.log(|| format!("{manager} sets {image}"));
        if self.deployment.containers.iter().any(|container| container.image != image) {
            self.write_image(manager, &image);
            self.by_person = None;
        }
    }

    pub(crate) fn end_outages(&mut self) {
        self.source_is_down = false;
        self.registry_is_down = false;
        self.keda.is_down = false;
        self.keda.is_unreadable = false;
        // Belay would keep retrying, and the model counts a refused apply as a write.
        self.unsigned.clear();
        self.show_source();
    }

    /// Removes every cause that only a person can remove.
    pub(crate) fn mend(&mut self) {
        if self.former_repo.is_some() {
            self.leave_or_return();
        }

        let is_foreign = |manager: &String| manager.starts_with("argocd");
        let containers = &self.deployment.containers;
        let is_mixed = containers.iter().any(|container| container.image != containers[0].image);
        if is_mixed
            || containers.iter().any(|container| container.owners.keys().any(is_foreign))
            || self.runs_no_version()
        {
            let image = self.image_of("1.0.0");
            let now = self.now;
            for container in &mut self.deployment.containers {
                container.image.clone_from(&image);
                container.owners = [("helm".to_owned(), now)].into();
            }
            self.by_person = None;
        }

        if self.annotation("scaledobject").is_some() {
            self.annotate("pause", None);
            self.keda.objects = vec![ScaledObject::new("web", self.next + 1)];
        }

        self.deployment.paused = false;
        self.has_no_room = false;
        self.cached = None;
        self.annotate("hold", None);
        self.scale_to(2);
    }

    fn runs_no_version(&self) -> bool {
        self.mutable_tag.is_none() && crate::world::number_of(self.image()).is_none()
    }

    fn person_edits(&mut self) {
        let version =
            (*self.rng.pick(&["1.0.0", "1.1.0", "1.2.0", "3.0.0", "1.2.5", "main"])).to_owned();
        let image = self.image_of(&version);
        self.log(|| format!("a person sets {image}"));
        self.registry.insert(origin(&image));
        if self.image() != image {
            match self.rng.roll(3) {
                0 => self.write_some("kubectl-edit", &image, |index| index == 0),
                _ => self.write_image("kubectl-edit", &image),
            }
            self.by_person = Some(if self.is_as_annotated() { Person::Undo } else { Person::Edit });
        }
    }

    /// Whether the image and the annotation match one of Belay's Releases, regardless of who wrote
    /// them.
    fn is_as_annotated(&self) -> bool {
        let named = self.deployment.release.as_ref().and_then(|name| self.release(name));
        let images = named.and_then(|release| release.status.as_ref()).map(|status| &status.images);
        self.deployment.containers.iter().all(|container| {
            let name = container.name.to_string();
            images.into_iter().flatten().any(|image| {
                image.container == name
                    && (image.stored.as_ref() == Some(&container.image)
                        || image.asked == container.image)
            })
        })
    }

    fn person_undoes(&mut self) {
        let known: Vec<_> = self
            .releases()
            .filter_map(|release| {
                let image = release.status.as_ref()?.images.first()?;
                Some((release.metadata.name.clone()?, image.stored.clone()?))
            })
            .collect();
        if known.is_empty() {
            return;
        }

        let (name, image) = self.rng.pick(&known).clone();
        self.log(|| format!("a person undoes to {image}"));
        if self.image() != image {
            self.write_image("kubectl", &image);
            self.deployment.release = Some(name);
            self.deployment.release_by = ["kubectl".to_owned()].into();
            self.by_person = Some(Person::Undo);
        }
    }

    /// `helm upgrade` puts the chart's image back, or `helm rollback` an earlier one.
    pub(crate) fn helm(&mut self) {
        let version = (*self.rng.pick(&["1.0.0", "1.0.0", "1.1.0", "1.2.0", "2.0.0"])).to_owned();
        let image = self.image_of(&version);
        self.log(|| format!("helm sets {image}"));
        if self.image() != image {
            self.write_image("helm", &image);
            self.by_person = None;
        }
    }

    pub(crate) fn applies_fail(&mut self) {
        let message = "because".to_owned();
        let cause = match self.rng.roll(3) {
            0 => RefusalCause::Denied { message },
            _ => RefusalCause::Failed { message },
        };
        let times = [1, 2, 3, 8][self.rng.roll(4)];
        self.log(|| format!("{times} applies fail: {cause:?}"));
        self.trouble = vec![cause; times];
    }

    fn argocd(&mut self) {
        self.log(|| "argocd sets its image".to_owned());
        self.write_image("argocd-controller", &self.image_of("1.0.0"));
        self.by_person = None;
    }

    /// The older of two workloads is deleted. The newer one, which has existed for a long time,
    /// takes over the target and its status.
    fn twin(&mut self) {
        let record = self.target().cloned();
        // The other members share the clock.
        self.now -= 1;
        self.recreate_workload();
        self.log(|| "it is a twin".to_owned());
        *value_mut(&mut self.observed.target) = record;
        self.deployment.created -= 1_000;
    }

    /// `helm uninstall` and `helm install`.
    pub(crate) fn recreate_workload(&mut self) {
        self.log(|| "the workload is made anew".to_owned());
        self.now += 1;
        *value_mut(&mut self.observed.target) = None;
        let now = self.now;
        let image = self.image_of("1.0.0");
        while !self.deployment.pods.is_empty() {
            self.delete_pod(0);
        }

        let deployment = &mut self.deployment;
        deployment.terminating.clear();
        deployment.uid += 1;
        deployment.created = now;
        deployment.generation = 1;
        deployment.observed_generation = 0;
        for container in &mut deployment.containers {
            container.image.clone_from(&image);
            container.owners = [("helm".to_owned(), now)].into();
            container.is_applied = false;
        }
        deployment.release = None;
        deployment.release_by.clear();
        deployment.replicas = 0;
        deployment.updated = 0;
        deployment.available = 0;
        self.by_person = None;
        self.touch(false);
    }
}

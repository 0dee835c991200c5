//! Random actions of everything but the operator: users, tools, Kubernetes and the clock.

use belay_api::{
    Rollback,
    rollback::{Driver, Initiator, InitiatorType, RollbackSpec, ToReleaseRef},
};
use belay_engine::observed::Refusal;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, Time};

use crate::{
    operator::{Crash, Effects},
    world::{Person, REPOSITORY, World, at, origin, value_mut},
};

const VERSIONS: [&str; 12] = [
    "1.0.1", "1.1.0", "1.1.3", "1.2.0", "1.2.5", "1.3.0", "1.4.7", "1.5.0", "1.6.3", "1.7.0",
    "2.0.0", "2.0.5",
];

impl World {
    pub(crate) fn random_move(&mut self) -> Result<(), String> {
        match self.rng.roll(51) {
            0..=7 => self.reconcile_several()?,
            8..=11 => self.work()?,
            12 => self.crash(Crash::BeforeTheStep)?,
            13 | 14 => self.crash(Crash::AfterTheStep)?,
            15 => _ = self.controller_observes(),
            16 => _ = self.controller_acts(),
            17 => {
                self.kubelet();
                self.touch(false);
            }
            18 => {
                self.count();
                self.touch(false);
            }
            19..=21 => self.settle(),
            22..=24 => {
                let seconds = *self.rng.pick(&[1, 5, 29, 31, 60, 61, 120, 600, 601, 3_600, 90_000]);
                self.now += seconds;
                self.show(|| format!("time passes: {seconds} s"));
            }
            25..=27 => {
                let version = (*self.rng.pick(&VERSIONS)).to_owned();
                let has_image = self.rng.roll(4) > 0;
                self.show(|| format!("GitHub publishes {version}, image: {has_image}"));
                self.publish(&version, has_image);
            }
            28 => {
                let tags: Vec<_> = self.github.iter().map(|one| one.tag.clone()).collect();
                let tag = self.rng.pick(&tags).trim_start_matches('v').to_owned();
                self.registry.insert(format!("{REPOSITORY}:{tag}"));
            }
            29 => self.person_edits(),
            30 => self.person_undoes(),
            31 | 32 => self.helm(),
            33 => self.person_rolls_back(),
            34 => self.person_annotates(),
            35 => {
                let wanted = *self.rng.pick(&[0, 1, 2, 3]);
                self.scale_to(wanted);
            }
            36 => {
                self.deployment.paused = !self.deployment.paused;
                self.show(|| format!("paused: {}", self.deployment.paused));
                self.touch(true);
            }
            37 => match self.rng.roll(9) {
                0 => self.recreate_workload(),
                8 => self.twin(),
                1 => self.argocd(),
                2 => {
                    let images: Vec<_> = self.registry.iter().cloned().collect();
                    let image = self.rng.pick(&images).clone();
                    self.show(|| format!("{image} is another image now"));
                    self.moved.insert(image);
                }
                3 => self.mirrors = !self.mirrors,
                4 => self.fight()?,
                _ => self.applies_fail(),
            },
            38 => {
                self.source_is_down = !self.source_is_down;
                self.show_source();
            }
            39 | 40 => {
                self.show(|| "somebody changes the rest of the template".to_owned());
                self.deployment.env = (self.deployment.env + 1) % 3;
                self.touch(true);
            }
            41 => self.pod_changes(),
            43 | 44 => {
                self.keda_acts();
            }
            45..=50 => self.keda_moves(),
            _ => self.registry_is_down = !self.registry_is_down,
        }
        Ok(())
    }

    fn reconcile_several(&mut self) -> Result<(), String> {
        for _ in 0..=self.rng.roll(6) {
            self.reconcile(Crash::Never)?;
        }
        Ok(())
    }

    /// Runs the operator and Kubernetes for up to two minutes.
    fn work(&mut self) -> Result<(), String> {
        let end = self.now + 120;
        for _ in 0..60 {
            self.settle();
            let (effects, plan) = self.reconcile(Crash::Never)?;
            let wake = plan.wake.map_or(end, |wake| wake.as_second().max(self.now + 1));
            if effects == Effects::default() {
                if wake > end {
                    return Ok(());
                }
                self.now = wake;
            }
        }
        Ok(())
    }

    fn crash(&mut self, crash: Crash) -> Result<(), String> {
        self.show(|| format!("crash {crash:?}"));
        self.reconcile(crash).map(|_| ())
    }

    fn person_edits(&mut self) {
        let version =
            (*self.rng.pick(&["1.0.0", "1.1.0", "1.2.0", "3.0.0", "1.2.5", "main"])).to_owned();
        let image = self.image_of(&version);
        self.show(|| format!("a person sets {image}"));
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
        let images = named.and_then(|release| release.status.as_ref()).map(|one| &one.images);
        self.deployment.containers.iter().all(|part| {
            let name = part.name.to_string();
            images.into_iter().flatten().any(|image| {
                image.container == name
                    && (image.stored.as_ref() == Some(&part.image) || image.asked == part.image)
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
        self.show(|| format!("a person undoes to {image}"));
        if self.image() != image {
            self.write_image("kubectl", &image);
            self.deployment.release = Some(name);
            self.deployment.release_by = ["kubectl".to_owned()].into();
            self.by_person = Some(Person::Undo);
        }
    }

    /// `helm upgrade` puts the chart's image back, or `helm rollback` an earlier one.
    fn helm(&mut self) {
        let version = (*self.rng.pick(&["1.0.0", "1.0.0", "1.1.0", "1.2.0", "2.0.0"])).to_owned();
        let image = self.image_of(&version);
        self.show(|| format!("helm sets {image}"));
        if self.image() != image {
            self.write_image("helm", &image);
            self.by_person = None;
        }
    }

    /// Helm restores its image each time the operator changes it.
    fn fight(&mut self) -> Result<(), String> {
        for _ in 0..4 {
            self.helm();
            for _ in 0..3 {
                self.work()?;
                self.now += 100;
            }
        }
        Ok(())
    }

    fn applies_fail(&mut self) {
        let message = "because".to_owned();
        let cause = match self.rng.roll(3) {
            0 => Refusal::Denied { message },
            _ => Refusal::Failed { message },
        };
        let times = 1 + self.rng.roll(4);
        self.show(|| format!("{times} applies fail: {cause:?}"));
        self.trouble = vec![cause; times];
    }

    fn argocd(&mut self) {
        self.show(|| "argocd sets its image".to_owned());
        self.write_image("argocd-controller", &self.image_of("1.0.0"));
        self.by_person = None;
    }

    fn person_rolls_back(&mut self) {
        let names: Vec<_> =
            self.releases().filter_map(|release| release.metadata.name.clone()).collect();
        let name = if self.rng.roll(2) == 0 || names.is_empty() {
            String::new()
        } else {
            self.rng.pick(&names).clone()
        };
        self.next += 1;
        let own = format!("web-by-hand-{}", self.next);
        let force = self.rng.roll(3) == 0;
        self.request_rollback(&own, name, force);
    }

    /// A user creates a Rollback. An empty `name` selects the latest healthy Release.
    pub(crate) fn request_rollback(&mut self, own: &str, name: String, force: bool) {
        let own = own.to_owned();
        self.show(|| format!("a person creates the Rollback {own} to {name:?}"));
        let spec = RollbackSpec {
            to_release_ref: ToReleaseRef {
                target: self.annotation("target").unwrap_or("web").to_owned(),
                name,
            },
            reason: "because".to_owned(),
            initiated_by: Initiator { principal: "alice".to_owned(), type_: InitiatorType::User },
            driver: Driver::Native,
            deployment_options: std::collections::BTreeMap::new(),
            force,
            timeout: belay_api::rollback::DEFAULT_TIMEOUT,
        };
        let metadata = ObjectMeta {
            name: Some(own.clone()),
            uid: Some(own),
            resource_version: Some("0".to_owned()),
            creation_timestamp: Some(Time(at(self.now))),
            ..ObjectMeta::default()
        };
        value_mut(&mut self.seen.rollbacks).push(Rollback { metadata, spec, status: None });
    }

    fn person_annotates(&mut self) {
        match self.rng.roll(6) {
            0 => self.annotate("hold", Some("true")),
            1 | 2 => self.annotate("hold", None),
            3 => {
                let tags: Vec<_> = self.github.iter().map(|one| one.tag.clone()).collect();
                let tag = self.rng.pick(&tags).clone();
                self.show(|| format!("allow {tag}"));
                self.annotate("allow", Some(&tag));
            }
            4 => self.annotate("hold", Some("1.0.0")),
            _ => {
                let owners = &self.deployment.containers[0].owners;
                let Some(manager) = owners.keys().next() else { return };
                let value = format!("{manager}={}", self.image());
                self.show(|| format!("adopt {value}"));
                self.annotate("adopt", Some(&value));
            }
        }
    }

    /// The older of two workloads is deleted. The newer one, which has existed for a long time,
    /// takes over the target and its status.
    fn twin(&mut self) {
        let record = self.target().cloned();
        self.recreate_workload();
        self.show(|| "it is a twin".to_owned());
        *value_mut(&mut self.seen.target) = record;
        self.deployment.created -= 1_000;
    }

    /// `helm uninstall` and `helm install`.
    pub(crate) fn recreate_workload(&mut self) {
        self.show(|| "the workload is made anew".to_owned());
        self.now += 1;
        *value_mut(&mut self.seen.target) = None;
        let (now, image) = (self.now, self.image_of("1.0.0"));
        let deployment = &mut self.deployment;
        deployment.uid += 1;
        deployment.created = now;
        deployment.generation = 1;
        deployment.observed_generation = 0;
        for part in &mut deployment.containers {
            part.image.clone_from(&image);
            part.owners = [("helm".to_owned(), now)].into();
        }
        deployment.release = None;
        deployment.release_by.clear();
        deployment.pods.clear();
        (deployment.replicas, deployment.updated, deployment.available) = (0, 0, 0);
        self.by_person = None;
        self.touch(false);
    }

    /// Runs only the operator and Kubernetes, until neither has work left.
    pub(crate) fn converge(&mut self) -> Result<(), String> {
        self.show(|| "now the world is left alone".to_owned());
        self.source_is_down = false;
        self.show_source();
        self.registry_is_down = false;
        self.keda.is_down = false;
        self.keda.is_unreadable = false;
        // Longer than all of the operator's delays combined: a day after repeated reverts, and an
        // hour for each missing image.
        let end = self.now + 48 * 3_600;
        let mut idle_lookups = 0;
        for _ in 0..2_000 {
            self.settle();
            let (effects, plan) = self.reconcile(Crash::Never)?;
            if effects.wrote && self.now > end - 3_600 {
                return Err(format!("it still writes: {:?} {:?}", plan.step, plan.status));
            }
            if effects != Effects::default() {
                idle_lookups = if effects.wrote { 0 } else { idle_lookups + 1 };
                continue;
            }
            let ahead = plan.wake.map(|wake| wake.as_second().max(self.now + 1));
            let Some(wake) = ahead.filter(|wake| *wake <= end) else {
                self.check_rest().map_err(|error| format!("{error}; {plan:?}"))?;
                return self.check_stays_idle();
            };
            // After ten lookups that led to no write, assume that the answer will not change, and
            // skip ahead.
            self.now = if idle_lookups > 10 { wake.max(self.now + 3_601) } else { wake };
        }
        Err("it does not come to rest".to_owned())
    }

    fn check_stays_idle(&mut self) -> Result<(), String> {
        for pass in 0..50 {
            let (effects, plan) = self.reconcile(Crash::Never)?;
            if effects.wrote {
                return Err(format!("quiet pass {pass} wrote: {:?} {:?}", plan.step, plan.status));
            }
            self.now += 1;
        }
        Ok(())
    }
}

//! An accident changes nothing at rest: not the version, the way back or a hold. It blocks nothing,
//! and no gate stops the return. The exception is an unmarked reset in the hour after an update,
//! which looks like a person's rollback.

use belay_engine::{plan::foresee_rollback, workload::WorkloadKind};
use serde_json::json;

use crate::{
    namespace::HOUR,
    promises::number,
    random::Sequence,
    world::{World, at, image, number_of},
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Accident {
    /// An upgrade with the post-renderer, or its automatic rollback.
    Marked,
    /// The same with `--force`, which also removes the mark for a moment.
    Replaced,
    /// An upgrade without the post-renderer, of a chart with settings in the pod template.
    Forgotten,
    /// Two such upgrades of any other chart.
    Reset,
    Recreated,
    LateMember,
}

#[derive(Debug, PartialEq, Eq)]
struct Rest {
    version: Option<String>,
    way_back: Option<String>,
    hold: Option<String>,
    blocked: Vec<String>,
}

impl World {
    fn rest(&self) -> Rest {
        let foreseen = foresee_rollback(&self.seen, &self.settings, at(self.now), None, false);
        let blocks = self.target().into_iter().flat_map(|record| &record.status.blocked);
        Rest {
            version: number_of(self.image()),
            way_back: foreseen.ok().and_then(|to| number(self.release(to.ways.first()?)?)),
            hold: self.annotation("hold").map(str::to_owned),
            blocked: blocks.map(|block| block.from.clone()).collect(),
        }
    }

    /// Whether Belay has brought it to a good version, and nothing else is wrong.
    fn is_well_on(&self, version: &str) -> bool {
        let can_start = |version: &str| self.registry.contains(&image(version));
        self.condition("Ready").is_some_and(|(status, _)| status == "True")
            && self.runs(version)
            && self.owns_images()
            && self.truth.proven.contains(version)
            && !self.blocks(version)
            && can_start(version)
            && (can_start("1.0.0") || self.named.is_some())
            && self.trouble.is_empty()
            && !self.has_no_room
            && !self.deployment.paused
            && self.annotation("pause").is_none()
            && self.deployment.containers.iter().all(|part| part.owners.len() == 1)
    }

    fn mark(&mut self) {
        let mark = json!({ "images": [self.image()], "until": at(self.now) });
        self.annotate("helm-upgrade", Some(&mark.to_string()));
    }

    /// A chart has none of the annotations that people and Belay have added.
    fn lose_annotations(&mut self) {
        self.deployment.release = None;
        self.deployment.release_by.clear();
        for name in ["hold", "held", "helm-upgrade"] {
            self.annotate(name, None);
        }
    }
}

impl Sequence {
    pub(crate) fn have_accidents(&mut self) -> Result<(), String> {
        let Some(version) = number_of(self.shop.members[0].image()) else { return Ok(()) };
        if !self.shop.members.iter().all(|member| member.is_well_on(&version)) {
            return Ok(());
        }
        let index = self.rng.roll(self.shop.members.len());
        let was_frozen = std::mem::replace(&mut self.shop.is_frozen, true);
        let tag = self.shop.members[index].tag_of(&version);
        let hold = *self.rng.pick(&[None, Some("true"), Some(&tag)]);
        self.shop.members[index].annotate("hold", hold);
        self.shop.work(1)?;
        let accident = *self.rng.pick(&[
            Accident::Marked,
            Accident::Replaced,
            Accident::Forgotten,
            Accident::Reset,
            Accident::Recreated,
            Accident::LateMember,
        ]);
        if accident == Accident::Reset {
            // Earlier resets count towards a tug of war for a day.
            self.shop.work(25 * HOUR)?;
        }
        let before: Vec<_> = self.shop.members.iter().map(World::rest).collect();
        self.suffer(accident, index)?;
        self.shop.work(900)?;
        for (place, member) in self.shop.members.iter().enumerate() {
            let after = member.rest();
            let is_unchanged = match before.get(place) {
                // A temporary block may have ended.
                Some(before) => {
                    (&after.version, &after.hold) == (&before.version, &before.hold)
// The chart's version may have proved itself meanwhile.
&& (after.way_back == before.way_back || (accident == Accident::Reset && before.way_back.is_none()))
                        && after.blocked.iter().all(|tag| before.blocked.contains(tag))
                }
                // With no way back of its own, a rollback starts from an older member.
                None => after.version == before[0].version && after.way_back.is_none(),
            };
            if !is_unchanged {
                let name = member.name();
                return Err(format!(
                    "{accident:?} took {name} from {:?} to {after:?}",
                    before.get(place)
                ));
            }
        }
        self.shop.is_frozen = was_frozen;
        self.shop.members[index].annotate("hold", None);
        self.shop.work(0)?;
        if self.shop.members[index].annotation("hold").is_some() {
            return Err("a hold that a person has ended is back".to_owned());
        }
        Ok(())
    }

    fn suffer(&mut self, accident: Accident, index: usize) -> Result<(), String> {
        let is_group = self.shop.members[0].group().is_some();
        let member = &mut self.shop.members[index];
        member.show(|| format!("an accident: {accident:?}"));
        member.cover(&format!("accident {accident:?}"));
        match accident {
            Accident::Marked => {
                member.apply_chart("helm");
                member.mark();
            }
            Accident::Replaced => {
                member.apply_chart("helm");
                member.lose_annotations();
                self.shop.work(2)?;
                self.shop.members[index].mark();
            }
            Accident::Forgotten => {
                member.apply_chart("helm");
                member.deployment.lacks_copies = true;
                member.annotate("copies", Some("lost"));
                self.shop.work(100)?;
                self.shop.members[index].deployment.lacks_copies = false;
                self.shop.members[index].touch(true);
            }
            Accident::Reset => {
                member.apply_chart("helm");
                self.shop.work(900)?;
                self.shop.members[index].apply_chart("helm");
            }
            Accident::LateMember if is_group => {
                self.add(&format!("late{}", self.shop.members.len()), WorkloadKind::Deployment);
            }
            Accident::Recreated | Accident::LateMember => {
                member.recreate_workload();
                member.lose_annotations();
                self.shop.set_time(self.shop.members[index].now);
            }
        }
        Ok(())
    }
}

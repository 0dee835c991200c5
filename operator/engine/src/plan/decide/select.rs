//! Runs selection on the published versions, and reports the candidates.

use std::collections::BTreeMap;

use belay_api::target::{Gate, Note};
use jiff::Timestamp;

use crate::{
    history::last_activation,
    observed::{Fact, ImageAnswer, SourceAnswer},
    plan::{
        IntendedImage, approval,
        findings::{Findings, Stall},
        group, migration,
        source::{fixed_tag, passed_over, registry, sightings::Sightings, unread},
        target::Target,
    },
    selection::{Context, Missing, Selection, Versions, select},
    time,
};

/// For the mode `observe`: reports what Belay would deploy.
pub(crate) fn preview(target: &Target<'_>, findings: &mut Findings) {
    let Some(selection) = candidates(target, findings) else {
        // Keep the stored `wanted` during an outage of the source. Otherwise Belay would announce the
        // same version again each time an outage ends.
        let stored = target.stored.and_then(|stored| stored.wanted.as_ref());
        if let Some(image) =
            stored.filter(|it| it.release.is_none()).and_then(|it| it.image.clone())
        {
            findings.want(image, None);
        }
        return;
    };
    let next = selection.waiting().next().or(selection.chosen());
    if let (Some(chosen), Ok(repository)) = (next, target.repository()) {
        findings.want(repository.with_tag(&chosen.image_tag), None);
    }
    report(target, &selection, true, findings);
}

/// Reports the candidates of a target that may not move.
pub(super) fn list_only(target: &Target<'_>, findings: &mut Findings) {
    let Some(selection) = candidates(target, findings) else { return };
    report(target, &selection, false, findings);
    poll_overdue_images(target, &selection, findings);
}

/// `None` if the source has not given a usable answer.
pub(super) fn candidates(target: &Target<'_>, findings: &mut Findings) -> Option<Selection> {
    let repo = &target.config.repo;
    match target.observed.source.get() {
        Ok(SourceAnswer::Found { releases, is_anonymous, .. }) => {
            if *is_anonymous {
                findings.note(Note::Unauthenticated, "the operator has no GitHub token");
            }
            if releases.truncated && target.config.lists_all() {
                findings
                    .note(Note::ListTruncated, "the repository has more releases than are read");
            }
            if let Some(message) = replaced_repository(target) {
                findings.stall(Stall::RepositoryReplaced, message);
                return None;
            }
            if let Some(message) = fixed_tag::unrelated_images(target) {
                findings.stall(Stall::InvalidConfig, message);
                return None;
            }
            // Earlier releases are candidates only while the latest one is too young.
            let latest = releases.latest.as_deref().and_then(|tag| releases.get(tag)?.published);
            let of_age = latest.map(|published| time::after(published, target.config.min_age));
            if let Some(of_age) =
                of_age.filter(|it| target.config.min_age.as_secs() > 0 && target.now < *it)
            {
                findings.wake(of_age);
            }
            let sightings = Sightings::of(target);
            let blocks: Vec<_> = target.blocks().map(|(_, block)| block.clone()).collect();
            let image = target.asked_image();
            let mut running = target.running(image.as_ref());
            let live = repo.fixed_tag().map(|_| target.live_version().0);
            running.release_tag = live.as_deref().or(running.release_tag);
            let context = Context {
                releases: &sightings.complete(target, target.versions().unwrap_or(releases)),
                prefix: &target.settings.prefix,
                namespace: Some(&target.observed.namespace),
                running,
                blocks: &blocks,
                allowed: target.allowed(),
                missing: &missing_images(target),
                flaws: &passed_over::flaws(target),
                standings: &approval::of(target),
                seen: &sightings.times(target),
                now: target.now,
            };
            let choose = |context: &Context<'_>| {
                select_for_group(target, context).unwrap_or_else(|| select(&target.config, context))
            };
            let mut selection = choose(&context);
            sightings.record(target, &mut selection, findings);
            if let Some(begun) = fixed_tag::begun(target, &selection) {
                let seen =
                    begun.items.iter().map(|one| (one.tag.to_string(), Timestamp::MIN)).collect();
                let mut rest = choose(&Context { releases: &begun, seen: &seen, ..context });
                if rest.chosen().is_some_and(|one| !group::is_refused(target, one)) {
                    // The newer digest that the tag points to still needs a Release, or nobody could
                    // approve it.
                    rest.candidates.extend(selection.waiting().cloned());
                    rest.window_opens = selection.window_opens;
                    selection = rest;
                }
            }
            migration::explain_blocks(target, &mut selection);
            group::explain_refusals(target, &mut selection);
            return Some(selection);
        }
        Ok(SourceAnswer::NotAllowed) => {
            let values =
                if repo.is_registry() { "registry.allow and allowHosts" } else { "allowRepos" };
            let message =
                format!("{repo} is not permitted, or does not exist; see the chart's {values}");
            findings.stall(Stall::NotAllowed, message);
        }
        _ => unread::explain_wait(target, findings),
    }
    None
}

/// Chooses among the versions that no member has blocked, so that all members choose the same one.
fn select_for_group(target: &Target<'_>, own: &Context<'_>) -> Option<Selection> {
    if target.peers.is_empty() {
        return None;
    }
    let blocks: Vec<_> = group::blocks(target).chain(own.blocks).cloned().collect();
    // If nothing can be chosen, return `None`. The caller then selects without the other members'
    // blocks, which gives a better message: which member refuses the version, and why.
    let choose = |releases: &Versions| {
        let selection = select(&target.config, &Context { releases, blocks: &blocks, ..*own });
        selection.chosen().is_some().then_some(selection)
    };
    // If the latest release cannot be chosen, a member that is behind must still catch up with the
    // version that the others run.
    let catch_up = || {
        let running = target.live_version().1;
        let mut ahead = group::running_versions(target)
            .filter(|tag| target.rank_of_tag(tag).is_above(&running) && !target.config.lists_all());
        let latest = Some(ahead.next()?.to_owned());
        choose(&Versions { latest, ..own.releases.clone() })
    };
    choose(own.releases).or_else(catch_up)
}

/// The numeric id shows that another repository has taken the name.
fn replaced_repository(target: &Target<'_>) -> Option<String> {
    let now = target.repository_id()?;
    let ids = target.releases().filter(|one| target.is_from_source(one)).filter_map(|release| {
        let started = last_activation(release).map(|last| last.start_time.0);
        Some((started, release.status.as_ref()?.repository_id?))
    });
    let (_, known) = ids.max().filter(|(_, known)| *known != now)?;
    Some(format!("{} is another repository now (id {now}, was {known})", target.config.repo))
}

/// Since when each candidate has been waiting for its image, by the stored status.
pub(super) fn missing_images(target: &Target<'_>) -> BTreeMap<String, Missing> {
    let has_arrived = |tag: &str| {
        let image_tag = target.image_tag(&target.tag_form(), tag);
        let images = image_tag.and_then(|image_tag| target.next_images(tag, &image_tag).ok());
        let is_present = |one: &IntendedImage| {
            let answer = target.observed.images.get(&one.image).and_then(Fact::value);
            matches!(answer, Some(ImageAnswer::Present { .. }))
        };
        images.is_some_and(|images| images.iter().all(is_present))
    };
    let candidates = target.stored.into_iter().flat_map(|stored| &stored.candidates);
    candidates
        .filter(|one| one.known_gate() == Some(Gate::WaitingForImage))
        .filter(|one| !has_arrived(&one.tag))
        .filter_map(|one| Some((one.tag.clone(), Missing { since: one.since.as_ref()?.0 })))
        .collect()
}

pub(super) fn report(
    target: &Target<'_>,
    selection: &Selection,
    may_move: bool,
    findings: &mut Findings,
) {
    if let Some(opens) = selection.window_opens {
        findings.wake(opens);
    }
    if let Some((reason, until)) = selection.free {
        findings.wake(until);
        if may_move && selection.chosen().is_none() && !target.config.is_held() {
            findings.waiting(reason, Some(until));
        }
    }
    findings.selection(selection.clone());
}

/// Keeps polling the registry for images that selection no longer waits for, and for tags that turned
/// out to be another kind of artifact, such as a Helm chart.
pub(super) fn poll_overdue_images(
    target: &Target<'_>,
    selection: &Selection,
    findings: &mut Findings,
) {
    for (image, answer) in &target.observed.images {
        let is_listed = || {
            let tag = image.rsplit(':').next().unwrap_or_default();
            target.version(tag).is_some() || selection.candidates.iter().any(|c| c.image_tag == tag)
        };
        if matches!(answer.value(), Some(ImageAnswer::NoImage { .. })) && is_listed() {
            registry::lookup(target, image, None, findings);
        }
    }
    for image_tag in &selection.overdue {
        let candidate = selection.candidates.iter().find(|one| one.image_tag == *image_tag);
        let tag = candidate.map_or(image_tag.as_str(), |one| &one.tag);
        for one in target.next_images(tag, image_tag).unwrap_or_default() {
            registry::lookup(target, &one.image, None, findings);
        }
    }
}

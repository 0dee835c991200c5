//! Prints the steps with which Belay starts to follow a workload, and those that belong with it.
//! They must work if a person pastes them in their order, and does nothing else.

use belay_api::{AnnotationPrefix, annotations::AnnotationKey, shell::quote};
use belay_engine::annotations::AGREED_SETTINGS;
use belay_render_rules::chart::ChartWorkload;

use super::{
    OutdatedArgs, check, first_steps, group_steps,
    hook_step::{self, HookChoice},
    offers,
    operator_steps::OperatorSteps,
    pause_step::Pauses,
    step::{Step, name_all},
    values_step::{Annotations, ChartKeys, name_scaled_object},
};
use crate::{
    Console, Error,
    connect::Cluster,
    facts::{
        helm::{command::upgrade_with_belay, k3s, review::chart_workloads},
        outdated::{
            Advice, GroupChoice, ImageUse, Members, NewGroup, RegistryNeeds, SharedGroup,
            SkippedJobs, Support, split_if_too_large,
        },
        setup::applied::pipe_through_belay,
        values::{
            KeyLookup,
            chart::{self, Chart},
        },
    },
    print::Line,
    read::{operator_access::OperatorAccess, registries::Deadline},
};

/// The settings that say which versions a workload follows.
const SOURCE_KEYS: [AnnotationKey; 7] = [
    AnnotationKey::Repo,
    AnnotationKey::Range,
    AnnotationKey::TagPattern,
    AnnotationKey::TagTemplate,
    AnnotationKey::Prereleases,
    AnnotationKey::Image,
    AnnotationKey::Container,
];

const PROXY_REMARK: &str = "This command uses a proxy. If the cluster needs one too, set proxy.url \
    and registry.allow in Belay's values. Otherwise, a registry with a private address needs \
    allowHosts.";

const CHART_VERSION_REMARK: &str = "The tag comes from the chart's own version. Such a chart is \
    better left to Renovate, which updates the chart and its image together. If you follow these \
    steps all the same, a new version of the chart no longer changes the image.";

#[expect(clippy::struct_excessive_bools, reason = "these facts are independent")]
pub(super) struct Steps<'a> {
    /// The workload that the person has named.
    used: &'a ImageUse,
    members: Members<'a>,
    advice: Advice,
    /// The group of followed workloads that the members join.
    shared_group: Option<SharedGroup<'a>>,
    prefix: &'a AnnotationPrefix,
    cluster: &'a Cluster,
    /// The steps that change the operator's settings.
    for_operator: Vec<Step>,
    /// Whether those settings could be read.
    is_operator_known: bool,
    /// Whether the registry has shown all that the operator needs.
    are_needs_known: bool,
    keys: ChartKeys,
    /// Whether k3s or RKE2 deploys its Helm release.
    is_from_k3s: bool,
    /// The settings that its Helm release needs besides the advised ones.
    additions: Vec<(AnnotationKey, String)>,
    /// Whether Belay follows the members already, but their Helm release is not ready for updates.
    needs_upgrade: bool,
    /// The choices for a hook that Belay's updates would skip.
    for_hook: Option<Step>,
    pauses: Pauses,
    /// The groups that the members must form first, if they are too many for one.
    new_groups: Option<Vec<NewGroup>>,
    /// Whether the chart gives the workload its own version as the tag.
    has_tag_of_chart: bool,
    /// The optional settings to consider.
    offers: Vec<String>,
}

impl<'a> Steps<'a> {
    pub(super) fn new(
        used: &'a ImageUse,
        others: &'a [ImageUse],
        mut advice: Advice,
        prefix: &'a AnnotationPrefix,
        cluster: &'a Cluster,
    ) -> Self {
        // A person who has chosen settings, even in the mode `observe`, wants to keep those.
        let needs_group = used.support == Support::NeedsGroup;
        let lacks_only_group = needs_group && used.setup.setting(AnnotationKey::Repo).is_some();
        if used.support == Support::Followed {
            advice = Advice { settings: used.setup.settings.clone(), remarks: Vec::new() };
        } else if (used.support == Support::Observed && !advice.is_manual()) || lacks_only_group {
            let mut settings = used.setup.settings.clone();
            settings.retain(|(key, _)| SOURCE_KEYS.contains(key));
            advice = Advice { settings, remarks: Vec::new() };
        }

        let members = Members::find(used, others);
        let group = GroupChoice::find(&members.all, others);
        let remarks = group.as_ref().map(group_steps::explain).unwrap_or_default();
        let mut shared_group = None;
        match group {
            Some(GroupChoice::Shared(shared)) => {
                advice = Advice { settings: shared.settings.clone(), remarks };
                shared_group = Some(shared);
            }
            Some(GroupChoice::Own { new_group, .. }) if !advice.settings.is_empty() => {
                advice.settings.extend(new_group.map(|name| (AnnotationKey::Group, name)));
                advice.remarks.extend(remarks);
            }
            Some(GroupChoice::Together(name)) if !advice.settings.is_empty() => {
                share_settings(&mut advice, &members.all);
                advice.settings.push((AnnotationKey::Group, name));
                advice.remarks.splice(..0, remarks);
            }
            Some(GroupChoice::Own { .. } | GroupChoice::Together(_)) | None => {}
        }

        let mut group = members.all.clone();
        group.extend(shared_group.as_ref().map(|shared| shared.member));
        let name =
            advice.setting(AnnotationKey::Group).filter(|_| used.support != Support::Followed);
        let new_groups = name.and_then(|name| split_if_too_large(name, &group, others));

        let keys = ChartKeys::unknown(&members.all);
        Self {
            used,
            members,
            advice,
            shared_group,
            prefix,
            cluster,
            for_operator: Vec::new(),
            is_operator_known: false,
            are_needs_known: false,
            keys,
            is_from_k3s: false,
            additions: Vec::new(),
            needs_upgrade: false,
            for_hook: None,
            pauses: Pauses::default(),
            new_groups,
            has_tag_of_chart: false,
            offers: Vec::new(),
        }
    }

    pub(super) fn may_exist(&self) -> bool {
        self.used.support == Support::Followed || self.describe_why_no_steps().is_none()
    }

    /// Reads the operator's settings and the Helm release. The steps say what could not be read.
    pub(super) async fn fit_to_cluster(
        &mut self,
        needs: &RegistryNeeds,
        has_proxy: bool,
        deadline: Deadline,
    ) {
        let Self { used, prefix, cluster, .. } = *self;
        self.are_needs_known = needs.is_complete;

        self.fit_to_release().await;

        let members = &self.members.all;
        let has_migration = self.for_hook.is_some()
            || members.iter().any(|member| member.setup.setting(AnnotationKey::Before).is_some());
        let steps =
            OperatorSteps { used, members, needs, has_migration, prefix, flags: &cluster.flags };
        let access = cluster.read_operator_access(&used.namespace, prefix, needs).await;
        self.for_operator = steps.build(access.as_ref());
        self.is_operator_known = access.is_some();

        let remarks = &mut self.advice.remarks;
        if !needs.pull_secrets.is_empty() {
            let secrets = name_all(needs.pull_secrets.clone());
            remarks.push(format!("The operator asks the registry with the pull secret {secrets}."));
        }
        self.pauses = Pauses::new(cluster.find_scaled_objects(members).await, prefix);
        remarks.extend(self.pauses.remark.clone());

        let operator = access.as_ref().and_then(OperatorAccess::operator);
        if has_proxy && !operator.is_some_and(|operator| operator.has_option("proxy")) {
            remarks.push(PROXY_REMARK.to_owned());
        }

        if used.support != Support::Followed {
            // Many people may read only their own namespace, and no step depends on the others.
            let namespaces = deadline.limit(cluster.find_other_namespaces(used, prefix)).await;
            let namespaces = namespaces.ok().and_then(Result::ok).unwrap_or_default();
            self.offers = offers::list(members, &self.advice, operator, &namespaces, prefix);
        }
    }

    async fn fit_to_release(&mut self) {
        let Self { used, prefix, cluster, .. } = *self;
        let Some(release) = &used.setup.helm_release else { return };
        let is_followed = used.support == Support::Followed;
        let records = cluster.read_helm_records(&used.namespace, release).await.unwrap_or_default();
        self.is_from_k3s = k3s::deploys(&records);
        // The steps for the workloads that are left behind cover the whole release.
        if is_followed && !self.members.left_behind.is_empty() {
            return;
        }
        self.needs_upgrade = is_followed && self.members.lack_check();

        let Some(Ok((record, chart))) = Chart::decode(&records) else {
            let remark = "The Helm release could not be read, so the steps do not cover its hooks.";
            if !is_followed || self.needs_upgrade {
                self.advice.remarks.push(remark.to_owned());
            }
            return self.allow_to_differ(&[]);
        };
        let containers = chart::containers(&record);
        let members = &self.members.all;
        let lookup = KeyLookup::new(&chart, &containers);
        self.keys = ChartKeys::find(members, &lookup);
        self.has_tag_of_chart = !is_followed && lookup.has_tag_of_chart(used.container_id());

        let mut group = members.clone();
        group.extend(self.shared_group.as_ref().map(|shared| shared.member));
        let in_chart = chart_workloads(&record, &[], prefix);
        let describe =
            |jobs: &[&ChartWorkload]| SkippedJobs::describe(jobs, &record, &chart, &containers);
        if let Some(HookChoice { step, migration }) =
            hook_step::find(&group, &self.advice, &in_chart, describe, prefix)
        {
            self.for_hook = Some(step);
            self.additions.push((AnnotationKey::Before, migration));
            self.needs_upgrade = is_followed;
        }

        self.allow_to_differ(&in_chart);
    }

    fn allow_to_differ(&mut self, in_chart: &[ChartWorkload]) {
        let key = AnnotationKey::MayDiffer;
        let staying = self.members.find_staying(in_chart);
        let has_upgrade = self.used.support != Support::Followed || self.needs_upgrade;
        if staying.is_empty() || !has_upgrade {
            return;
        }

        let present = self.used.setup.setting(key);
        let all: Vec<_> = present.into_iter().chain(staying.iter().map(String::as_str)).collect();
        self.additions.push((key, all.join(",")));
        self.advice.remarks.push(format!(
            "The same image runs in {}, which Belay will not update. The setting {key} lets that \
             stay on the chart's version.",
            name_all(staying)
        ));
    }

    pub(super) fn print(&self, args: &OutdatedArgs, out: &mut Console) -> Result<(), Error> {
        if self.is_from_k3s && self.used.support == Support::Followed {
            return Err(check::followed_under_k3s(self.used, self.cluster));
        }

        out.print_line("")?;
        if let Some(why) = self.describe_why_no_steps() {
            return Ok(out.print_line(Line::from(why).with_hanging_indent(0))?);
        }

        if self.has_tag_of_chart {
            out.print_line(Line::from(CHART_VERSION_REMARK).with_hanging_indent(0))?;
            out.print_line("")?;
        }

        let (introduction, steps) = match &self.new_groups {
            Some(groups) => {
                let command = |workload: &str| args.command_for(workload, self.cluster);
                group_steps::split(groups, &self.members.all, command, self.prefix, self.cluster)
            }
            None => (self.introduction(), self.steps()),
        };
        out.print_line(Line::from(introduction).with_hanging_indent(0))?;

        // They come before the steps, because the first update may start right after those.
        if self.new_groups.is_none() && !self.offers.is_empty() {
            out.print_line("")?;
            let lines = self.offers.iter().map(|offer| Line::from(format!("- {offer}")));
            out.print_lines(lines.map(|line| line.with_hanging_indent(2)))?;
        }
        for (number, step) in (1..).zip(steps) {
            out.print_line("")?;
            step.print(number, out)?;
        }
        Ok(())
    }

    fn describe_why_no_steps(&self) -> Option<String> {
        let workload = self.used.workload();
        let has_keel_policy =
            self.members.all.iter().any(|member| member.setup.keel_policy.is_some());
        match &self.used.support {
            Support::Impossible(why) => Some(format!("Belay cannot update {workload} ({why}).")),
            _ if self.is_from_k3s => {
                Some(format!("Belay must not update {workload}: {}.", k3s::DANGER))
            }
            // Without the operator's settings, nothing shows that it lacks anything.
            Support::Followed if self.is_operator_known && !self.for_operator.is_empty() => None,
            Support::Followed if has_keel_policy || self.needs_upgrade => None,
            Support::Followed if self.name_scaled_objects().is_some() => None,
            Support::Followed => {
                let status = self.cluster.kubectl("release status");
                Some(match self.describe_left_behind() {
                    Some(others) => format!("Belay already follows {workload}. {others}"),
                    None => format!("Belay already follows {workload}. See `{status}`"),
                })
            }
            _ if self.advice.settings.is_empty() => {
                let why = self.advice.remarks.join(" ");
                Some(format!("Belay cannot follow {workload} as it is. {why}"))
            }
            _ => None,
        }
    }

    fn describe_left_behind(&self) -> Option<String> {
        let others = &self.members.left_behind;
        let steps =
            self.cluster.kubectl(format!("release outdated {}", others.first()?.workload()));
        let others = name_all(others.iter().map(|other| other.workload()));
        Some(format!("The same image runs in {others}, which it does not update. See `{steps}`"))
    }

    fn introduction(&self) -> String {
        let members = &self.members.all;
        let names = name_all(members.iter().map(|member| member.workload()));
        let mut sentences = vec![format!("These steps let Belay update {names}.")];
        if !self.is_operator_known {
            let namespace = &self.used.namespace;
            sentences.push(format!(
                "They need its operator. If Belay's values have writeNamespaces, add {namespace} \
                 to it."
            ));
        }
        if !self.are_needs_known {
            sentences.push(
                "The registry could not be asked, so they lack whatever the operator needs to \
                 reach it."
                    .to_owned(),
            );
        }
        if self.advice.is_manual() && self.shared_group.is_none() {
            let deploy = self.cluster.kubectl(format!("release deploy {} TAG", self.target()));
            sentences.push(format!(
                "Commits have no order, so they set the mode manual. Your CI job then names each \
                 version with `{deploy}`."
            ));
        }
        sentences.extend(self.advice.remarks.iter().cloned());
        if let Some(others) = &self.used.setup.left_alone {
            sentences.push(format!(
                "The settings are for the container {}, so Belay leaves {others} alone. To follow \
                 another container instead, take its settings from -o yaml.",
                self.used.container
            ));
        }
        for member in members.iter().skip(1).filter(|member| member.setup.is_suspended) {
            sentences.push(format!(
                "If the suspended {} is only the template of a migration, give it no annotations, \
                 and name it in {} instead.",
                member.workload(),
                self.prefix.key(AnnotationKey::Before)
            ));
        }
        sentences.extend(self.describe_left_behind());
        sentences.join(" ")
    }

    fn steps(&self) -> Vec<Step> {
        let members = &self.members.all;
        let mut steps = Vec::from_iter(first_steps::remove_policies(members, self.cluster));
        steps.extend(first_steps::write_running_tag(self.used, &self.advice));
        steps.extend(self.for_hook.clone());
        steps.extend(self.for_operator.iter().cloned());
        steps.extend(self.before_joining());
        steps.extend(self.name_scaled_objects());
        match self.used.support {
            Support::Followed => steps.extend(self.completion()),
            Support::Observed if !self.advice.is_manual() => steps.extend(self.end_of_observing()),
            _ => steps.extend(self.first_settings()),
        }

        let text = if members.len() == 1 { "it" } else { "each of them" };
        let checks = members.iter().map(|member| self.check(member));
        steps.push(Step::new(format!("Check that Belay follows {text}:"), checks));
        steps.extend(self.later_applies());
        steps
    }

    /// What must change before the members can be in a group with followed workloads.
    fn before_joining(&self) -> Vec<Step> {
        let Some(group) = &self.shared_group else { return Vec::new() };
        let mut steps =
            Vec::from_iter(group_steps::add_member(group, self.used, self.prefix, self.cluster));
        if !group.surplus.is_empty() {
            steps.push(Step::new(
                "Remove the settings that the rest of the group does not have, also from the \
                 workload's file or values:",
                [self.remove(group.surplus.iter().copied())],
            ));
        }
        steps
    }

    /// The step for the ScaledObjects, unless an upgrade of the Helm release follows. The steps
    /// for its values then name them.
    fn name_scaled_objects(&self) -> Option<Step> {
        let has_upgrade = self.used.setup.helm_release.is_some()
            && (self.used.support != Support::Followed || self.needs_upgrade);
        if has_upgrade || self.pauses.missing.is_empty() {
            return None;
        }

        let commands = self.pauses.missing.iter().map(|(workload, name)| {
            self.cluster.kubectl(name_scaled_object(workload, name, self.prefix))
        });
        let text = "Name the ScaledObject that Belay pauses. Add the annotation to the workload's \
            file or chart too:";
        Some(Step::new(text, commands))
    }

    fn end_of_observing(&self) -> Vec<Step> {
        let setup = &self.used.setup;
        let is_in_chart = |key| setup.helm_release.is_some() && setup.in_chart.contains(&key);
        let mut steps = Vec::from_iter(self.adoption(|member| member.support.is_set_up()));
        let additions = self.values(if self.has_additions() { &self.advice.settings } else { &[] });

        let end_of_mode = self.remove([AnnotationKey::Mode]);
        match &setup.helm_release {
            Some(release)
                if is_in_chart(AnnotationKey::Mode) && is_in_chart(AnnotationKey::Repo) =>
            {
                let mode = self.prefix.key(AnnotationKey::Mode);
                let text =
                    format!("End the mode observe: remove {mode} from the release's values.");
                steps.extend(additions);
                steps.extend([Step::new(text, []), self.upgrade(release)]);
            }
            Some(release) if is_in_chart(AnnotationKey::Repo) => {
                steps.extend(additions);
                steps.extend([
                    self.upgrade(release),
                    Step::new("End the mode observe:", [end_of_mode]),
                ]);
            }
            // Helm 4 could not change an annotation later that kubectl owns too.
            Some(release) => {
                let keys = self.advice.settings.iter().map(|(key, _)| *key);
                let remove = self.remove([AnnotationKey::Mode].into_iter().chain(keys));
                let text =
                    "End the mode observe, and remove these settings, so that Helm can own them:";
                steps.push(Step::new(text, [remove]));
                steps.extend(self.values(&self.advice.settings));
                steps.push(self.upgrade(release));
            }
            None => steps.push(Step::new(
                "End the mode observe. If a file describes the workload, add the other annotations \
                 there too:",
                [end_of_mode],
            )),
        }
        steps.extend(self.adoption(|member| !member.support.is_set_up()));
        steps
    }

    fn first_settings(&self) -> Vec<Step> {
        let setup = &self.used.setup;
        let mut steps = Vec::new();
        if let Some(release) = &setup.helm_release {
            if self.members.all.iter().any(|member| member.support == Support::Observed) {
                let keys = [AnnotationKey::Mode, AnnotationKey::Repo, AnnotationKey::Range];
                steps.push(Step::new("End the mode observe:", [self.remove(keys)]));
            }
            let is_complete = setup.in_chart.contains(&AnnotationKey::Repo)
                && self.used.support != Support::NeedsGroup;
            let lacks_settings = self.advice.is_manual() || self.has_additions() || !is_complete;
            steps.extend(self.values(if lacks_settings { &self.advice.settings } else { &[] }));
            steps.push(self.upgrade(release));
        } else {
            steps.push(Step::new(
                "Annotate the workload. If a file describes it, add the annotations there too:",
                [self.annotate(self.advice.settings.iter())],
            ));
        }
        steps.extend(self.adoption(|_| true));
        steps
    }

    /// The steps for a Helm release whose workloads have their settings already.
    fn completion(&self) -> Vec<Step> {
        let release = self.used.setup.helm_release.as_ref().filter(|_| self.needs_upgrade);
        let Some(release) = release else { return Vec::new() };
        self.values(&[]).into_iter().chain([self.upgrade(release)]).collect()
    }

    /// Whether the steps add settings that a workload with a source may still lack.
    fn has_additions(&self) -> bool {
        self.shared_group.is_some() || self.members.all.len() > 1 || !self.additions.is_empty()
    }

    /// The step with `adopt`, if one of the chosen members needs it.
    fn adoption(&self, is_chosen: impl Fn(&ImageUse) -> bool) -> Option<Step> {
        let mut commands = Vec::new();
        for member in &self.members.all {
            if !member.setup.needs_adoption || !is_chosen(member) {
                continue;
            }
            let target = quote(&member.setup.target);
            commands.push(format!("wait --for=create releasetarget/{target} --timeout=1m"));
            commands.push(format!("release adopt {target} --yes"));
        }
        if commands.is_empty() {
            return None;
        }

        let text = "Allow Belay to take the image over from the tool that has set it:";
        Some(Step::new(text, commands.into_iter().map(|command| self.cluster.kubectl(command))))
    }

    fn check(&self, member: &ImageUse) -> String {
        let mut check = format!("release outdated {} --check", member.workload());
        if *self.prefix != AnnotationPrefix::default() {
            check = format!("{check} --annotation-prefix={}", self.prefix);
        }
        self.cluster.kubectl(check)
    }

    fn later_applies(&self) -> Option<Step> {
        let ImageUse { namespace, setup, .. } = self.used;
        if !setup.is_applied_by_kubectl || setup.helm_release.is_some() {
            return None;
        }

        let pipe = pipe_through_belay(namespace, self.prefix, &self.cluster.flags);
        Some(Step::new(
            "From now on, pass the workload's file through the program belay. Otherwise `kubectl \
             apply` brings back the file's image:",
            [format!("cat FILE | {pipe}")],
        ))
    }

    fn values(&self, settings: &[(AnnotationKey, String)]) -> Vec<Step> {
        let tag = self.used.question.as_ref().map_or("", |question| question.tag());
        let annotations = Annotations {
            settings: &[settings, &self.additions].concat(),
            scaled_objects: &self.pauses.missing,
            prefix: self.prefix,
        };
        self.keys.build_steps(annotations, tag, self.cluster)
    }

    /// One upgrade by hand would let Belay's updates start, although the pipeline cannot keep them.
    fn upgrade(&self, release: &str) -> Step {
        let text = "Add the program belay to whatever deploys this release, such as your CI job, \
            and let that upgrade it. Every later upgrade needs belay too, so one by hand is not \
            enough. k3s, RKE2 and werf cannot run belay, so stop here if one of them deploys it. \
            For Helm 4, the job must first run `belay install-plugin`. With its usual chart, values \
            and options, the job's command becomes:";
        let command = upgrade_with_belay(release, &self.used.namespace, &[], self.prefix);
        Step::new(text, [self.cluster.flags.helm(command)])
    }

    fn annotate<'s>(&self, settings: impl Iterator<Item = &'s (AnnotationKey, String)>) -> String {
        let mut words = vec!["annotate".to_owned(), self.used.workload()];
        let mut overwrites = false;
        // A CronJob that has a group keeps it, so that is no reason for `--overwrite`.
        let has_group = self.used.setup.setting(AnnotationKey::Group).is_some();
        for (key, value) in settings.filter(|(key, _)| *key != AnnotationKey::Group || !has_group) {
            words.push(format!("{}={}", self.prefix.key(*key), quote(value)));
            overwrites |= self.used.setup.setting(*key).is_some();
        }
        if overwrites {
            words.push("--overwrite".to_owned());
        }
        self.cluster.kubectl(words.join(" "))
    }

    fn remove(&self, keys: impl IntoIterator<Item = AnnotationKey>) -> String {
        let words: Vec<_> =
            keys.into_iter().map(|key| format!("{}-", self.prefix.key(key))).collect();
        let members: Vec<_> = self.members.all.iter().map(|member| member.workload()).collect();
        self.cluster.kubectl(format!("annotate {} {}", members.join(" "), words.join(" ")))
    }

    fn target(&self) -> String {
        quote(&self.used.setup.target).into_owned()
    }
}

/// Makes the advised settings fit all members of a group, which get no updates while they differ.
fn share_settings(advice: &mut Advice, members: &[&ImageUse]) {
    advice.settings.retain(|(key, _)| *key != AnnotationKey::Container);

    let gates = AGREED_SETTINGS
        .into_iter()
        .filter(|key| *key != AnnotationKey::Mode && !SOURCE_KEYS.contains(key));
    for key in gates {
        let present = members.iter().find_map(|member| member.setup.setting(key));
        advice.settings.extend(present.map(|value| (key, value.to_owned())));
    }
}

//! Prints the steps with which Belay starts to follow one workload. They must work if a person
//! pastes them in their order, and does nothing else.

use belay_api::{AnnotationPrefix, annotations::AnnotationKey, shell::quote};

use super::{first_steps, group_steps, operator_steps::OperatorSteps};
use crate::{
    Console, Error,
    connect::Cluster,
    facts::{
        outdated::{Advice, GroupChoice, ImageUse, RegistryNeeds, SharedGroup, Support},
        setup::{OperatorDeployment, applied::pipe_through_belay},
        values::{chart, running::values_that_keep},
    },
    print::{Line, clean},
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

#[derive(Clone)]
pub(super) struct Step {
    text: String,
    /// Commands or values. They are never wrapped, because that would break a paste.
    lines: Vec<String>,
}

pub(super) struct Steps<'a> {
    used: &'a ImageUse,
    advice: Advice,
    /// The group of other workloads that a CronJob joins.
    shared_group: Option<SharedGroup<'a>>,
    prefix: &'a AnnotationPrefix,
    cluster: &'a Cluster,
    /// The steps that change the operator's settings.
    for_operator: Vec<Step>,
    /// Whether those settings could be read.
    is_operator_known: bool,
    /// Whether the registry has shown all that the operator needs.
    are_needs_known: bool,
    /// The values with which Helm keeps the running versions, if their keys are known.
    running_tags: Option<Vec<String>>,
}

impl Step {
    pub(super) fn new(text: impl Into<String>, lines: impl IntoIterator<Item = String>) -> Self {
        Self { text: text.into(), lines: lines.into_iter().collect() }
    }
}

impl<'a> Steps<'a> {
    pub(super) fn new(
        used: &'a ImageUse,
        mut advice: Advice,
        group: Option<GroupChoice<'a>>,
        prefix: &'a AnnotationPrefix,
        cluster: &'a Cluster,
    ) -> Self {
        // A person who has tried settings in the mode `observe` wants to keep those.
        let needs_group = used.support == Support::NeedsGroup;
        let lacks_only_group = needs_group && used.setup.setting(AnnotationKey::Repo).is_some();
        if (used.support == Support::Observed && !advice.is_manual()) || lacks_only_group {
            let mut settings = used.setup.settings.clone();
            settings.retain(|(key, _)| SOURCE_KEYS.contains(key));
            advice = Advice { settings, remarks: Vec::new() };
        }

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
            Some(GroupChoice::Own { .. }) | None => {}
        }

        let for_operator = Vec::new();
        Self {
            used,
            advice,
            shared_group,
            prefix,
            cluster,
            for_operator,
            is_operator_known: false,
            are_needs_known: false,
            running_tags: None,
        }
    }

    pub(super) fn may_exist(&self) -> bool {
        self.used.support == Support::Followed || self.describe_why_no_steps().is_none()
    }

    /// Reads the operator's settings and the Helm release. The steps say what could not be read.
    pub(super) async fn fit_to_cluster(&mut self, needs: &RegistryNeeds, has_proxy: bool) {
        let Self { used, prefix, cluster, .. } = *self;
        self.are_needs_known = needs.is_complete;

        let steps = OperatorSteps { used, needs, flags: &cluster.flags };
        let access = cluster.read_operator_access(&used.namespace, prefix, needs).await;
        self.for_operator = steps.build(access.as_ref());
        self.is_operator_known = access.is_some();

        let operator = access.as_ref().map(|access| OperatorDeployment(&access.deployment));
        if has_proxy && !operator.is_some_and(|operator| operator.has_option("proxy")) {
            self.advice.remarks.push(PROXY_REMARK.to_owned());
        }

        if let Some(release) = &used.setup.helm_release
            && let Ok((record, chart)) = cluster.read_chart(release).await
        {
            self.running_tags = values_that_keep(used, &chart, &chart::containers(&record));
        }
    }

    pub(super) fn print(&self, out: &mut Console) -> Result<(), Error> {
        out.print_line("")?;
        if let Some(why) = self.describe_why_no_steps() {
            return Ok(out.print_line(Line::from(why).with_hanging_indent(0))?);
        }

        out.print_line(Line::from(self.introduction()).with_hanging_indent(0))?;
        for (number, Step { text, lines }) in (1..).zip(self.steps()) {
            out.print_line("")?;
            out.print_line(Line::from(format!("{number}. {text}")).with_hanging_indent(3))?;
            if !lines.is_empty() {
                out.print_line("")?;
            }
            for line in lines {
                out.write_raw(&format!("{}\n", clean::line(&line)))?;
            }
        }
        Ok(())
    }

    fn describe_why_no_steps(&self) -> Option<String> {
        let workload = self.used.workload();
        match &self.used.support {
            Support::Impossible(why) => Some(format!("Belay cannot update {workload} ({why}).")),
            // Without the operator's settings, nothing shows that it lacks anything.
            Support::Followed if self.is_operator_known && !self.for_operator.is_empty() => None,
            Support::Followed if self.used.setup.keel_policy.is_some() => None,
            Support::Followed => {
                let status = self.cluster.kubectl("release status");
                Some(format!("Belay already follows {workload}. See `{status}`"))
            }
            _ if self.advice.settings.is_empty() => {
                let why = self.advice.remarks.join(" ");
                Some(format!("Belay cannot follow {workload} as it is. {why}"))
            }
            _ => None,
        }
    }

    fn introduction(&self) -> String {
        let workload = self.used.workload();
        let mut sentences =
            vec![format!("These steps let Belay update {workload}. They need its operator.")];
        if !self.is_operator_known {
            let namespace = &self.used.namespace;
            sentences
                .push(format!("If Belay's values have writeNamespaces, add {namespace} to it."));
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
        sentences.join(" ")
    }

    fn steps(&self) -> Vec<Step> {
        let mut steps = Vec::from_iter(first_steps::remove_policy(self.used, self.cluster));
        steps.extend(first_steps::write_running_tag(self.used, &self.advice));
        steps.extend(self.for_operator.iter().cloned());
        steps.extend(self.before_joining());
        match self.used.support {
            Support::Followed => {}
            Support::Observed if !self.advice.is_manual() => steps.extend(self.end_of_observing()),
            _ => steps.extend(self.first_settings()),
        }

        let mut check = format!("release outdated {} --check", self.used.workload());
        if *self.prefix != AnnotationPrefix::default() {
            check = format!("{check} --annotation-prefix={}", self.prefix);
        }
        steps.push(Step::new("Check that Belay follows it:", [self.cluster.kubectl(check)]));
        steps.extend(self.later_applies());
        steps
    }

    /// What must change before a CronJob can be in a group with other workloads.
    fn before_joining(&self) -> Vec<Step> {
        let Some(group) = &self.shared_group else { return Vec::new() };
        let mut steps =
            Vec::from_iter(group_steps::add_member(group, self.used, self.prefix, self.cluster));
        if !group.surplus.is_empty() {
            steps.push(Step::new(
                "Remove the settings that the rest of the group does not have, also from the \
                 CronJob's file or values:",
                [self.remove(group.surplus.iter().copied())],
            ));
        }
        steps
    }

    fn end_of_observing(&self) -> Vec<Step> {
        let setup = &self.used.setup;
        let is_in_chart = |key| setup.helm_release.is_some() && setup.in_chart.contains(&key);
        let mut steps = Vec::from_iter(self.adoption([]));

        let end_of_mode = self.remove([AnnotationKey::Mode]);
        match &setup.helm_release {
            Some(release)
                if is_in_chart(AnnotationKey::Mode) && is_in_chart(AnnotationKey::Repo) =>
            {
                let mode = self.prefix.key(AnnotationKey::Mode);
                let text =
                    format!("End the mode observe: remove {mode} from the release's values.");
                steps.extend([Step::new(text, []), self.upgrade(release)]);
            }
            Some(release) if is_in_chart(AnnotationKey::Repo) => {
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
                steps.extend([Step::new(text, [remove]), self.values(), self.upgrade(release)]);
            }
            None => steps.push(Step::new(
                "End the mode observe. If a file describes the workload, add the other annotations \
                 there too:",
                [end_of_mode],
            )),
        }
        steps
    }

    fn first_settings(&self) -> Vec<Step> {
        let setup = &self.used.setup;
        let mut steps = Vec::new();
        if let Some(release) = &setup.helm_release {
            if self.used.support == Support::Observed {
                let keys = [AnnotationKey::Mode, AnnotationKey::Repo, AnnotationKey::Range];
                steps.push(Step::new("End the mode observe:", [self.remove(keys)]));
            }
            let is_complete = setup.in_chart.contains(&AnnotationKey::Repo)
                && self.used.support != Support::NeedsGroup;
            if self.advice.is_manual() || self.shared_group.is_some() || !is_complete {
                steps.push(self.values());
            }
            steps.push(self.upgrade(release));
        } else {
            steps.push(Step::new(
                "Annotate the workload. If a file describes it, add the annotations there too:",
                [self.annotate(self.advice.settings.iter())],
            ));
        }
        steps.extend(self.adoption([self.wait_for_target()]));
        steps
    }

    /// The step with `adopt` after these commands, if the workload needs it.
    fn adoption(&self, before: impl IntoIterator<Item = String>) -> Option<Step> {
        if !self.used.setup.needs_adoption {
            return None;
        }
        let adopt = self.cluster.kubectl(format!("release adopt {} --yes", self.target()));
        let text = "Allow Belay to take the image over from the tool that has set it:";
        Some(Step::new(text, before.into_iter().chain([adopt])))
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

    fn values(&self) -> Step {
        let settings = self.advice.settings.iter().map(|(key, value)| {
            format!("  {}: {}", self.prefix.key(*key), serde_json::Value::from(value.as_str()))
        });
        Step::new(
            "Add these to the release's values. The key differs between charts, and may be nested, \
             as in server.podAnnotations. `helm show values CHART` shows it:",
            ["podAnnotations:".to_owned()].into_iter().chain(settings),
        )
    }

    fn upgrade(&self, release: &str) -> Step {
        let tag = self.used.question.as_ref().map_or("", |question| question.tag());
        let placeholder = [format!("KEY={tag}")];
        let values = self.running_tags.as_deref().unwrap_or(&placeholder);

        let mut command = format!("upgrade {} CHART -f VALUES", quote(release));
        for value in values {
            command = format!("{command} --set-string {}", quote(value));
        }
        command.push_str(" --post-renderer belay");
        if *self.prefix != AnnotationPrefix::default() {
            command = format!("{command} --post-renderer-args=--annotation-prefix={}", self.prefix);
        }
        command = format!("{command} -n {}", quote(&self.used.namespace));

        let key_remark = if self.running_tags.is_none() {
            " KEY is the chart's key for it, such as image.tag."
        } else {
            ""
        };
        let text = format!(
            "Upgrade with your usual chart, values and options, and from now on always with the \
             program belay. This time, also name the running tag, because your file may have an \
             older one.{key_remark} For Helm 4, first run `belay install-plugin`:"
        );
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
        self.cluster.kubectl(format!("annotate {} {}", self.used.workload(), words.join(" ")))
    }

    fn wait_for_target(&self) -> String {
        self.cluster
            .kubectl(format!("wait --for=create releasetarget/{} --timeout=1m", self.target()))
    }

    fn target(&self) -> String {
        quote(&self.used.setup.target).into_owned()
    }
}

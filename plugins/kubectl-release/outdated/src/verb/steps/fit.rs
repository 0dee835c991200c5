//! Reads what the steps depend on: the Helm release, the operator's settings and the ScaledObjects.

use belay_api::annotations::AnnotationKey;
use belay_plugin_core::facts::{
    chart_values::{
        KeyLookup,
        chart::{self, Chart},
    },
    helm::{k3s, review::chart_workloads},
};
use belay_render_rules::chart::ChartWorkload;

use super::{
    Steps,
    hook::{self, HookChoice},
    offers,
    operator::OperatorSteps,
    pause::Pauses,
    step::name_all,
    values::ChartKeys,
    whole_group,
};
use crate::{
    facts::{RegistryNeeds, SkippedJobs, Support},
    read::{
        images::{find_other_namespaces, find_scaled_objects},
        operator_access::{OperatorAccess, read_operator_access},
        registries::Deadline,
    },
};

const PROXY_REMARK: &str = "This command uses a proxy. If the cluster needs one too, set proxy.url \
    and registry.allow in Belay's values. Otherwise, a registry with a private address needs \
    allowHosts.";

impl Steps<'_> {
    /// Reads the operator's settings and the Helm release. The steps say what could not be read.
    pub(in crate::verb) async fn fit_to_cluster(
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
        let access = read_operator_access(cluster, &used.namespace, prefix, needs).await;
        self.for_operator = steps.build(access.as_ref());
        self.is_operator_known = access.is_some();

        let remarks = &mut self.advice.remarks;
        if !needs.pull_secrets.is_empty() {
            let secrets = name_all(needs.pull_secrets.clone());
            remarks.push(format!("The operator asks the registry with the pull secret {secrets}."));
        }
        self.pauses = Pauses::new(find_scaled_objects(cluster, members).await, prefix);
        remarks.extend(self.pauses.remark.clone());

        let operator = access.as_ref().and_then(OperatorAccess::operator);
        if has_proxy && !operator.is_some_and(|operator| operator.values.has_proxy) {
            remarks.push(PROXY_REMARK.to_owned());
        }

        if used.support != Support::Followed {
            // Many people may read only their own namespace, and no step depends on the others.
            let namespaces = deadline.limit(find_other_namespaces(cluster, used, prefix)).await;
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
        let lookup = KeyLookup::new(&chart, &containers);
        self.keys = ChartKeys::find(&self.members.with_pods_first(), &lookup);
        self.has_tag_of_chart = !is_followed && lookup.has_tag_of_chart(used.container_id());

        let in_chart = chart_workloads(&record.clone().into(), &[], prefix);
        // The job runs Helm for each commit, and so the chart's hooks.
        if self.deploys_commits() {
            return self.allow_to_differ(&in_chart);
        }

        let group = whole_group(&self.members, self.shared_group.as_ref());
        let describe =
            |jobs: &[&ChartWorkload]| SkippedJobs::describe(jobs, &record, &chart, &containers);
        if let Some(HookChoice { step, migration }) =
            hook::find(&group, &self.advice, &in_chart, describe, prefix)
        {
            self.for_hook = Some(step);
            self.additions.extend(migration.map(|name| (AnnotationKey::Before, name)));
            self.needs_upgrade = is_followed;
        }

        self.allow_to_differ(&in_chart);
    }

    fn allow_to_differ(&mut self, in_chart: &[ChartWorkload]) {
        let key = AnnotationKey::MayDiffer;
        let staying = self.members.find_staying(in_chart);
        if staying.is_empty() || !self.changes_settings() {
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
}

//! The members of a target's group, one row each.

use belay_api::target::TargetStatus;
use kube::ResourceExt as _;

use super::view::TargetView;
use crate::{
    facts::{
        live::shorten_image_with_version,
        obstacle::{StuckRelease, versions_at_gates},
        summary::TargetSummary,
    },
    print::{Line, Paint, Table},
    verbs::display::{DisplayOptions, field, unknown_value},
};

impl TargetView<'_> {
    pub(super) fn group_lines(&self, options: &DisplayOptions) -> Vec<Line> {
        let Some(group) = &self.snapshot.group else { return Vec::new() };
        let members = match group.members.as_result() {
            Ok(members) => members,
            Err(why) => {
                let detail = unknown_value(why.describe());
                return vec![options.field_with_detail("Group", group.name.as_str(), detail)];
            }
        };

        let mut table = Table::new(&["NAME", "KIND", "STATUS", "IMAGE", "MESSAGE"]);
        let mut tags = Vec::new();
        for member in members {
            let target = &member.target.value;
            let status = target.status.clone().unwrap_or_default();
            let summary = match self.snapshot.lease.outage(Some(&status)) {
                Some(outage) => TargetSummary::unknown(&outage.description),
                None => TargetSummary::from_status(Some(&status)),
            };
            let assessment = member.assess(&self.snapshot.lease, options.now);
            let paint = assessment.state.icon().paint();
            let message = if assessment.state.is_about_pods() {
                assessment.line
            } else {
                describe_member(&status, &summary)
            };
            let current = status.current.clone().unwrap_or_default();
            let tag = current.tag.unwrap_or_default();
            let kind = status.workload.as_ref().map_or("", |workload| &workload.kind);
            table.push_row([
                target.name_any().into(),
                kind.into(),
                Line::styled(paint, summary.reason_text.clone()),
                shorten_image_with_version(&current.image.unwrap_or_default(), &tag).into(),
                message.into(),
            ]);
            tags.push(tag);
        }

        tags.sort();
        tags.dedup();
        let detail = match tags.as_slice() {
            [tag] => format!("all members run {tag}").into(),
            _ => Line::styled(Paint::Warn, format!("members run {}", tags.join(", "))),
        };

        let mut lines = vec![options.field_with_detail("Group", group.name.as_str(), detail)];
        lines.extend(table.lines(options.style).into_iter().map(|row| field("", row)));
        lines
    }
}

/// Says what a member is doing or waiting for.
fn describe_member(status: &TargetStatus, summary: &TargetSummary) -> String {
    if summary.stalled.is_some() || summary.progressing.is_some() {
        return summary.sentence();
    }
    if let Some(version) = versions_at_gates(status).next() {
        return version.line;
    }
    StuckRelease::from_status(status).map(|stuck| stuck.line).unwrap_or_default()
}

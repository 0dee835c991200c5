//! The members of a target's group, one row each.

use belay_api::target::TargetStatus;
use kube::ResourceExt as _;

use super::view::{Options, TargetView, unknown};
use crate::{
    facts::{
        live::short_as,
        obstacle::{Stuck, waiting},
        summary::Summary,
    },
    print::{Line, Paint, Table},
};

impl TargetView<'_> {
    pub(super) fn group(&self, options: &Options) -> Vec<Line> {
        let Some(group) = &self.snapshot.group else { return Vec::new() };
        let heading = |detail| options.line("Group", group.name.as_str().into(), detail);
        let members = match group.members.get() {
            Ok(members) => members,
            Err(why) => return vec![heading(unknown(why.describe()))],
        };

        let mut table = Table::of(&["NAME", "KIND", "STATUS", "IMAGE", "MESSAGE"]);
        let mut tags = Vec::new();
        for member in members {
            let target = &member.target.value;
            let status = target.status.clone().unwrap_or_default();
            let summary = match self.snapshot.lease.outage(Some(&status)) {
                Some(outage) => Summary::unknown(&outage.fact),
                None => Summary::of(Some(&status)),
            };
            let current = status.current.clone().unwrap_or_default();
            let tag = current.tag.unwrap_or_default();
            table.row([
                target.name_any().into(),
                status
                    .workload
                    .as_ref()
                    .map(|workload| workload.kind.clone())
                    .unwrap_or_default()
                    .into(),
                Line::new().with(summary.icon().paint(), summary.word.clone()),
                short_as(&current.image.unwrap_or_default(), &tag).into(),
                message(&status, &summary).into(),
            ]);
            tags.push(tag);
        }

        tags.sort();
        tags.dedup();
        let detail = match tags.as_slice() {
            [tag] => format!("all members run {tag}").into(),
            _ => Line::new().with(Paint::Warn, format!("members run {}", tags.join(", "))),
        };
        let rows = table.lines(options.style, &table.widths(options.style), true);
        let rows = rows.into_iter().map(|row| options.line("", row, Line::new()));
        [heading(detail)].into_iter().chain(rows).collect()
    }
}

/// Says what a member is doing or waiting for.
fn message(status: &TargetStatus, summary: &Summary) -> String {
    if summary.stalled.is_some() || summary.progressing.is_some() {
        return summary.sentence();
    }
    if let Some((.., line)) = waiting(status).next() {
        return line;
    }
    Stuck::of(status).map(|stuck| stuck.line).unwrap_or_default()
}

//! Assembles the lines of `status` for one target.

use super::{
    helm, tree,
    view::{Options, TargetView},
};
use crate::print::{Line, Paint};

impl TargetView<'_> {
    pub fn lines(&self, options: &Options) -> Vec<Line> {
        let mut lines = options.outages(&self.snapshot.lease);
        lines.extend([self.header(options), self.target(options)]);
        lines.extend(self.images(options));
        lines.extend(self.autoscaler(options));
        lines.extend(self.pause(options));

        let is_at_rest = !self.summary.is_bad() && self.summary.progressing.is_none();
        if is_at_rest {
            lines.extend(self.source(options));
        }
        lines.extend(helm::line(self, is_at_rest, options));
        if options.wide {
            lines.extend(helm::chart(self, options));
        }
        lines.extend(self.group(options));

        let diagnosis = self.diagnosis(options);
        lines.extend(self.rollback(&diagnosis, options));
        lines.extend(self.advice(&diagnosis, options));
        lines.extend(self.notes(&diagnosis, options));

        let tree = tree::lines(self, options);
        if tree.is_empty() {
            lines.extend(self.last_change(options));
        } else {
            lines.push(Line::new());
            lines.extend(tree);
        }
        lines
    }

    fn autoscaler(&self, options: &Options) -> Option<Line> {
        let autoscaler = self.snapshot.at_maximum.as_ref()?;
        let name = format!("hpa/{}", autoscaler.name);
        let state = format!("at its maximum of {}, and wants more", autoscaler.replicas);
        Some(options.line("Autoscaler", name.into(), Line::new().with(Paint::Warn, state)))
    }
}

//! Refuses to keep the image of an object that belongs to another Helm release.

use crate::{
    image::LiveObject,
    object::ObjectName,
    problem::{Harm, Problem, Way},
    settings::{Applier, Settings},
};

/// The Helm release of a live object, and that of this run, each as `NAMESPACE/NAME`.
pub(crate) struct OtherRelease {
    pub(crate) live: String,
    pub(crate) upgraded: String,
}

impl OtherRelease {
    /// Returns `None` unless the two are known to differ.
    pub(crate) fn find(object: &LiveObject, settings: &Settings) -> Option<Self> {
        // A name that is unknown on either side does not prove that the release is another one.
        let differs = |live: &Option<String>, ours: &Option<String>| {
            live.is_some() && ours.is_some() && live != ours
        };
        if !differs(&object.release_name, &settings.release)
            && !differs(&object.release_namespace, &settings.release_namespace)
        {
            return None;
        }

        Some(Self {
            live: release_name(object.release_namespace.as_deref(), object.release_name.as_deref()),
            upgraded: release_name(
                settings.release_namespace.as_deref(),
                settings.release.as_deref(),
            ),
        })
    }

    /// Ask this only without Helm's `--take-ownership`.
    pub(crate) fn refuse(self, workload: ObjectName<'_>, settings: &Settings) -> Problem {
        let Self { live, upgraded } = self;
        let ways =
            Vec::from_iter((settings.applier == Applier::Helm).then_some(Way::TakeOwnership));
        Problem::new(workload, Harm::OtherRelease { live, upgraded }, ways)
    }
}

fn release_name(namespace: Option<&str>, name: Option<&str>) -> String {
    let name = name.unwrap_or("(unknown)");
    match namespace {
        Some(namespace) => format!("{namespace}/{name}"),
        None => name.to_owned(),
    }
}

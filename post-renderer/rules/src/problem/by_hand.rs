//! What can become of a setting that a person has made with kubectl.

/// What the upgrade does to a person's change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Effect {
    /// The chart's value replaces the person's.
    Replaces,
    /// `belay` writes the person's value into the manifest.
    Keeps,
    /// The person has removed the annotation, and the chart brings it back.
    Restores,
    /// The chart has dropped the setting, so Helm deletes the person's value too.
    Removes,
}

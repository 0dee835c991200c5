//! The actions of Helm that the random histories play, and why they leave out its other flags.

use std::collections::BTreeSet;

use anyhow::Result;
use belay_components::Binary;

use crate::helm_flags::{helm, printed};

/// One round of a history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    /// An upgrade with these flags, in Helm 4's spelling.
    Upgrade(&'static str),
    /// An upgrade in which the API server refuses an object, after the built-in kinds.
    FailsHalfway(&'static str),
    /// An upgrade whose last hook fails, when everything has been applied and deleted.
    FailsAtTheEnd(&'static str),
    /// An upgrade whose first hook fails, before anything is applied.
    FailsAtTheStart(&'static str),
    /// An upgrade in which both sides lack the post-renderer.
    Forgotten(&'static str),
    /// An upgrade with a hook of this phase, which does nothing.
    Hook(&'static str, &'static str),
    /// An upgrade whose pre-upgrade hook deletes objects, and then one with a harmless hook.
    DeletingHook,
    /// An upgrade, and a rollback to the revision before it.
    Rollback(&'static str),
    /// An upgrade by the other apply method.
    OtherMethod,
    /// An uninstall and an install.
    Reinstall,
    /// An install over objects whose release has lost its records.
    LostRecords,
    /// An install under another name.
    TakeOver,
}

use Action::{FailsAtTheEnd, FailsAtTheStart, FailsHalfway, Forgotten, Hook, Rollback, Upgrade};

pub(super) const ACTIONS: [Action; 37] = [
    Upgrade(""),
    Action::DeletingHook,
    FailsHalfway(""),
    Rollback(""),
    Hook("pre-install", ""),
    Action::TakeOver,
    Hook("post-upgrade", ""),
    FailsAtTheEnd("--rollback-on-failure"),
    Upgrade("--force-replace"),
    Hook("pre-upgrade", ""),
    FailsAtTheEnd(""),
    Rollback("--no-hooks"),
    Hook("pre-rollback", ""),
    Upgrade("--dry-run=server"),
    Action::LostRecords,
    Hook("post-install", ""),
    FailsHalfway("--cleanup-on-fail"),
    Hook("pre-upgrade", "--no-hooks"),
    Rollback("--force-replace"),
    Action::OtherMethod,
    Hook("post-rollback", ""),
    FailsHalfway("--rollback-on-failure"),
    Hook("pre-delete", ""),
    Action::Reinstall,
    Upgrade("--take-ownership"),
    Hook("post-delete", ""),
    Upgrade("--history-max=2"),
    Hook("test", ""),
    Rollback("--cleanup-on-fail"),
    Hook("pre-unheard-of", ""),
    Upgrade("--force-conflicts"),
    FailsAtTheStart("--rollback-on-failure"),
    Forgotten(""),
    FailsAtTheEnd("--rollback-on-failure --force-replace"),
    Forgotten("--force-replace"),
    Forgotten(""),
    FailsAtTheStart(""),
];

/// The flags that [`ACTIONS`] does not name, and why.
const OTHER_FLAGS: [(&str, &str); 8] = [
    ("install post-renderer post-renderer-args server-side", "every upgrade has them"),
    ("atomic force", "Helm 3's names of flags that are played"),
    (
        "set set-file set-json set-literal set-string values reset-values reuse-values \
         reset-then-reuse-values enable-dns",
        "they change what is rendered, which the histories do in the chart",
    ),
    (
        "ca-file cert-file key-file keyring verify version devel repo username password \
         pass-credentials pass-credentials-all plain-http insecure-skip-tls-verify dependency-update",
        "they fetch the chart",
    ),
    (
        "wait wait-for-jobs timeout disable-openapi-validation skip-schema-validation",
        "they decide whether an upgrade fails, which is played before and after the apply",
    ),
    (
        "description labels help hide-notes hide-secret output render-subchart-notes",
        "they change no object",
    ),
    ("create-namespace skip-crds", "they concern objects that no post-renderer sees"),
    ("recreate-pods", "it deletes pods, which no chart renders here"),
];

/// The flags of `rollback` that no [`Rollback`] names, and why.
const OTHER_ROLLBACK_FLAGS: [(&str, &str); 4] = [
    ("force-conflicts", "a server-side rollback gets it after a conflict"),
    (
        "description dry-run history-max",
        "a rollback runs no post-renderer, and these change no object",
    ),
    ("server-side", "a story plays a client-side rollback to a stripped revision"),
    ("force help recreate-pods timeout wait wait-for-jobs", "as for an upgrade"),
];

#[test]
fn every_flag_of_helm_is_played_or_has_a_reason() -> Result<()> {
    let home = tempfile::tempdir()?;
    for (command, others) in [("upgrade", &OTHER_FLAGS[..]), ("rollback", &OTHER_ROLLBACK_FLAGS)] {
        let played = ACTIONS.iter().filter_map(|action| match (action, command) {
            (Rollback(flag), "rollback")
            | (
                Upgrade(flag) | FailsHalfway(flag) | FailsAtTheEnd(flag) | Hook(_, flag),
                "upgrade",
            ) => flag.strip_prefix("--")?.split('=').next(),
            _ => None,
        });
        let known: BTreeSet<_> =
            played.chain(others.iter().flat_map(|(flags, _)| flags.split_whitespace())).collect();
        for binary in [Binary::Helm3, Binary::Helm4] {
            let flags = printed(&String::from_utf8(
                helm(binary, home.path(), &[command, "--help"])?.stdout,
            )?);
            let new: Vec<_> =
                flags.iter().filter(|flag| !flag.root && !known.contains(&*flag.name)).collect();
            assert!(flags.len() > 20 && new.is_empty(), "{binary:?} {command}: {new:?}");
        }
    }
    Ok(())
}

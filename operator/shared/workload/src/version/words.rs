//! The words of a suffix that Belay knows. Any other word names a variant.

/// What a word says about the order of versions.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Prerelease,
    /// A prerelease only if a number follows: `-dev.3` is one, but `-dev` is often an image with a
    /// shell.
    Channel,
    /// It names no variant, and its numbers count builds.
    Build,
    /// It names a variant, and its numbers count the builds of that variant.
    Edition,
    /// It names no variant, and says nothing about a number. `t` and `z` occur in timestamps.
    Filler,
    /// It names a variant, together with its numbers.
    Variant,
}

/// What a word says about the image. Notes and advice need this, but the order does not.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Meaning {
    Unknown,
    /// The build of a branch, of a pull request or of a day.
    Nightly,
    /// A pipeline puts the number of its run after it.
    Run,
    /// A single fix, after which the ordinary releases go on without the word.
    Hotfix,
    /// A platform's version follows it, as in `jdk21`, and never a build number.
    Platform,
    /// The operating system of a base image, and how many numbers its releases have.
    System(&'static str, usize),
    /// The name of a release of such a system, and the number of that release.
    CodeName(&'static str, u128),
}

pub(super) fn look_up(word: &str) -> (Kind, Meaning) {
    use Kind::{Build, Channel, Edition, Filler, Prerelease, Variant};
    use Meaning::{CodeName, Hotfix, Nightly, Platform, Run, System, Unknown};

    match word {
        "alpha" | "beta" | "rc" | "cr" | "pre" | "prerelease" | "preview" | "milestone"
        | "snapshot" => (Prerelease, Unknown),
        "dev" | "nightly" | "canary" | "next" | "edge" | "test" | "unstable" | "experimental" => {
            (Channel, Nightly)
        }
        "ea" => (Channel, Unknown),
        "daily" | "develop" | "main" | "master" | "pr" => (Variant, Nightly),
        "r" | "rev" | "p" | "post" | "ls" | "sp" | "up" | "update" => (Build, Unknown),
        "build" => (Build, Run),
        "fix" | "hotfix" | "patch" | "security" => (Build, Hotfix),
        // As builds, releases with these words would be updates, and nobody expects that of them.
        "bugfix" | "hf" => (Variant, Hotfix),
        "b" | "ci" | "run" => (Edition, Run),
        "ce" | "ee" | "eksbuild" | "gke" => (Edition, Unknown),
        "stable" | "lts" | "final" | "ga" | "release" | "t" | "z" => (Filler, Unknown),
        "rhel" | "ltsc" | "arm" | "armv" | "amd" | "x" | "cpuv" | "cu" | "cuda" | "rocm"
        | "java" | "jdk" | "jre" | "openjdk" | "temurin" | "corretto" | "node" | "php" | "py"
        | "python" | "ruby" | "scala" | "pg" | "postgres" | "mysql" | "mariadb" => {
            (Variant, Platform)
        }
        "alpine" => (Variant, System("alpine", 2)),
        "debian" => (Variant, System("debian", 1)),
        "ubuntu" => (Variant, System("ubuntu", 2)),
        "ubi" => (Variant, System("ubi", 1)),
        "el" => (Variant, System("el", 1)),
        "jessie" => (Variant, CodeName("debian", 8)),
        "stretch" => (Variant, CodeName("debian", 9)),
        "buster" => (Variant, CodeName("debian", 10)),
        "bullseye" => (Variant, CodeName("debian", 11)),
        "bookworm" => (Variant, CodeName("debian", 12)),
        "trixie" => (Variant, CodeName("debian", 13)),
        "forky" => (Variant, CodeName("debian", 14)),
        "bionic" => (Variant, CodeName("ubuntu", 18)),
        "focal" => (Variant, CodeName("ubuntu", 20)),
        "jammy" => (Variant, CodeName("ubuntu", 22)),
        "noble" => (Variant, CodeName("ubuntu", 24)),
        "resolute" => (Variant, CodeName("ubuntu", 26)),
        _ => (Variant, Unknown),
    }
}

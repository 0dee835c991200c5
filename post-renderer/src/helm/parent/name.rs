//! Recognizes Helm by the name of its executable.

/// Returns the file name without `.exe`.
pub(super) fn base(path: &str) -> &str {
    let name = path.rsplit(['/', '\\']).next().unwrap_or(path);
    name.strip_suffix(".exe").unwrap_or(name)
}

/// Matches `helm` and the names used to install several versions (`helm3`, `helm-v3.22.0`,
/// `helm-linux-amd64`), but not tools and plugins with similar names.
pub(super) fn is_helm(name: &str) -> bool {
    let Some(rest) = name.strip_prefix("helm") else { return false };
    let mut parts = rest.split(['-', '_']);
    // Only a version may follow `helm` without a separator.
    let first = parts.next().unwrap_or_default();
    (first.is_empty() || is_version(first)) && parts.all(|part| is_version(part) || is_build(part))
}

/// Matches `3`, `v3`, `3.22.0` and `v4.0.0+build5`.
fn is_version(part: &str) -> bool {
    let numbers = part.split_once('+').map_or(part, |(numbers, _)| numbers);
    let numbers = numbers.strip_prefix('v').unwrap_or(numbers);
    numbers
        .split('.')
        .all(|number| !number.is_empty() && number.bytes().all(|digit| digit.is_ascii_digit()))
}

/// Matches a platform or pre-release, as in the names of Helm's downloads.
fn is_build(part: &str) -> bool {
    const PLATFORMS: [&str; 16] = [
        "linux", "darwin", "windows", "freebsd", "macos", "amd64", "arm64", "arm", "armv7", "386",
        "i386", "x86", "ppc64le", "s390x", "riscv64", "loong64",
    ];
    let stage = part.split_once('.').map_or(part, |(stage, _)| stage);
    PLATFORMS.contains(&part) || ["alpha", "beta", "rc"].contains(&stage)
}

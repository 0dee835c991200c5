//! Finds machine-specific text: absolute paths and the hosts of package registries.

use super::Finding;

const CHECK: &str = "leaks";

/// Written in pieces, because this file is checked too.
const FOLDERS: [&str; 3] = [concat!("/", "root"), concat!("/", "work"), concat!("/", "home/")];

/// Package registries. The user's configuration chooses these, so the repository must not name
/// them.
const HOSTS: [&str; 9] = [
    concat!("conda.", "anaconda.org"),
    concat!("files.", "pythonhosted.org"),
    concat!("index.", "crates.io"),
    concat!("proxy.", "golang.org"),
    concat!("registry.", "npmjs.org"),
    concat!("registry.", "yarnpkg.com"),
    concat!("static.", "crates.io"),
    concat!("storage.", "googleapis.com"),
    concat!("sum.", "golang.org"),
];

/// Lock files are exempt, because package managers write them.
pub(super) fn is_checked(path: &str) -> bool {
    !matches!(path.rsplit('/').next(), Some("Cargo.lock" | "go.sum"))
}

/// Checks one file. Binary files are skipped.
pub(super) fn check(path: &str, bytes: &[u8]) -> Vec<Finding> {
    let Ok(text) = std::str::from_utf8(bytes) else { return Vec::new() };
    let mut findings = Vec::new();
    for folder in FOLDERS {
        let matches =
            text.match_indices(folder).filter(|(offset, _)| is_absolute(text, *offset, folder));
        for (offset, _) in matches {
            findings.push(Finding::new(
                CHECK,
                format!("{path}:{}: {folder} is a path of one machine", line_number(text, offset)),
                "name it relative to the repository, or by the variable that leads there",
            ));
        }
    }

    for host in HOSTS {
        for (offset, _) in text.match_indices(host) {
            findings.push(Finding::new(
                CHECK,
                format!("{path}:{}: {host} is a package registry", line_number(text, offset)),
                "leave it to the configuration of the package manager \
                 (npm: `npm install --omit-lockfile-registry-resolved`)",
            ));
        }
    }
    findings
}

/// Whether the match is the start of an absolute path, and a whole path component.
fn is_absolute(text: &str, offset: usize, folder: &str) -> bool {
    let before = text[..offset].chars().next_back();
    let continues_a_path = before.is_some_and(|c| is_name_character(c) || ".~/>})]*$".contains(c));

    let after = text[offset + folder.len()..].chars().next();
    let is_whole_component = folder.ends_with('/') || !after.is_some_and(is_name_character);
    !continues_a_path && is_whole_component
}

fn is_name_character(c: char) -> bool {
    c.is_alphanumeric() || "_-".contains(c)
}

fn line_number(text: &str, offset: usize) -> usize {
    text[..offset].matches('\n').count() + 1
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case::in_quotes("a = \"/{root}/.cache\"")]
    #[case::alone("cd /{work}")]
    #[case::at_the_start("/{home}/someone/belay")]
    #[case::after_an_equals_sign("DIR=/{work}/main")]
    #[case::in_a_sentence("It was in /{root}.")]
    #[case::host("see https://proxy.{golang}/x")]
    #[case::registry("\"resolved\": \"https://registry.{npmjs}/a\"")]
    fn a_trace_of_a_machine_is_one_finding(#[case] text: &str) {
        let text = fill(text);
        let found = check("docs/a.md", text.as_bytes());
        assert!(found.len() == 1 && found[0].what.starts_with("docs/a.md:1: "), "{found:?}");
    }

    #[rstest]
    #[case::below_something("apis/{work}/v1")]
    #[case::below_a_variable("$HOME/{work} ${{x}}/{root} {{dir}}/{work}")]
    #[case::relative("../{work} ./{root}/x")]
    #[case::longer_name("/{work}space /{root}fs /{work}-dir")]
    #[case::in_an_address("https://example.com/{home}/x")]
    #[case::host_of_modules("require {golang}/x/net v0.1.0")]
    fn what_only_looks_like_one_is_no_finding(#[case] text: &str) {
        assert_eq!(check("a", fill(text).as_bytes()), []);
    }

    /// Assembles the forbidden words at run time, because this file is checked too.
    fn fill(text: &str) -> String {
        [
            ("root", "root"),
            ("work", "work"),
            ("home", "home"),
            ("golang", "golang.org"),
            ("npmjs", "npmjs.org"),
        ]
        .iter()
        .fold(text.to_owned(), |text, (name, word)| text.replace(&format!("{{{name}}}"), word))
    }

    #[test]
    fn binary_files_and_lock_files_are_left_alone() {
        let text = fill("\u{0}/{root}");
        assert_eq!(check("a", &[text.as_bytes(), &[0xff]].concat()), []);
        assert!(!is_checked("Cargo.lock") && !is_checked("tests/components/etcd/go.sum"));
        assert!(is_checked("package-lock.json"));
    }
}

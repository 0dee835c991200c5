//! Shell quoting for the commands that Belay suggests.
//!
//! Users paste these commands into a shell, and they contain untrusted tags, annotation values and
//! names of field managers. Without quotes, a tag such as `v1+$(id)` would run a program.

use std::{borrow::Cow, fmt::Display};

/// Quotes `word` so that a POSIX shell, zsh or fish reads it as exactly one unchanged word. A word
/// without special characters is returned as it is.
///
/// ```
/// use belay_api::shell::quote;
///
/// assert_eq!(quote("v1.2.3+build.4"), "v1.2.3+build.4");
/// assert_eq!(quote("v1+$(id)"), "'v1+$(id)'");
/// ```
pub fn quote(word: &str) -> Cow<'_, str> {
    // zsh expands `=name` to the path of a program.
    if !word.is_empty() && !word.starts_with('=') && word.chars().all(needs_no_quotes) {
        return word.into();
    }

    // Nothing can be escaped inside single quotes. So the quotes close before an apostrophe, which
    // gets double quotes, and open again after it. fish reads a backslash inside single quotes as
    // an escape, so backslashes go outside too.
    let inner = word.replace('\'', r#"'"'"'"#).replace('\\', r"'\\'");
    format!("'{inner}'").into()
}

fn needs_no_quotes(character: char) -> bool {
    character.is_ascii_alphanumeric() || "_-./:@+,=".contains(character)
}

/// The options with which a suggested command reaches the cluster that its user has chosen.
///
/// A command without them would act on the current context, which may be production.
///
/// ```
/// use belay_api::shell::ClusterFlags;
///
/// let flags = ClusterFlags::default().with("context", Some("kube-context"), ["staging"]);
/// assert_eq!(flags.kubectl("get pods"), "kubectl get pods --context=staging");
/// assert_eq!(flags.helm("list"), "helm list --kube-context=staging");
/// ```
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ClusterFlags {
    /// Each option comes after a space.
    kubectl: String,
    helm: String,
}

impl ClusterFlags {
    /// Adds an option once for each value that is not empty. It takes the option's name for
    /// kubectl, and its name for Helm if Helm has it. Never pass a credential.
    #[must_use]
    pub fn with(
        mut self,
        kubectl_name: &str,
        helm_name: Option<&str>,
        values: impl IntoIterator<Item: ToString>,
    ) -> Self {
        let values = values.into_iter().map(|value| value.to_string());
        for value in values.filter(|value| !value.is_empty()) {
            self.kubectl.extend([" --", kubectl_name, "=", &quote(&value)]);
            if let Some(name) = helm_name {
                self.helm.extend([" --", name, "=", &quote(&value)]);
            }
        }
        self
    }

    /// The command that runs kubectl with these arguments, which must be quoted already.
    pub fn kubectl(&self, arguments: impl Display) -> String {
        format!("kubectl {arguments}{}", self.kubectl)
    }

    /// The command that runs Helm with these arguments, which must be quoted already.
    pub fn helm(&self, arguments: impl Display) -> String {
        format!("helm {arguments}{}", self.helm)
    }

    /// The options to append to a command of kubectl, each after a space.
    pub fn for_kubectl(&self) -> &str {
        &self.kubectl
    }

    /// The options to append to a command of Helm, each after a space.
    pub fn for_helm(&self) -> &str {
        &self.helm
    }
}

#[cfg(all(test, unix))]
mod tests {
    use std::process::Command;

    use proptest::{collection::vec, prelude::*, test_runner::RngSeed};

    use super::quote;

    const WORD: &str = r#"([ -~]|['"\\$`\n\t]|\PC|\$\(echo x\)|\{a,b\}|~/|\*){0,8}"#;

    proptest! {
        #![proptest_config(ProptestConfig {
            cases: 64,
            rng_seed: RngSeed::Fixed(1),
            ..ProptestConfig::default()
        })]

        #[test]
        fn a_shell_reads_the_same_words_back(words in vec(WORD, 1..40)) {
            let quoted: Vec<_> = words.iter().map(|word| quote(word)).collect();
            let script = format!(r"printf '%s\0' {}", quoted.join(" "));
            for shell in ["sh", "bash"] {
                let output = Command::new(shell).args(["-c", &script]).output()?;
                let printed = String::from_utf8(output.stdout)?;
                let printed_words: Vec<_> = printed.split_terminator('\0').collect();
                prop_assert_eq!(&printed_words, &words, "{}: {}", shell, script);
            }
        }
    }
}

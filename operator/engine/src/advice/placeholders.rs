//! Turns the steps that `belay-api` lists for each reason into commands for one target.
//!
//! People paste these commands, and tags and names come from others. So a command is always a fixed
//! text, such as `kubectl release approve {t} TAG`, in which each placeholder becomes one quoted
//! word. `{t}` stands for the target, and a word in capitals for what it names. A command is left
//! out if one of its names is unknown.

use belay_api::shell::quote;

use super::{WHY, is_command};

const RESUME: &str = "kubectl release resume {t}";
const RESUME_ALL: &str = "kubectl release resume --all";
const ROLLBACK: &str = "kubectl release rollback {t}";
const WATCH: &str = "kubectl release status {t} -w";

/// The names that replace the placeholders in next steps. A name is `None` if it is unknown or does
/// not exist.
#[derive(Debug, Clone, Copy, Default)]
pub struct Placeholders<'a> {
    pub target: &'a str,
    /// The target's namespace, if commands need `-n`.
    pub namespace: Option<&'a str>,
    pub workload: Option<&'a str>,
    /// The tag that waits to be deployed.
    pub candidate: Option<&'a str>,
    /// The tag that `hold` names, if a rollback can go there.
    pub held_tag: Option<&'a str>,
    pub pod: Option<PodName<'a>>,
    pub job: Option<JobName<'a>>,
    /// What to do instead, if a plain `rollback` may be refused.
    pub instead_of_rollback: Option<&'static str>,
    pub holder: Holder,
    /// Whether nothing is under way that could be watched.
    pub is_idle: bool,
}

/// A pod that has a problem.
#[derive(Debug, Clone, Copy)]
pub struct PodName<'a> {
    pub name: &'a str,
    /// The container that has the problem.
    pub container: Option<&'a str>,
}

/// The Job of a migration.
#[derive(Debug, Clone, Copy)]
pub struct JobName<'a> {
    pub namespace: &'a str,
    pub name: &'a str,
    /// Whether the Job has a pod. Without one, it has no logs.
    pub has_pod: bool,
}

/// Whose annotation `hold` a person must remove.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Holder {
    #[default]
    Workload,
    Namespace,
    Both,
    Unknown,
}

impl Placeholders<'_> {
    /// Replaces a step that would not help this target with those that do.
    pub(super) fn steps_in_place_of(&self, step: &'static str) -> Vec<&'static str> {
        match (step, self.holder) {
            (ROLLBACK, _) => vec![self.instead_of_rollback.unwrap_or(step)],
            (WATCH, _) if self.is_idle => Vec::new(),
            (RESUME, Holder::Namespace) => vec![RESUME_ALL],
            (RESUME, Holder::Both) => vec![RESUME_ALL, RESUME],
            (RESUME, Holder::Unknown) => vec![WHY],
            _ => vec![step],
        }
    }

    /// Fills in a step's placeholders. Returns `None` if it is a command and a name is unknown.
    pub fn fill(&self, step: &str) -> Option<String> {
        if !is_command(step) {
            return Some(step.to_owned());
        }

        let mut words = Vec::new();
        let mut previous = "";
        for word in step.split(' ') {
            words.push(self.fill_word(previous, word)?);
            previous = word;
        }
        Some(words.join(" "))
    }

    /// Fills in one word of a command. `previous` is the word before it.
    fn fill_word(&self, previous: &str, word: &str) -> Option<String> {
        let filled = match word {
            "{t}" => in_namespace(self.target, self.namespace),
            "WORKLOAD" => in_namespace(self.workload?, self.namespace),
            // These commands name no object, so `-n` goes after this word.
            "analysisruns" | "--all" => in_namespace(word, self.namespace),
            "POD" => {
                let pod = self.pod?;
                let name = in_namespace(pod.name, self.namespace);
                match pod.container {
                    Some(container) => format!("{name} -c {}", quote(container)),
                    None => name,
                }
            }
            "JOB" => {
                let job = self.job?;
                in_namespace(job.name, Some(job.namespace))
            }
            "job/JOB" => {
                let job = self.job?;
                if !job.has_pod {
                    return None;
                }
                in_namespace(&format!("job/{}", job.name), Some(job.namespace))
            }
            // After `--to`, the tag is where a rollback goes, and not a version that waits.
            "TAG" if previous == "--to" => quote(self.held_tag?).into_owned(),
            "TAG" => quote(self.candidate?).into_owned(),
            _ => word.to_owned(),
        };
        Some(filled)
    }
}

/// Quotes a name, and adds `-n` if there is a namespace.
pub fn in_namespace(name: &str, namespace: Option<&str>) -> String {
    match namespace {
        Some(namespace) => format!("{} -n {}", quote(name), quote(namespace)),
        None => quote(name).into_owned(),
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("kubectl release approve {t} TAG", "kubectl release approve 'a b' -n 'c;d' 'v1+$(id)'")]
    #[case("kubectl logs POD", "kubectl logs 'e|f' -n 'c;d' -c 'g&h'")]
    #[case("kubectl logs job/JOB", "kubectl logs 'job/k>l' -n 'i*j'")]
    fn every_name_in_a_command_is_quoted(#[case] step: &str, #[case] command: &str) {
        let names = Placeholders {
            target: "a b",
            namespace: Some("c;d"),
            candidate: Some("v1+$(id)"),
            pod: Some(PodName { name: "e|f", container: Some("g&h") }),
            job: Some(JobName { namespace: "i*j", name: "k>l", has_pod: true }),
            ..Placeholders::default()
        };
        assert_eq!(names.fill(step).as_deref(), Some(command));
    }
}

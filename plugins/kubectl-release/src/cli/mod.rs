//! The command line: the list of verbs and the flags that they share. Each verb defines its own
//! arguments.

pub mod change;
pub mod cluster;
pub mod output;

use std::time::Duration;

use belay_api::AnnotationPrefix;
use clap::{ArgAction, CommandFactory as _, Parser, Subcommand};

use self::{cluster::ClusterArgs, output::StyleArgs};
use crate::{
    exit::Exit,
    verbs::{
        adopt::AdoptArgs,
        approve::ApproveArgs,
        completion::args::{CompleteArgs, CompletionArgs},
        dashboard::DashboardArgs,
        doctor::args::DoctorArgs,
        history::args::HistoryArgs,
        hold::HoldArgs,
        leave::LeaveArgs,
        owners::args::OwnersArgs,
        record::RecordArgs,
        reject::RejectArgs,
        resume::ResumeArgs,
        rollback::args::RollbackArgs,
        status::args::StatusArgs,
        values::ValuesArgs,
        version::VersionArgs,
        why::WhyArgs,
    },
};

const EXAMPLES: &str = "\
Read:
  status       the running and desired versions, and any problem
  history      the Releases of a target, or one timeline of all targets
  owners       who owns each field of an object
  dashboard    a web page on this machine that shows the targets and acts on them
Change:
  rollback     go back to an earlier Release
  hold         stop updates of a target, or freeze a namespace
  resume       follow new releases again
  approve      let a version start that waits for a person or a window
  reject       block one version
  adopt        let Belay take the image over from its current field manager
  leave        hand the image back to Helm
  record       record what a pipeline has deployed
  values       write the running versions into Helm values files
Diagnose:
  why          each step of an update, and where it stops
  doctor       checks of the installation and of every target
  version      versions of plugin and operator
  completion   completion for shells

Examples:
  kubectl release status -A --behind        what waits or needs a person, in all namespaces
  kubectl release status web -n shop -w     watch one target
  kubectl release rollback web --hold       go back, and stay there until `resume web`
  kubectl release hold --all -A             freeze every namespace until `resume --all -A`
  kubectl release doctor                    find what the setup lacks, such as access to a registry
  kubectl release owners web --path image   who owns the image
";

/// The verb groups, examples and exit codes of the top-level help.
fn after_help() -> String {
    let codes = Exit::ALL.map(|exit| format!("  {:<4} {}", exit.code(), exit.describe()));
    format!("{EXAMPLES}\nExit codes:\n{}", codes.join("\n"))
}

/// Shows which image a workload runs, who owns that field and why an update is stuck, and rolls
/// back without conflicts with Helm.
#[derive(Debug, Parser)]
#[command(
    name = "kubectl-release",
    version,
    long_version = belay_connect::build::long_version(),
    after_help = after_help(),
    subcommand_required = true,
    arg_required_else_help = true,
    max_term_width = 100
)]
pub struct Cli {
    #[command(flatten)]
    pub global: GlobalArgs,
    #[command(subcommand)]
    pub verb: Verb,
}

/// Flags shared by all verbs.
#[derive(Debug, Clone, clap::Args)]
pub struct GlobalArgs {
    #[command(flatten)]
    pub cluster: ClusterArgs,
    #[command(flatten)]
    pub style: StyleArgs,
    /// Prefix of Belay's annotations; default: from the ReleaseTarget, otherwise belay.dev
    #[arg(long, global = true, value_name = "PREFIX", help_heading = "Global")]
    pub annotation_prefix: Option<AnnotationPrefix>,
    /// Show details of errors; accepts kubectl's levels
    #[arg(
        short = 'v',
        long = "v",
        global = true,
        num_args = 0..=1,
        require_equals = true,
        default_value = "0",
        default_missing_value = "1",
        hide_default_value = true,
        value_name = "LEVEL",
        help_heading = "Global"
    )]
    pub verbosity: u8,
}

#[derive(Debug, Subcommand)]
pub enum Verb {
    /// Show the running and desired versions, and any problem
    #[command(aliases = ["get", "ls"])]
    Status(StatusArgs),
    /// List the Releases of a target, or one timeline of all targets
    #[command(alias = "hist")]
    History(HistoryArgs),
    /// Roll back to an earlier Release; shows the plan and asks for confirmation
    #[command(alias = "undo")]
    Rollback(RollbackArgs),
    /// Stop updates of a target, or of all targets of a namespace
    #[command(aliases = ["suspend", "freeze"])]
    #[command(after_help = "\
Examples:
  kubectl release hold web --reason audit   stop updates of one target
  kubectl release hold web 1.9.2            also record the version that you expect
  kubectl release hold --all                freeze the namespace
  kubectl release hold --all -A             freeze every namespace that has a target")]
    Hold(HoldArgs),
    /// Follow new releases again
    #[command(after_help = "\
Examples:
  kubectl release resume web                 end its hold
  kubectl release resume web --allow 1.9.3   also try a blocked version once more
  kubectl release resume --all -A            end every freeze; holds of single targets stay")]
    Resume(ResumeArgs),
    /// Let a waiting version start; shows the plan and asks for confirmation
    #[command(after_help = "\
Examples:
  kubectl release approve web                   show the version that waits, and ask
  kubectl release approve web --yes             the only version that waits, without asking
  kubectl release approve web 2.0.0 --yes       exactly this version, as a script should
  kubectl release approve web 2.0.0 --now       even outside its window")]
    Approve(ApproveArgs),
    /// Block one version that has not been deployed
    #[command(after_help = "\
Examples:
  kubectl release reject web 2.0.0")]
    Reject(RejectArgs),
    /// Let Belay take the image over, once, from its current field manager
    #[command(after_help = "\
Examples:
  kubectl release adopt web")]
    Adopt(AdoptArgs),
    /// Hand the image back to Helm, without a rollout
    #[command(after_help = "\
Examples:
  kubectl release leave web
  kubectl release leave --all -A --dry-run")]
    Leave(LeaveArgs),
    /// Record what a pipeline has deployed, as the active Release
    Record(RecordArgs),
    /// Write the running versions of a Helm release into its values files
    Values(ValuesArgs),
    /// Show who owns the fields of an object
    #[command(alias = "who")]
    Owners(OwnersArgs),
    /// Serve a web page on this machine that shows the targets and acts on them
    Dashboard(DashboardArgs),
    /// Show each step of a target's update, and where it stops
    Why(WhyArgs),
    /// Check the installation and every target
    Doctor(DoctorArgs),
    /// Show the versions of plugin and operator
    Version(VersionArgs),
    /// Print completion for kubectl or a shell
    Completion(CompletionArgs),
    /// Print completion candidates for kubectl
    #[command(name = "__complete", hide = true)]
    Complete(CompleteArgs),
}

/// Puts usage, verbs and examples before kubectl's many options.
const HELP: &str = "\
{about-with-newline}
{usage-heading} {usage}{after-help}

{all-args}";

/// Builds the command with the help layout that users see: verbs in groups, and kubectl's options
/// only at the top level. `name` is the program's name in usage lines.
pub fn command_with_help(name: &'static str) -> clap::Command {
    let mut command = Cli::command()
        .bin_name(name)
        .override_usage(format!("{name} VERB [OPTIONS]"))
        .help_template(HELP)
        .mut_subcommands(|verb| verb.help_template(HELP).hide(true));

    // Verbs inherit the global options only when the command is built.
    command.build();

    let footer = format!("{HELP}\n\nFor kubectl's options, such as --context: {name} --help");
    command.mut_subcommands(|verb| {
        let is_short = verb.get_after_long_help().is_none() && verb.get_long_about().is_none();
        verb.help_template(&footer).mut_args(|arg| match arg.get_id().as_str() {
            "namespace" => arg,
            "help" if is_short => arg.action(ArgAction::HelpShort).help("Print help"),
            _ if arg.get_help_heading() == Some(cluster::HEADING) => arg.hide(true),
            _ => arg,
        })
    })
}

/// Parses a Go duration such as `10s`, `1m30s` or `500ms`. A bare number means seconds.
pub fn duration(text: &str) -> Result<Duration, String> {
    let wrong = || format!("{text:?} is not a duration such as 30s, 5m or 1h30m");
    let (mut total, mut rest) = match text.parse() {
        Ok(seconds) => (Duration::from_secs(seconds), ""),
        Err(_) => (Duration::ZERO, text),
    };

    while !rest.is_empty() {
        let digits = rest.find(|c: char| !c.is_ascii_digit() && c != '.').ok_or_else(wrong)?;
        let (number, tail) = rest.split_at(digits);
        let number: f64 = number.parse().map_err(|_| wrong())?;

        let letters = tail.find(|c: char| !c.is_alphabetic()).unwrap_or(tail.len());
        let (unit, tail) = tail.split_at(letters);
        let factor = match unit {
            "ms" => 0.001,
            "s" => 1.0,
            "m" => 60.0,
            "h" => 3600.0,
            _ => return Err(wrong()),
        };

        let part = Duration::try_from_secs_f64(number * factor).map_err(|_| wrong())?;
        total = total.checked_add(part).ok_or_else(wrong)?;
        rest = tail;
    }

    // Go has the same limit, about 292 years. Much more would overflow a deadline.
    if text.is_empty() || i64::try_from(total.as_nanos()).is_err() {
        Err(wrong())
    } else {
        Ok(total)
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
        command_with_help("kubectl release").debug_assert();
    }

    #[test]
    fn the_help_has_each_verb_once_and_examples_before_options() {
        let mut command = command_with_help("kubectl release");
        let help = command.render_help().to_string();
        let verbs = Cli::command();
        for verb in verbs.get_subcommands().filter(|verb| !verb.is_hide_set()) {
            let line = format!("\n  {} ", verb.get_name());
            assert_eq!(help.matches(&line).count(), 1, "{line}{help}");
        }
        let at = |text: &str| help.find(text).unwrap();
        assert!(at("Usage: kubectl release VERB") < at("\nRead:"));
        assert!(at("\nExamples:") < at("\nOptions:"));
    }

    #[test]
    fn every_verb_that_writes_takes_yes_and_has_examples_that_parse() {
        let command = Cli::command();
        let has = |verb: &clap::Command, flag| {
            verb.get_arguments().any(|argument| argument.get_long() == Some(flag))
        };
        let writers: Vec<_> =
            command.get_subcommands().filter(|verb| has(verb, "dry-run")).collect();
        assert_eq!(writers.len(), 8);
        for verb in writers {
            let help = verb.get_after_help().map(ToString::to_string).unwrap_or_default();
            let examples: Vec<_> =
                help.lines().filter_map(|line| line.strip_prefix("  kubectl ")).collect();
            assert!(has(verb, "yes") && !examples.is_empty(), "{}", verb.get_name());
            for example in examples {
                Cli::try_parse_from(example.split("  ").next().unwrap().split(' ')).unwrap();
            }
        }
        let version = Cli::try_parse_from(["release", "--version"]).unwrap_err();
        assert_eq!(version.kind(), clap::error::ErrorKind::DisplayVersion);
    }

    #[test]
    fn a_verb_accepts_the_options_of_kubectl_and_leaves_them_out_of_its_help() {
        let parse = |words: &str| {
            command_with_help("kubectl release").try_get_matches_from(words.split(' '))
        };
        let help = parse("release status --help").unwrap_err().to_string();
        assert!(help.lines().count() <= 60, "{help}");
        assert!(help.contains("--namespace") && !help.contains("--client-key"), "{help}");
        assert!(parse("release --help").unwrap_err().to_string().contains("--client-key"));
        let matches = parse("release status --client-key k -n shop").unwrap();
        assert!(matches.contains_id("client_key") && matches.contains_id("namespace"));
    }

    #[rstest]
    #[case("10s", 10_000)]
    #[case("1m30s", 90_000)]
    #[case("1.5h", 5_400_000)]
    #[case("500ms", 500)]
    #[case("0", 0)]
    #[case("7", 7_000)]
    fn a_duration_is_read_as_go_does(#[case] text: &str, #[case] milliseconds: u128) {
        assert_eq!(duration(text).unwrap().as_millis(), milliseconds);
    }

    #[rstest]
    fn text_that_is_not_a_duration_is_refused(
        #[values("", "x", "1y", "-1s", "s", "1e400s", "1..s", "18446744073709551615", "2562048h")]
        text: &str,
    ) {
        duration(text).unwrap_err();
    }
}

//! The command line: the list of verbs, and the help. Each verb defines its own arguments.

use belay_plugin_core::{
    Exit,
    cli::{cluster, global::GlobalArgs},
    verbs::{
        adopt::AdoptArgs, approve::ApproveArgs, deploy::args::DeployArgs,
        history::args::HistoryArgs, hold::HoldArgs, leave::LeaveArgs, owners::args::OwnersArgs,
        record::RecordArgs, reject::RejectArgs, resume::ResumeArgs, rollback::args::RollbackArgs,
        status::args::StatusArgs, version::VersionArgs, why::WhyArgs,
    },
};
use belay_plugin_dashboard::DashboardArgs;
use belay_plugin_doctor::DoctorArgs;
use belay_plugin_outdated::OutdatedArgs;
use belay_plugin_values::ValuesArgs;
use clap::{ArgAction, CommandFactory as _, Parser, Subcommand};

use crate::completion::args::{CompleteArgs, CompletionArgs};

const VERBS_AND_EXAMPLES: &str = "\
Read:
  status       show which version runs, which one should run, and any problem
  history      list the versions that a target has run, or what happened to all targets
  outdated     list the images that have newer versions, also without the operator
  owners       show which field manager owns each field of an object
  dashboard    serve a web page on this machine that shows the targets and acts on them
Change:
  deploy       roll out a version that you name, such as a hotfix
  rollback     return a target to an earlier version
  hold         stop the updates of a target, or freeze a whole namespace
  resume       end a hold, or allow a blocked version again
  approve      start a version that waits for an approval or for its time window
  reject       block a version before it is deployed
  adopt        let Belay take the image over from its current field manager
  leave        stop Belay's updates of a target, and hand its image back to Helm
  record       record what a pipeline has deployed
  values       write the running versions into Helm values files
Diagnose:
  why          show each step of an update, and the step at which it stops
  doctor       check the installation and every target
  version      show the versions of the plugin and the operator
  completion   print a script for tab completion

Examples:
  kubectl release status -A --behind        list the targets that wait or need attention
  kubectl release status web -n shop -w     watch one target
  kubectl release rollback web --hold       roll back, and stop updates until `resume web`
  kubectl release hold --all -A             freeze every namespace until `resume --all -A`
  kubectl release doctor                    find what the setup lacks, such as access to a registry
  kubectl release owners web --path image   show who owns the image
";

/// Returns the verb groups, examples and exit codes of the top-level help.
fn overview() -> String {
    let codes = Exit::ALL.map(|exit| format!("  {:<4} {}", exit.code(), exit.describe()));
    format!("{VERBS_AND_EXAMPLES}\nExit codes:\n{}", codes.join("\n"))
}

/// Shows what Belay is doing with your workloads, and lets you approve, stop or roll back an
/// update. A workload that has Belay's annotations is called a target.
#[derive(Debug, Parser)]
#[command(
    name = "kubectl-release",
    version,
    long_version = belay_connect::build::long_version(),
    after_help = overview(),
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

#[derive(Debug, Subcommand)]
pub enum Verb {
    /// Show which version a target runs, which one it should run, and any problem
    #[command(aliases = ["get", "ls"])]
    Status(StatusArgs),
    /// List the versions that a target has run, or show one timeline of all targets
    #[command(alias = "hist")]
    History(HistoryArgs),
    /// Roll out a version that you name, with the migration, bake time and rollback of any update
    Deploy(DeployArgs),
    /// Return a target to an earlier version, after showing the plan and asking you to confirm it
    #[command(alias = "undo")]
    Rollback(RollbackArgs),
    /// Stop the updates of a target, or freeze all targets of a namespace
    #[command(aliases = ["suspend", "freeze"])]
    #[command(after_help = "\
Examples:
  kubectl release hold web --reason audit   stop updates of one target
  kubectl release hold web 1.9.2            also record the version that it should stay at
  kubectl release hold --all                freeze the namespace
  kubectl release hold --all -A             freeze every namespace that has a target")]
    Hold(HoldArgs),
    /// End a hold or a freeze so that updates continue, or allow a blocked version again
    #[command(after_help = "\
Examples:
  kubectl release resume web                 end the target's hold
  kubectl release resume web --allow 1.9.3   also try a blocked version once more
  kubectl release resume --all -A            end every freeze, but no hold of a single target")]
    Resume(ResumeArgs),
    /// Start a version that waits for an approval or for its time window
    #[command(after_help = "\
Examples:
  kubectl release approve web                   show the waiting version, and ask to confirm
  kubectl release approve web --yes             approve the only waiting version without asking
  kubectl release approve web 2.0.0 --yes       approve exactly this version, as scripts should
  kubectl release approve web 2.0.0 --now       start it even outside its time window")]
    Approve(ApproveArgs),
    /// Block a version before it is deployed, so that Belay skips it
    #[command(after_help = "\
Examples:
  kubectl release reject web 2.0.0")]
    Reject(RejectArgs),
    /// Allow Belay to take the image over once from the field manager that owns it now
    #[command(after_help = "\
Examples:
  kubectl release adopt web")]
    Adopt(AdoptArgs),
    /// Stop Belay's updates of a target, and hand its image back to Helm without a rollout
    #[command(after_help = "\
Examples:
  kubectl release leave web
  kubectl release leave --group shop
  kubectl release leave --all -A --dry-run")]
    Leave(LeaveArgs),
    /// Record the version that your pipeline has deployed as the target's active Release
    Record(RecordArgs),
    /// List the images that have newer versions. This works without the operator
    Outdated(OutdatedArgs),
    /// Write the running versions of a Helm release into its values files
    Values(ValuesArgs),
    /// Show who owns the fields of an object
    #[command(alias = "who")]
    Owners(OwnersArgs),
    /// Serve a web page on this machine that shows the targets and acts on them
    Dashboard(DashboardArgs),
    /// Show each step of a target's update, and the step at which it stops
    Why(WhyArgs),
    /// Check the installation and every target
    Doctor(DoctorArgs),
    /// Show the versions of the plugin and the operator
    Version(VersionArgs),
    /// Print a script that sets up tab completion for kubectl or a shell
    Completion(CompletionArgs),
    /// Print completion candidates for kubectl
    #[command(name = "__complete", hide = true)]
    Complete(CompleteArgs),
}

/// Puts usage, verbs and examples before kubectl's many options.
const HELP_TEMPLATE: &str = "\
{about-with-newline}
{usage-heading} {usage}{after-help}

{all-args}";

/// Builds the command with the help layout that users see: verbs in groups, and kubectl's options
/// only at the top level. `name` is the program's name in usage lines.
pub fn command_with_help(name: &'static str) -> clap::Command {
    // The verbs are hidden from clap's own list, because `overview` lists them in groups.
    let mut command = Cli::command()
        .bin_name(name)
        .override_usage(format!("{name} VERB [OPTIONS]"))
        .help_template(HELP_TEMPLATE)
        .mut_subcommands(|verb| verb.help_template(HELP_TEMPLATE).hide(true));

    // Verbs inherit the global options only when the command is built.
    command.build();

    let template =
        format!("{HELP_TEMPLATE}\n\nFor kubectl's options, such as --context: {name} --help");
    command.mut_subcommands(|verb| hide_cluster_options(verb.help_template(&template)))
}

/// Hides kubectl's options in the help of a verb, except for `--namespace`.
fn hide_cluster_options(verb: clap::Command) -> clap::Command {
    let has_long_help = verb.get_after_long_help().is_some() || verb.get_long_about().is_some();
    verb.mut_args(|arg| match arg.get_id().as_str() {
        "namespace" => arg,
        // Without a longer text to show, `--help` prints the same as `-h`.
        "help" if !has_long_help => arg.action(ArgAction::HelpShort).help("Print help"),
        _ if arg.get_help_heading() == Some(cluster::HEADING) => arg.hide(true),
        _ => arg,
    })
}

#[cfg(test)]
mod tests {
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
        let position = |text: &str| help.find(text).unwrap();
        assert!(position("Usage: kubectl release VERB") < position("\nRead:"));
        assert!(position("\nExamples:") < position("\nOptions:"));
    }

    #[test]
    fn every_verb_that_writes_takes_yes_and_has_examples_that_parse() {
        let command = Cli::command();
        let has_flag = |verb: &clap::Command, flag| {
            verb.get_arguments().any(|argument| argument.get_long() == Some(flag))
        };
        let writers: Vec<_> =
            command.get_subcommands().filter(|verb| has_flag(verb, "dry-run")).collect();
        assert_eq!(writers.len(), 9);
        for verb in writers {
            let help = verb.get_after_help().map(ToString::to_string).unwrap_or_default();
            let examples: Vec<_> =
                help.lines().filter_map(|line| line.strip_prefix("  kubectl ")).collect();
            assert!(has_flag(verb, "yes") && !examples.is_empty(), "{}", verb.get_name());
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
}

//! The arguments of `completion`.

use std::ffi::OsString;

use clap::{Args, ValueEnum};

#[derive(Debug, Clone, Args)]
#[command(after_help = "\
`completion kubectl` prints a script. Save it as kubectl_complete-release in a folder on the PATH,
and kubectl completes `kubectl release …` in every shell where its own completion is set up.
With krew that folder is ${KREW_ROOT:-$HOME/.krew}/bin:

  kubectl release completion kubectl > ~/.krew/bin/kubectl_complete-release
  chmod +x ~/.krew/bin/kubectl_complete-release

The scripts for bash, zsh, fish and powershell complete `kubectl-release …` instead.")]
pub struct CompletionArgs {
    /// The program to print completion for
    #[arg(value_enum)]
    pub shell: Shell,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Shell {
    /// kubectl, in every shell
    Kubectl,
    /// Bash
    Bash,
    /// Zsh
    Zsh,
    /// Fish
    Fish,
    /// PowerShell
    Powershell,
}

/// Arguments of the hidden verb `__complete`, which the completion shim calls.
#[derive(Debug, Clone, Args)]
#[command(disable_help_flag = true)]
pub struct CompleteArgs {
    /// The words typed so far; the last one is completed
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    pub words: Vec<OsString>,
}

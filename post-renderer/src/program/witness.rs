//! A second process that stays until Helm ends, and keeps the marks of its workloads true.
//!
//! Helm's automatic rollback sends the same requests as a person's `helm rollback`. The only
//! difference is whether the upgrade's process still runs. Helm waits for the post-renderer before
//! it starts, so the post-renderer itself cannot watch that.

use std::{
    env,
    io::{self, Write as _},
    process::{ChildStdin, Command, Stdio},
    sync::mpsc::{self, Receiver, RecvTimeoutError::Timeout},
    thread,
    time::Duration,
};

use belay_render_rules::exposure::Exposure;
use jiff::Timestamp;

use crate::{
    cluster::{Cluster, ObjectKey, concurrently},
    helm::{
        environment,
        parent::{self, Parent, Process},
    },
    program::{Context, cli::Cli, exit::Exit, observe::from_cluster, reporter::Reporter},
    report::Report,
};

/// Holds Helm's process ID, and makes `belay` its witness.
const VARIABLE: &str = "_BELAY_WITNESS_OF";

/// Short, so that the mark has ended before the next command of a script can write.
const PROCESS_INTERVAL: Duration = Duration::from_millis(20);
const CLUSTER_INTERVAL: Duration = Duration::from_secs(1);

pub(super) type Exposed = Vec<(ObjectKey, Exposure)>;

/// A witness that waits for its input.
pub(super) struct Witness {
    input: ChildStdin,
    /// Helm may end before the witness could read it. Without Helm's flags, such as
    /// `--kube-context`, the witness would go to another cluster, or as another user.
    helm: Process,
}

impl Witness {
    pub(super) fn send(mut self, exposed: &Exposed) -> io::Result<()> {
        self.input.write_all(&serde_json::to_vec(&(self.helm, exposed))?)
    }
}

/// Starts the witness with this process's arguments, so that it finds the same cluster.
pub(super) fn start(helm_id: u32) -> io::Result<Witness> {
    let helm = parent::read(helm_id).map_err(io::Error::other)?;
    let mut command = Command::new(env::current_exe()?);
    command.args(env::args_os().skip(1)).env(VARIABLE, helm_id.to_string());
    command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
    detach(&mut command, helm_id)?;
    let input = command.spawn()?.stdin.ok_or(io::ErrorKind::BrokenPipe)?;
    Ok(Witness { input, helm })
}

/// Helm reads the post-renderer's pipes to their end. If the witness inherited one, as after a
/// script's `exec 3>&1`, each would wait for the other. Pipes that Helm inherited too are harmless.
#[cfg(unix)]
fn detach(command: &mut Command, helm_id: u32) -> io::Result<()> {
    use std::{
        fs,
        os::unix::{
            fs::{FileTypeExt as _, MetadataExt as _},
            process::CommandExt as _,
        },
    };

    for entry in fs::read_dir("/dev/fd")? {
        let entry = entry?;
        let Ok(number @ 3..) = entry.file_name().to_string_lossy().parse::<u32>() else { continue };
        let Ok(own) = fs::metadata(entry.path()) else { continue };
        // Helm's own end of such a pipe may have the same number, but is open for reading, which
        // the link's mode shows.
        let mode = |link: &str| fs::symlink_metadata(link).map(|link| link.mode()).ok();
        let helms = format!("/proc/{helm_id}/fd/{number}");
        let is_shared = fs::metadata(&helms).is_ok_and(|helms| helms.ino() == own.ino())
            && mode(&helms) == mode(&format!("/dev/fd/{number}"));
        if own.file_type().is_fifo() && !is_shared {
            return Err(io::Error::other(format!(
                "a script has left a pipe open; run belay there with `{number}>&-`"
            )));
        }
    }
    // Ctrl-C makes Helm roll back, which the witness must live to see.
    command.process_group(0);
    Ok(())
}

/// On Windows a child inherits every pipe, so Helm and the witness would wait for each other.
#[cfg(not(unix))]
fn detach(_: &mut Command, _: u32) -> io::Result<()> {
    Err(io::Error::other("belay cannot watch Helm on this platform"))
}

/// Helm's process ID, if this process is to be its witness.
pub(super) fn requested() -> Option<u32> {
    env::var(VARIABLE).ok()?.parse().ok()
}

/// Nobody reads what a witness prints. If it fails, its marks expire.
pub(super) fn main(helm_id: u32) -> Exit {
    let Ok(cli) = Cli::parse_from(env::args_os()) else { return Exit::Usage };
    let Ok((helm, exposed)) = serde_json::from_reader(io::stdin().lock()) else {
        return Exit::Failed;
    };
    // Helm shows no arguments if it was killed while the post-renderer ran.
    let parent @ Parent::Helm(_) = parent::identify(&helm) else { return Exit::Failed };
    let timeout = cli.timeout;
    let environment = environment::read(&|name| env::var(name).ok());
    let reporter = Reporter::new(cli.reporting(), true, None);
    let context = Context { cli, environment, parent, reporter };
    let (helm_runs, helm_ends) = mpsc::channel();
    let (done, is_done) = mpsc::channel();
    // A request or a credential plugin may hang. Such a thread ends with the process.
    thread::spawn(move || done.send(watch(&context, exposed, &helm_ends)));
    while parent::is_running(helm_id) {
        if is_done.recv_timeout(PROCESS_INTERVAL) != Err(Timeout) {
            return Exit::Failed;
        }
    }
    drop(helm_runs);
    if is_done.recv_timeout(timeout) == Ok(Some(())) { Exit::Done } else { Exit::Failed }
}

fn watch(context: &Context, mut exposed: Exposed, helm_ends: &Receiver<()>) -> Option<()> {
    let still_runs = || helm_ends.recv_timeout(CLUSTER_INTERVAL) == Err(Timeout);
    // With nothing at risk yet, do not compete with a quick Helm for the processor.
    let mut helm_runs = exposed.iter().any(|(_, exposure)| exposure.is_at_risk()) || still_runs();
    let (cluster, runtime) = from_cluster(context, &[], &mut Report::new()).ok()?.connection?;
    loop {
        let look = look(context, &cluster, &mut exposed, helm_runs);
        let _ = runtime.block_on(async { tokio::time::timeout(context.cli.timeout, look).await });
        if !helm_runs {
            return Some(());
        }
        helm_runs = still_runs();
    }
}

/// The next look makes up for a request that fails.
async fn look(context: &Context, cluster: &Cluster, exposed: &mut Exposed, helm_runs: bool) {
    let prefix = &context.cli.annotation_prefix;
    let keys: Vec<_> = exposed.iter().map(|(key, _)| key.clone()).collect();
    let fetched = cluster.workloads(&keys, prefix).await;
    let writes = exposed.iter_mut().zip(fetched).map(async |((key, exposure), fetched)| {
        let found = fetched.ok()??;
        let edit = if helm_runs {
            exposure.while_helm_runs(&found.sight(), Timestamp::now())
        } else {
            exposure.after_helm(&found.sight())
        };
        cluster.mark(key, prefix, &edit?).await.ok()
    });
    concurrently(writes).await;
}

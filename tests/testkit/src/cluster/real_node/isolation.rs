//! Reruns a test in its own namespaces and cgroups, where a kubelet cannot change the machine.

use std::{
    env, fs,
    os::unix::fs::{MetadataExt as _, symlink},
    path::{Path, PathBuf},
    process::Stdio,
};

use anyhow::{Context as _, Result, ensure};
use belay_components::Components;

use super::{API_SERVER, BRIDGE, GITHUB, NAME, REGISTRY};
use crate::{process::Run, wait};

/// Set inside the namespaces, to the node's folder.
const FOLDER_VARIABLE: &str = "BELAY_REAL_NODE";
/// The test writes this file when it passes, so that a run of no test is not taken for a pass.
const PASSED: &str = "passed";
const CGROUP_PREFIX: &str = "belay-node-";

/// The kubelet sets these for the whole machine, and does not start unless they have these values.
/// Inside the namespaces each is a plain file.
const SYSCTLS: [(&str, &str); 6] = [
    ("vm/overcommit_memory", "1"),
    ("vm/panic_on_oom", "0"),
    ("kernel/panic", "10"),
    ("kernel/panic_on_oops", "1"),
    ("kernel/keys/root_maxkeys", "1000000"),
    ("kernel/keys/root_maxbytes", "25000000"),
];

/// Joins the cgroups, then leaves the machine's namespaces. When the test that waits for it dies,
/// process 1 of the namespaces is killed, and every process and mount goes with it.
const ENTER: &str = r#"
set -eu
while IFS= read -r group; do echo $$ > "$group/cgroup.procs"; done <<< "$CGROUPS"
exec setpriv --pdeathsig KILL unshare --net --mount --pid --uts --ipc --cgroup --fork --kill-child \
  --mount-proc bash -c "$PREPARE" - "$@"
"#;

/// Sets up the mounts and the network, then runs the test. The shell stays process 1, because
/// something must reap containerd's shims.
const PREPARE: &str = r#"
set -eu
cd "$BELAY_REAL_NODE"
mkdir lib log tmp
: > resolv.conf
echo '127.0.0.1 localhost' > hosts
# The API server asks the kubelet for logs by the node's name.
echo "$BRIDGE $NODE_NAME" >> hosts
mount --bind resolv.conf /etc/resolv.conf
mount --bind hosts /etc/hosts
mount --bind /dev/null /dev/kmsg
mount -t tmpfs none /run
mount --bind lib /var/lib
mount --bind log /var/log

# Only the sysctls of the network namespace stay writable.
mount --bind /proc/sys/net /proc/sys/net
mount --rbind /proc/sys /proc/sys
mount -o remount,bind,ro /proc/sys
for setting in $SYSCTLS; do
  path=${setting%=*}
  echo "${setting#*=}" > "${path##*/}"
  mount --bind "${path##*/}" "/proc/sys/$path"
done

umount -Rl /sys
mount -t sysfs -o ro none /sys
mount -t tmpfs none /sys/fs/cgroup
for controller in $(cut -d: -f2 /proc/self/cgroup); do
  mkdir "/sys/fs/cgroup/${controller#name=}"
  mount -t cgroup -o "${controller/name=/none,name=}" cgroup "/sys/fs/cgroup/${controller#name=}"
done

ip link set lo up
ip link add cni0 address 02:00:00:00:00:01 type bridge
ip address add "$BRIDGE/16" dev cni0
ip link set cni0 up
for address in $ADDRESSES; do ip address add "$address/32" dev lo; done

cd "$OLDPWD"
TMPDIR=$BELAY_REAL_NODE/tmp "$@"
exit $?
"#;

/// Proof that this process is inside the namespaces.
#[derive(Debug)]
pub(super) struct Inside {
    pub(super) folder: PathBuf,
}

impl Inside {
    /// Returns `None` outside the namespaces. The variable alone is not enough proof to risk the
    /// machine's sysctls.
    pub(super) fn check() -> Result<Option<Self>> {
        let Some(folder) = env::var_os(FOLDER_VARIABLE) else { return Ok(None) };
        for (path, _) in SYSCTLS {
            let path = sysctl(path);
            ensure!(
                fs::metadata(&path)?.dev() != fs::metadata("/proc/sys")?.dev(),
                "{FOLDER_VARIABLE} is set, but {} is the machine's: unset it",
                path.display()
            );
        }
        Ok(Some(Self { folder: folder.into() }))
    }

    pub(super) fn passed(&self) -> Result<()> {
        fs::write(self.folder.join(PASSED), "").context("note that the test passed")
    }
}

/// Runs the named test of this executable inside the namespaces, and fails if it fails.
pub(super) async fn run(components: &Components, test: &str) -> Result<()> {
    // Nodes run one at a time, because the cgroups are named after the process, and a node keeps
    // two cores busy.
    static TURN: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
    let _turn = TURN.lock().await;

    let run = Run::start(components.cache(), "node")?;
    let folder = run.folder();
    let cache = folder.join("cache");
    // Process IDs differ inside the namespaces, so those runs need their own cache folder.
    fs::create_dir(&cache)?;
    symlink(components.cache().root().join("components"), cache.join("components"))?;

    let before = sysctls()?;
    let cgroups = Cgroups::create()?;
    let addresses = [API_SERVER, REGISTRY, GITHUB].map(|address| address.ip().to_string());
    let paths: Vec<_> = cgroups.0.iter().map(|group| group.display().to_string()).collect();
    let output = tokio::process::Command::new("bash")
        .args(["-c", ENTER, "-"])
        .arg(env::current_exe()?)
        .args(["--exact", test, "--nocapture"])
        .env("PREPARE", PREPARE)
        .env("CGROUPS", paths.join("\n"))
        .env("SYSCTLS", SYSCTLS.map(|(path, value)| format!("{path}={value}")).join(" "))
        .env("BRIDGE", BRIDGE)
        .env("NODE_NAME", NAME)
        .env("ADDRESSES", addresses.join(" "))
        .env("BELAY_CACHE", &cache)
        .env(FOLDER_VARIABLE, folder)
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .output()
        .await
        .context("start bash")?;

    for inner in children(&cache.join("run")).chain(children(&cache.join("logs"))) {
        let logs = if inner.join("logs").is_dir() { inner.join("logs") } else { inner };
        // The result does not depend on the logs, so errors are ignored.
        let _ = fs::rename(logs, run.logs().join("inside"));
    }
    let _ = fs::rename(folder.join("log/pods"), run.logs().join("pods"));
    cgroups.remove().await?;
    ensure!(sysctls()? == before, "the machine's sysctls have changed from {before:?}");

    // Indented, so that the test runner does not count the inner result as well.
    let printed =
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).replace('\n', "\n  | ");
    ensure!(
        output.status.success() && folder.join(PASSED).exists(),
        "{test} failed on the real node ({}):{printed}",
        output.status
    );
    println!("{printed}");
    Ok(())
}

/// Checks the machine's prerequisites before anything is downloaded.
pub(super) fn require(is_root: bool, cgroups: &str) -> Result<()> {
    ensure!(
        is_root,
        "the real node needs root, for its namespaces and cgroups: run the group `node` as root, \
         or choose other groups with --group"
    );
    ensure!(
        hierarchies(cgroups).any(|(name, _)| name == "memory"),
        "the real node needs Linux with cgroups v1: choose other groups with --group"
    );
    Ok(())
}

fn sysctl(path: &str) -> PathBuf {
    Path::new("/proc/sys").join(path)
}

fn sysctls() -> Result<Vec<String>> {
    let read = |path| fs::read_to_string(sysctl(path)).with_context(|| format!("read {path}"));
    SYSCTLS.iter().map(|(path, _)| read(path)).collect()
}

/// The v1 hierarchies in the text of `/proc/self/cgroup`, and the process's group in each.
fn hierarchies(text: &str) -> impl Iterator<Item = (&str, &str)> {
    text.lines().filter_map(|line| {
        let (name, group) = line.split_once(':')?.1.split_once(':')?;
        if name.is_empty() {
            return None;
        }
        Some((name.trim_start_matches("name="), group.trim_start_matches('/')))
    })
}

/// A child of the current cgroup in each hierarchy, so that the node inherits its limits.
struct Cgroups(Vec<PathBuf>);

impl Cgroups {
    fn create() -> Result<Self> {
        let mut groups = Self(Vec::new());
        for (name, current) in hierarchies(&fs::read_to_string("/proc/self/cgroup")?) {
            let parent = Path::new("/sys/fs/cgroup").join(name).join(current);
            for abandoned in children(&parent).filter(|group| is_abandoned(group)) {
                let _ = remove(&abandoned);
            }

            let group = parent.join(format!("{CGROUP_PREFIX}{}", std::process::id()));
            fs::create_dir(&group).with_context(|| format!("create {}", group.display()))?;
            groups.0.push(group.clone());
            if name == "cpuset" {
                // A new cpuset has no CPUs or memory nodes, so no process can join it.
                for file in ["cpuset.cpus", "cpuset.mems"] {
                    fs::write(group.join(file), fs::read(parent.join(file))?)?;
                }
            }
        }
        Ok(groups)
    }

    /// Removes the groups. It retries, because the kernel keeps a group busy for a moment after its
    /// last process has ended.
    async fn remove(&self) -> Result<()> {
        let remove_all =
            || self.0.iter().filter(|group| group.exists()).try_for_each(|group| remove(group));
        Ok(wait::until("the node's cgroups to go", wait::SOON, || async { remove_all() }).await?)
    }
}

impl Drop for Cgroups {
    fn drop(&mut self) {
        for group in &self.0 {
            // After an error, the next run removes what is left.
            let _ = remove(group);
        }
    }
}

/// Whether a test that was killed left this group behind.
fn is_abandoned(group: &Path) -> bool {
    let name = group.file_name().unwrap_or_default().to_string_lossy();
    name.strip_prefix(CGROUP_PREFIX).is_some_and(|pid| !Path::new("/proc").join(pid).exists())
}

fn remove(group: &Path) -> std::io::Result<()> {
    children(group).try_for_each(|child| remove(&child))?;
    fs::remove_dir(group)
}

fn children(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries.map(|entry| entry.path()).filter(|path| path.is_dir())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_machine_that_cannot_run_the_node_is_told_why() {
        let hybrid = "9:name=systemd:/\n4:memory:/jobs/7\n0::/\n";
        let why = |is_root, cgroups| require(is_root, cgroups).unwrap_err().to_string();
        assert!(why(false, hybrid).contains("needs root"));
        assert!(why(true, "0::/user.slice\n").contains("cgroups v1"));
        require(true, hybrid).unwrap();
    }
}

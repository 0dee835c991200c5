//! Builds components with Go: download, verify, compile.

use std::{
    fs, io,
    io::{BufRead as _, BufReader},
    path::{Path, PathBuf},
    process::{Command, Output, Stdio},
    time::{Duration, Instant},
};

use serde_json::Value;

use crate::{
    Cache, Component, ComponentError,
    cache::{create_dir, digest, files_with_extension},
    entry::Entry,
    pin::{Pin, required_version},
    recipe::{GO_TOOLCHAIN, Recipe},
};

/// Interval between progress messages during a long build.
const HEARTBEAT: Duration = Duration::from_secs(30);

/// Go 1.21 is the first version that can download another toolchain.
const OLDEST_GO: u32 = 21;

/// Returns the cache entry for a component that is built from source.
pub(crate) fn entry(
    pins: &Path,
    cache: &Cache,
    component: Component,
) -> Result<Entry, ComponentError> {
    Ok(Entry::new(cache, component, &key(component, &Pin::read(pins, component)?)))
}

/// Returns the folder of a component's binaries, building them if they are missing.
pub(crate) fn ensure(
    go: &Path,
    pins: &Path,
    cache: &Cache,
    component: Component,
) -> Result<PathBuf, ComponentError> {
    entry(pins, cache, component)?.fill(|scratch| {
        cache.require_room()?;
        Build { go, cache, component, pin: &Pin::read(pins, component)? }.into_folder(scratch)?;
        Ok(scratch.to_owned())
    })
}

/// The cache key. It covers everything that affects the binaries.
fn key(component: Component, pin: &Pin) -> String {
    // The module's own go.mod fixes client-go's version, and the checksum in go.sum covers that.
    let stamps = component.stamps(&pin.version, None);
    let recipe = format!("{stamps:?} {:?} {:?}", component.recipe(), component.binaries());
    let flags = component.build_flags().join(" ");
    let parts = [pin.go_mod.as_str(), &pin.go_sum, GO_TOOLCHAIN, &flags, &recipe];
    digest(parts.map(str::as_bytes))
}

struct Build<'a> {
    go: &'a Path,
    cache: &'a Cache,
    component: Component,
    pin: &'a Pin,
}

impl Build<'_> {
    fn into_folder(self, folder: &Path) -> Result<(), ComponentError> {
        let module = self.download()?;
        let work_dir = match self.component.recipe() {
            Recipe::InModule => &module,
            Recipe::InPin => &self.pin.folder,
        };
        let client_go = fs::read_to_string(module.join("go.mod"))
            .ok()
            .and_then(|go_mod| required_version(&go_mod, "k8s.io/client-go"));
        let link = self
            .component
            .stamps(&self.pin.version, client_go.as_deref())
            .iter()
            .fold("-s -w".to_owned(), |flags, (name, value)| format!("{flags} -X {name}={value}"));

        let bin = folder.join("bin");
        create_dir(&bin)?;
        for binary in self.component.binaries() {
            let name = binary.file_name();
            let version = &self.pin.version;
            eprintln!("components: building {name} {version} …");
            let start = Instant::now();
            let mut command = self.go(work_dir);
            command
                // `-v` prints each package as it is compiled.
                .args(["build", "-v"])
                .args(self.component.build_flags())
                .arg(format!("-ldflags={link}"))
                .arg("-o")
                .arg(bin.join(name))
                .arg(binary.package());
            let output = self.compile(command, name)?;
            if !output.status.success() {
                return Err(self.failed(name, &output));
            }
            eprintln!("components: built {name} {version} in {} s", start.elapsed().as_secs());
        }

        if let Some(crds) = self.component.crds() {
            copy_crds(&module.join(crds), &folder.join("crds"))?;
        }
        Ok(())
    }

    /// Downloads the module and compares its checksum with the pinned one.
    fn download(&self) -> Result<PathBuf, ComponentError> {
        let module = format!("{}@{}", self.component.module(), self.pin.version);
        let mut command = self.go(&self.pin.folder);
        command.args(["mod", "download", "-json", &module]);
        let output = command.output().map_err(|source| self.not_started(&module, source))?;

        let failed = |why: String| ComponentError::Download { module: module.clone(), why };
        let Ok(answer) = serde_json::from_slice::<Value>(&output.stdout) else {
            if let Some(found) = self.too_old() {
                return Err(ComponentError::ToolOld { tool: "go", found, wanted: module });
            }
            let stderr = String::from_utf8_lossy(&output.stderr);
            return Err(failed(tail(&format!("{}\n{stderr}", output.status))));
        };
        if let Some(error) = answer["Error"].as_str() {
            return Err(failed(error.to_owned()));
        }

        let checksum = answer["Sum"].as_str().unwrap_or_default();
        if checksum != self.pin.checksum {
            return Err(failed(format!("checksum {checksum}, pinned {}", self.pin.checksum)));
        }
        answer["Dir"]
            .as_str()
            .map(PathBuf::from)
            .ok_or_else(|| failed("go did not say where it is".to_owned()))
    }

    fn go(&self, work_dir: &Path) -> Command {
        let mut command = Command::new(self.go);
        command
            .current_dir(work_dir)
            .env("GOTOOLCHAIN", GO_TOOLCHAIN)
            .env("CGO_ENABLED", "0")
            .env("GOFLAGS", "")
            // The compiler otherwise spends much of its time collecting garbage.
            .env("GOGC", "300")
            .env("GOWORK", "off")
            .env("GOOS", "")
            .env("GOARCH", "")
            .env("GOCACHE", self.cache.go_build())
            .stdin(Stdio::null());
        command
    }

    /// Runs a build and reports its progress.
    fn compile(&self, mut command: Command, name: &str) -> Result<Output, ComponentError> {
        let mut child = command
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .map_err(|source| self.not_started(name, source))?;

        let start = Instant::now();
        let mut last_report = Instant::now();
        let mut text = Vec::new();
        let mut packages = 0_u32;
        if let Some(stderr) = child.stderr.take() {
            for line in BufReader::new(stderr).split(b'\n') {
                let line = line.map_err(|source| self.not_started(name, source))?;
                packages += u32::from(is_package(&String::from_utf8_lossy(&line)));
                text.extend(line);
                text.push(b'\n');
                if last_report.elapsed() >= HEARTBEAT {
                    last_report = Instant::now();
                    let seconds = start.elapsed().as_secs();
                    eprintln!(
                        "components: … {packages} packages of {name} compiled in {seconds} s"
                    );
                }
            }
        }

        let status = child.wait().map_err(|source| self.not_started(name, source))?;
        Ok(Output { status, stdout: Vec::new(), stderr: text })
    }

    fn not_started(&self, wanted: &str, source: io::Error) -> ComponentError {
        match source.kind() {
            io::ErrorKind::NotFound => no_go(wanted),
            _ => ComponentError::Start {
                tool: self.go.to_owned(),
                wanted: wanted.to_owned(),
                source,
            },
        }
    }

    /// Returns Go's version if it predates toolchain downloads. Its own error does not explain
    /// that.
    fn too_old(&self) -> Option<String> {
        let output = self.go(&self.pin.folder).arg("version").output().ok()?;
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        let version = text.strip_prefix("go version go")?.split(' ').next()?.to_owned();
        let minor: u32 = version.strip_prefix("1.")?.split('.').next()?.parse().ok()?;
        (minor < OLDEST_GO).then_some(version)
    }

    fn failed(&self, name: &str, output: &Output) -> ComponentError {
        let text = String::from_utf8_lossy(&output.stderr);
        if text.contains("no space left on device") {
            return ComponentError::CacheFull {
                folder: self.cache.root().to_owned(),
                why: format!("while building {name}"),
            };
        }
        ComponentError::Build {
            wanted: name.to_owned(),
            status: output.status.to_string(),
            tail: tail(&text),
        }
    }
}

fn copy_crds(source: &Path, target: &Path) -> Result<(), ComponentError> {
    create_dir(target)?;
    for file in files_with_extension(source, "yaml")? {
        let Some(name) = file.file_name() else {
            continue;
        };
        // `fs::copy` would keep the module cache's read-only mode.
        let text = fs::read(&file).map_err(ComponentError::cache("read", &file))?;
        let copy = target.join(name);
        fs::write(&copy, text).map_err(ComponentError::cache("write", &copy))?;
    }
    Ok(())
}

pub(crate) fn no_go(wanted: &str) -> ComponentError {
    ComponentError::ToolMissing {
        tool: "go",
        wanted: wanted.to_owned(),
        from: "https://go.dev/dl, 1.21 or newer",
    }
}

/// Whether a line of Go's output is a package name. All other lines contain spaces or colons.
fn is_package(line: &str) -> bool {
    !line.is_empty() && !line.contains([' ', '\t', ':'])
}

/// Returns the end of a tool's output, without progress lines.
pub(crate) fn tail(text: &str) -> String {
    let is_message = |line: &&str| !line.starts_with("go: downloading") && !is_package(line);
    let lines: Vec<_> = text.lines().filter(is_message).collect();
    lines[lines.len().saturating_sub(20)..].join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn go_that(ends: &str) -> PathBuf {
        crate::pins().join("testdata").join(format!("go-that-{ends}"))
    }

    fn build(go: &Path, cache: &Path) -> Result<PathBuf, ComponentError> {
        ensure(go, crate::pins(), &Cache::roomy(cache), Component::Registry)
    }

    #[test]
    fn a_missing_go_gives_one_sentence_with_two_ways_out() {
        let dir = tempfile::tempdir().unwrap();
        let refused = build(&dir.path().join("no-go"), dir.path()).unwrap_err().to_string();
        assert_eq!(refused.lines().count(), 1, "{refused}");
        assert!(
            refused.contains("install go") && refused.contains("BELAY_COMPONENTS"),
            "{refused}"
        );
    }

    #[test]
    fn a_go_without_toolchains_is_too_old() {
        let dir = tempfile::tempdir().unwrap();
        let refused = build(&go_that("is-old"), dir.path()).unwrap_err().to_string();
        assert!(refused.contains("go 1.19.8 is too old") && refused.contains("1.21"), "{refused}");
    }

    #[test]
    fn progress_is_no_part_of_an_error() {
        let text = "go: downloading a v1\ngithub.com/a/b\n# github.com/a/c\nc.go:1:2: no\n";
        assert_eq!(tail(text), "# github.com/a/c\nc.go:1:2: no");
    }

    #[test]
    fn a_disk_that_fills_up_during_the_build_is_told_apart_from_a_broken_build() {
        let dir = tempfile::tempdir().unwrap();
        let go = go_that("fills-the-disk");
        let error = build(&go, &dir.path().join("cache")).unwrap_err();
        assert!(matches!(error, ComponentError::CacheFull { .. }), "{error}");
        let go = go_that("fails");
        let error = build(&go, &dir.path().join("cache")).unwrap_err().to_string();
        assert!(
            error.contains("build of registry failed") && error.contains("syntax error"),
            "{error}"
        );
    }

    #[test]
    fn a_failed_build_leaves_nothing_that_looks_complete() {
        let dir = tempfile::tempdir().unwrap();
        let cache = dir.path().join("cache");
        build(&go_that("fails"), &cache).unwrap_err();
        let left = fs::read_dir(cache.join("components/registry")).unwrap().count();
        assert_eq!(left, 0);
    }

    #[test]
    fn what_is_built_is_not_built_again() {
        let dir = tempfile::tempdir().unwrap();
        let cache = dir.path().join("cache");
        let built = build(&go_that("works"), &cache).unwrap();
        assert_eq!(build(&dir.path().join("no-go"), &cache).unwrap(), built);
    }

    #[test]
    fn another_checksum_than_the_pinned_one_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let cache = dir.path().join("cache");
        let refused = build(&go_that("wrong-checksum"), &cache).unwrap_err().to_string();
        assert!(refused.contains("checksum h1:other=, pinned h1:"), "{refused}");
    }

    #[test]
    fn the_key_changes_with_every_part() {
        let pin = Pin::read(crate::pins(), Component::Krew).unwrap();
        let first = key(Component::Krew, &pin);
        let mut other = pin.clone();
        other.go_sum.push('\n');
        assert_ne!(first, key(Component::Krew, &other));
        assert_ne!(first, key(Component::Registry, &pin));
    }
}

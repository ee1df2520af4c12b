//! The Go compiler: the machine's own if it is new enough, else one from the module proxy.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result, bail};

use super::tool;
use crate::cache::{Cache, digest};
use crate::host;
use crate::progress::{ProgressReporter, ProgressStep};

/// The oldest minor version of Go 1.x that satisfies the `go` line of every go.mod that is built.
const MIN_GO_MINOR_VERSION: u32 = 26;

/// The Go version that is fetched if the machine's compiler is too old.
const FALLBACK_GO_VERSION: &str = "go1.26.8";

const USUAL_FETCH_DURATION: Duration = Duration::from_secs(10);

/// Environment that makes the compiler collect less garbage, which otherwise takes a fifth of its
/// time. Another tenth goes into debug information, which the linker discards.
const COMPILER_GC_ENV: [(&str, &str); 2] = [("GOGC", "400"), ("GOMEMLIMIT", "2GiB")];

/// Allows one build at a time: a build keeps all cores busy, and two at once would both compile the
/// packages that they share.
static BUILD_LOCK: Mutex<()> = Mutex::new(());

/// A Go compiler that can build the components.
#[derive(Debug)]
pub struct GoCompiler {
    program: PathBuf,
    /// The output of `go env GOVERSION`, such as "go1.26.8".
    pub version: String,
}

/// The source of a Go program: its package `main`, and our own module that lists its dependencies.
#[derive(Debug, Clone, Copy)]
pub struct GoSource {
    pub main: MainPackage,
    pub go_mod: &'static str,
    pub go_sum: &'static str,
}

#[derive(Debug, Clone, Copy)]
pub enum MainPackage {
    /// The text of `main.go`.
    Inline(&'static str),
    /// The path of a package in one of the modules.
    Imported(&'static str),
}

impl GoSource {
    /// Writes the module to `folder`.
    fn write_module(&self, folder: &Path) -> Result<()> {
        fs::create_dir(folder)?;
        if let MainPackage::Inline(text) = self.main {
            fs::write(folder.join("main.go"), text)?;
        }
        fs::write(folder.join("go.mod"), self.go_mod)?;
        Ok(fs::write(folder.join("go.sum"), self.go_sum)?)
    }

    const fn package(&self) -> &'static str {
        match self.main {
            MainPackage::Inline(_) => ".",
            MainPackage::Imported(path) => path,
        }
    }
}

impl GoCompiler {
    /// Finds a compiler, fetching one if need be.
    ///
    /// # Errors
    /// If no Go can be installed, or it is too old and a newer one cannot be fetched.
    pub fn find(cache: &Cache, progress: &ProgressReporter) -> Result<Self> {
        host::install_packages(&["golang-go"], progress)?;
        let version = query_go_version(Path::new("go"))?;
        if minor_version(&version).is_some_and(|minor| minor >= MIN_GO_MINOR_VERSION) {
            return Ok(Self {
                program: "go".into(),
                version,
            });
        }

        let module = format!(
            "golang.org/toolchain@v0.0.1-{FALLBACK_GO_VERSION}.{}",
            go_platform()?
        );
        let fetched = cache.get_or_build("go", &digest([module.as_bytes()]), |dir| {
            let activity = format!("fetching {FALLBACK_GO_VERSION} (this machine's is {version})");
            progress.run_step(activity, Some(USUAL_FETCH_DURATION), |step| {
                fetch_toolchain(&module, dir, step)
            })
        });
        let fetched = fetched.with_context(|| {
            format!(
                "Go {version} is too old to build the components and a newer one could not be fetched; \
                 install Go 1.{MIN_GO_MINOR_VERSION} or newer and put its `go` on PATH."
            )
        })?;

        let program = fetched.join("go/bin/go");
        let version = query_go_version(&program)?;
        Ok(Self { program, version })
    }

    /// Builds a static program from `source` in `dir`, and leaves only the program there.
    ///
    /// # Errors
    /// If the Go build fails.
    pub fn build(
        &self,
        source: &GoSource,
        ldflags: &str,
        name: &str,
        dir: &Path,
        step: &ProgressStep,
    ) -> Result<()> {
        let _build_guard = BUILD_LOCK.lock().unwrap_or_else(PoisonError::into_inner);
        let folder = dir.join("source");
        source.write_module(&folder)?;

        let mut command = go_command(&self.program);
        // A changed flag or CGO_ENABLED would make every package build anew.
        command
            .current_dir(&folder)
            .env("CGO_ENABLED", "0")
            .envs(COMPILER_GC_ENV)
            .args([
                "build",
                "-mod=mod",
                "-buildvcs=false",
                "-gcflags=all=-dwarf=false",
                "-ldflags",
                ldflags,
            ])
            .arg("-o")
            .arg(dir.join(name))
            .arg(source.package());

        tool::run(&mut command, "golang-go", |line| step.set_detail(line))?;
        Ok(fs::remove_dir_all(folder)?)
    }

    /// Copies `files` of `module`, which `source` requires, into `dir`.
    ///
    /// # Errors
    /// If the module is unreachable or has no such file.
    pub fn copy_module_files(
        &self,
        source: &GoSource,
        module: &str,
        files: &[&str],
        dir: &Path,
    ) -> Result<()> {
        let folder = dir.join("source");
        source.write_module(&folder)?;
        let mut command = go_command(&self.program);
        command
            .current_dir(&folder)
            .args(["list", "-mod=mod", "-m", "-f", "{{.Dir}}", module]);
        let module_dir = tool::run(&mut command, "golang-go", |_| {})?;

        for file in files {
            let from = Path::new(module_dir.trim()).join(file);
            let name = from.file_name().context("a file has a name")?;
            // Not `fs::copy`, which would keep the read-only mode of module files.
            let text = fs::read(&from)
                .with_context(|| format!("The module {module} has no file {file}"))?;
            fs::write(dir.join(name), text)?;
        }

        Ok(fs::remove_dir_all(folder)?)
    }

    /// A digest of everything that the result of [`GoCompiler::build`] depends on.
    #[must_use]
    pub fn build_digest(&self, source: &GoSource, ldflags: &str) -> String {
        let (MainPackage::Inline(main) | MainPackage::Imported(main)) = source.main;
        digest([&self.version, main, source.go_mod, source.go_sum, ldflags])
    }
}

/// Builds a `go` command that never switches to another toolchain and ignores inherited Go settings
/// and workspaces.
fn go_command(program: &Path) -> Command {
    let mut command = Command::new(program);
    command
        .env("GOTOOLCHAIN", "local")
        .env("GOWORK", "off")
        .env("GO111MODULE", "on");
    for variable in ["GOROOT", "GOFLAGS", "GOOS", "GOARCH"] {
        command.env_remove(variable);
    }
    command
}

fn query_go_version(program: &Path) -> Result<String> {
    let mut command = go_command(program);
    let version = tool::run(command.args(["env", "GOVERSION"]), "golang-go", |_| {})?;
    Ok(version.trim().to_owned())
}

/// Parses the minor version: 26 for "go1.26.8".
fn minor_version(version: &str) -> Option<u32> {
    let (_, rest) = version.split_once("go1.")?;
    let end = rest.find(|c: char| !c.is_ascii_digit());
    rest[..end.unwrap_or(rest.len())].parse().ok()
}

/// Go's name of this machine's platform.
fn go_platform() -> Result<String> {
    Ok(format!("linux-{}", go_architecture()?))
}

/// This machine's architecture, as Go and the image formats name it.
pub fn go_architecture() -> Result<&'static str> {
    match std::env::consts::ARCH {
        "x86_64" => Ok("amd64"),
        "aarch64" => Ok("arm64"),
        other => bail!(
            "The bed cannot be built on the processor {other}; it knows x86_64 and aarch64 only."
        ),
    }
}

/// Fetches a Go toolchain into `dir`. Toolchains are ordinary modules of the proxy, checked against
/// the public checksums, so even an old Go can download one. It must then be made runnable: module
/// files are never executable, and a go.mod inside a module is called `_go.mod`.
fn fetch_toolchain(module: &str, dir: &Path, step: &ProgressStep) -> Result<()> {
    let modules = dir.join("modules");
    let mut command = go_command(Path::new("go"));
    command
        .current_dir(dir)
        .env("GOMODCACHE", &modules)
        .env("GOFLAGS", "-modcacherw")
        .args(["mod", "download", module]);
    tool::run(&mut command, "golang-go", |line| step.set_detail(line))?;

    let root = dir.join("go");
    fs::rename(modules.join(module), &root)?;
    for folder in ["src", "src/cmd"] {
        fs::rename(
            root.join(folder).join("_go.mod"),
            root.join(folder).join("go.mod"),
        )?;
    }

    let tools = format!("pkg/tool/{}", go_platform()?.replace('-', "_"));
    for folder in ["bin", &tools] {
        for entry in fs::read_dir(root.join(folder))? {
            fs::set_permissions(entry?.path(), fs::Permissions::from_mode(0o755))?;
        }
    }
    Ok(fs::remove_dir_all(modules)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_versions() {
        assert_eq!(minor_version("go1.26.8"), Some(26));
        assert_eq!(minor_version("go1.19"), Some(19));
        assert_eq!(minor_version("go1.25rc1"), Some(25));
        assert_eq!(minor_version("devel go1.27-3ab81ac"), Some(27));
        assert_eq!(minor_version("weekly.2012-03-27"), None);
    }

    #[test]
    fn the_digest_follows_every_input() {
        let go = |version: &str| GoCompiler {
            program: "go".into(),
            version: version.into(),
        };
        let source = GoSource {
            main: MainPackage::Inline("package main"),
            go_mod: "module m",
            go_sum: "",
        };
        let changed = GoSource {
            go_sum: "x",
            ..source
        };
        let first = go("go1.26.8").build_digest(&source, "-s");
        assert_eq!(first, go("go1.26.8").build_digest(&source, "-s"));
        assert_ne!(first, go("go1.26.9").build_digest(&source, "-s"));
        assert_ne!(first, go("go1.26.8").build_digest(&source, "-w"));
        assert_ne!(first, go("go1.26.8").build_digest(&changed, "-s"));
    }
}

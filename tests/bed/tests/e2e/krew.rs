//! The plugin as users get it from a release: krew finds it in an index, and downloads its archive.

use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{env, thread};

use anyhow::{Context, Result, ensure};
use bed::cache::Cache;
use bed::command::new_command;
use bed::progress::ProgressReporter;
use bed::testing::run::checked_stdout;
use bed::{components, host};
use flate2::Compression;
use release::archive::{self, Archive};
use release::manifest::{self, Addresses};
use release::platform::Platform;

use crate::stage::TestStage;

const HOMEPAGE: &str = "https://project.example";
const COMMAND_TIMEOUT: Duration = Duration::from_secs(120);

/// Installs git and builds krew if they are missing, which is not possible in the bed's network.
/// Returns the path of krew.
pub fn ensure_programs() -> Result<PathBuf> {
    let progress = ProgressReporter::new();
    host::install_missing_programs(&[("git", "git")], &progress)?;
    components::ensure_krew(&Cache::open()?, &progress)
}

/// The commands of `docs/install.md` install the plugin, and kubectl shows the cluster with it.
pub fn installs_from_an_index(stage: &TestStage) -> Result<()> {
    let home = tempfile::tempdir()?;
    let home = home.path();
    let index = publish_release(stage.plugin.binary(), home)?;

    let bed = &stage.cluster.bed;
    std::os::unix::fs::symlink(ensure_programs()?, home.join("kubectl-krew"))?;
    let path = env::join_paths([
        home.to_owned(),
        home.join(".krew/bin"),
        bed.layout().bin_dir(),
        "/usr/bin".into(),
    ])?;
    let command = |args: &[&str]| {
        let mut kubectl = new_command(&[&["kubectl"], args].concat());
        kubectl
            .env_clear()
            .env("PATH", &path)
            .env("HOME", home)
            .env("KUBECONFIG", bed.kubeconfig())
            .env("KREW_NO_UPGRADE_CHECK", "1");
        kubectl
    };
    let kubectl = |args: &[&str]| checked_stdout(command(args), "", COMMAND_TIMEOUT);

    kubectl(&["krew", "index", "add", "mariadb", &index.to_string_lossy()])?;
    kubectl(&["krew", "install", "mariadb/mariadb"])?;
    let info = kubectl(&["krew", "info", "mariadb/mariadb"])?;
    ensure!(info.contains(&format!("HOMEPAGE: {HOMEPAGE}\n")), "{info}");

    // `cargo archive --install` replaces that. Its release build would take too long here.
    release::install::install(
        || command(&[]),
        |platform| {
            archive::pack(
                platform,
                stage.plugin.binary(),
                "{}",
                home,
                Compression::none(),
            )
        },
    )?;
    let listed = kubectl(&["krew", "list"])?;
    ensure!(listed.contains("detached/mariadb"), "{listed}");

    let namespace = &stage.cluster.namespace;
    let status = kubectl(&["mariadb", "status", "-n", namespace, "--pod-timeout=15s"])?;
    let mut pods = stage.cluster.shape.pod_names();
    ensure!(
        status.starts_with("Healthy") && pods.all(|pod| status.contains(&pod)),
        "{status}"
    );
    Ok(())
}

/// Packs and serves the plugin, and returns a Git repository in `folder` that is an index with it.
fn publish_release(plugin: &Path, folder: &Path) -> Result<PathBuf> {
    let platform = Platform::here().context("there is no archive for this machine")?;
    let archive = archive::pack(platform, plugin, "{}", folder, Compression::none())?;

    let listener = TcpListener::bind("127.0.0.1:0")?;
    let addresses = Addresses {
        downloads: &format!("http://{}", listener.local_addr()?),
        homepage: Some(HOMEPAGE),
    };
    let manifest = manifest::of(addresses, std::slice::from_ref(&archive));
    // If this fails, krew reports that the download has failed.
    thread::spawn(move || serve_once(&listener, &archive));

    let index = folder.join("index");
    fs::create_dir_all(index.join("plugins"))?;
    fs::write(index.join("plugins/mariadb.yaml"), manifest)?;
    for args in [
        "init",
        "add plugins",
        "-c user.name=bed -c user.email= commit --message=Release",
    ] {
        let mut git = new_command(&["git"]);
        git.args(args.split(' '))
            .current_dir(&index)
            .env_clear()
            .env("PATH", "/usr/bin");
        checked_stdout(git, "", COMMAND_TIMEOUT)?;
    }
    Ok(index)
}

/// Responds to one request, with the archive if the path is the one that it has in a release.
fn serve_once(listener: &TcpListener, archive: &Archive) -> io::Result<()> {
    let (mut stream, _) = listener.accept()?;
    let request: Vec<String> = BufReader::new(&stream)
        .lines()
        .map_while(Result::ok)
        .take_while(|line| !line.is_empty())
        .collect();

    let file = archive.platform.archive();
    if !request.contains(&format!("GET /v{}/{file} HTTP/1.1", release::VERSION)) {
        return stream.write_all(b"HTTP/1.0 404 Not Found\r\n\r\n");
    }
    stream.write_all(b"HTTP/1.0 200 OK\r\n\r\n")?;
    io::copy(&mut File::open(&archive.path)?, &mut stream).map(drop)
}

//! Runs kubectl and the plugin in the tour's namespace.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

/// Enough to pull an image and start three servers.
const PATIENCE: Duration = Duration::from_secs(600);
/// Six servers share a laptop's cores, and may answer later than the plugin expects.
const POD_TIMEOUT: &str = "--pod-timeout=15s";
/// How many of the last warning events explain a failure.
const SHOWN_EVENTS: usize = 5;

static IS_INTERRUPTED: AtomicBool = AtomicBool::new(false);

pub fn is_interrupted() -> bool {
    IS_INTERRUPTED.load(Ordering::Relaxed)
}

/// From now on Ctrl-C ends only the running command, so that the namespace is still removed.
pub fn catch_interrupts() -> Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    std::thread::spawn(move || {
        while runtime.block_on(tokio::signal::ctrl_c()).is_ok() {
            IS_INTERRUPTED.store(true, Ordering::Relaxed);
        }
    });
    Ok(())
}

/// Repeats `check` until it succeeds.
pub fn wait_until<T>(patience: Duration, mut check: impl FnMut() -> Result<T>) -> Result<T> {
    let began = Instant::now();
    loop {
        match check() {
            Err(_) if began.elapsed() < patience && !is_interrupted() => {
                std::thread::sleep(Duration::from_secs(1));
            }
            result => return result,
        }
    }
}

pub struct Site {
    pub context: String,
    pub namespace: String,
    pub plugin: PathBuf,
}

impl Site {
    pub fn connect(context: String, namespace: String) -> Result<Self> {
        let site = Self {
            context,
            namespace,
            plugin: PathBuf::new(),
        };
        let version = site.kubectl(&["get", "--raw=/version", "--request-timeout=20s"]);
        version.with_context(|| {
            format!(
                "the context {} cannot be used; `kubectl config get-contexts` lists all",
                site.context
            )
        })?;
        Ok(site)
    }

    fn scope(&self) -> [&str; 4] {
        ["--context", &self.context, "--namespace", &self.namespace]
    }

    fn kubectl_with_input(&self, arguments: &[&str], input: &str) -> Result<String> {
        let mut child = Command::new("kubectl")
            .args(self.scope())
            .args(arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .context("kubectl cannot be started; is it on PATH?")?;
        // If kubectl has ended early, its message says more than the broken pipe.
        child
            .stdin
            .take()
            .map(|mut stdin| stdin.write_all(input.as_bytes()));
        let output = child.wait_with_output()?;
        ensure!(
            output.status.success(),
            "kubectl {}: {}",
            arguments[0],
            String::from_utf8_lossy(&output.stderr).trim()
        );
        Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
    }

    pub fn kubectl(&self, arguments: &[&str]) -> Result<String> {
        self.kubectl_with_input(arguments, "")
    }

    pub fn apply(&self, manifest: &str) -> Result<()> {
        self.kubectl_with_input(&["apply", "--filename=-"], manifest)
            .map(drop)
    }

    /// The words that a JSONPath expression selects.
    pub fn get(&self, what: &[&str], path: &str) -> Result<Vec<String>> {
        let output =
            self.kubectl(&[&["get"], what, &[&format!("--output=jsonpath={path}")]].concat())?;
        Ok(output.split_whitespace().map(str::to_owned).collect())
    }

    pub fn pods_of(&self, cluster: &str) -> Result<Vec<String>> {
        self.get(
            &["pods", &format!("--selector=app={cluster}")],
            "{.items[*].metadata.name}",
        )
    }

    /// Shows each new state of a pod meanwhile, such as `ImagePullBackOff`.
    pub fn wait_until_ready(&self, cluster: &str) -> Result<()> {
        let selector = format!("--selector=app={cluster}");
        let mut shown = BTreeSet::new();
        wait_until(PATIENCE, || {
            for line in self
                .kubectl(&["get", "pods", &selector, "--no-headers"])?
                .lines()
            {
                if let [pod, _ready, state, ..] = Vec::from_iter(line.split_whitespace())[..]
                    && shown.insert(format!("{pod} {state}"))
                {
                    println!("  {pod}: {state}");
                }
            }
            let counts = self.get(
                &["statefulset", cluster],
                "{.spec.replicas} {.status.readyReplicas}",
            )?;
            ensure!(
                counts.first() == counts.get(1),
                "the pods of {cluster} are not Ready"
            );
            Ok(())
        })
    }

    /// Runs statements as root, without the plugin.
    pub fn sql(&self, pod: &str, statements: &str) -> Result<String> {
        let client =
            "MYSQL_PWD=$MARIADB_ROOT_PASSWORD exec timeout 30 mariadb -uroot --skip-column-names";
        self.kubectl_with_input(
            &["exec", "--stdin", pod, "--", "bash", "-c", client],
            statements,
        )
    }

    /// Shows a command of kubectl, and runs it.
    pub fn show_kubectl(&self, arguments: &[&str]) -> Result<()> {
        println!("\n$ kubectl {}", arguments.join(" "));
        self.kubectl(arguments).map(drop)
    }

    /// Shows a command of the plugin, runs it in `folder`, and fails unless it exits with `expected`.
    pub fn show_plugin(&self, folder: &Path, words: &str, expected: i32) -> Result<()> {
        self.run_plugin(folder, words, expected, Stdio::inherit())
            .map(drop)
    }

    /// The same for a command that must succeed. Returns its stderr, which has the plan.
    pub fn show_plugin_and_read_plan(&self, folder: &Path, words: &str) -> Result<String> {
        self.run_plugin(folder, words, 0, Stdio::piped())
    }

    fn run_plugin(
        &self,
        folder: &Path,
        words: &str,
        expected: i32,
        stderr: Stdio,
    ) -> Result<String> {
        ensure!(!is_interrupted(), "interrupted");
        println!("\n$ kubectl mariadb {words}");
        let mut command = Command::new(&self.plugin);
        command
            .args(words.split(' '))
            .args(self.scope())
            .arg(POD_TIMEOUT)
            .current_dir(folder)
            .stdin(Stdio::null())
            .stderr(stderr);
        let mut child = command
            .spawn()
            .with_context(|| format!("{} cannot be started", self.plugin.display()))?;
        let mut stderr = String::new();
        let pipe = child.stderr.take().map(BufReader::new);
        for line in pipe.into_iter().flat_map(BufRead::lines) {
            let line = line? + "\n";
            eprint!("{line}");
            stderr += &line;
        }
        let status = child.wait()?;
        ensure!(
            status.code() == Some(expected),
            "`kubectl mariadb {words}` should have exited with {expected}, but ended with {status}; its output above says why"
        );
        Ok(stderr)
    }

    pub fn show_pods(&self) {
        let list = |what| self.kubectl(what).unwrap_or_else(|error| error.to_string());
        eprintln!("\n{}\n", list(&["get", "pods,pvc"]));
        let events = list(&["events", "--types=Warning", "--no-headers"]);
        // Every server that starts fails its probe at first.
        let events = Vec::from_iter(events.lines().filter(|it| !it.contains("Readiness probe")));
        for event in &events[events.len().saturating_sub(SHOWN_EVENTS)..] {
            eprintln!("{event}");
        }
    }

    pub fn create_namespace(&self) -> Result<()> {
        self.show_kubectl(&["create", "namespace", &self.namespace])
    }

    pub fn remove_namespace(&self) -> Result<()> {
        // Stopping servers would use up their grace period.
        self.kubectl(&["delete", "statefulsets", "--all", "--cascade=orphan"])
            .ok();
        self.kubectl(&[
            "delete",
            "pods",
            "--all",
            "--grace-period=1",
            "--wait=false",
        ])
        .ok();
        self.show_kubectl(&[
            "delete",
            "namespace",
            &self.namespace,
            "--ignore-not-found",
            "--timeout=5m",
        ])
    }
}

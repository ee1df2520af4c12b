//! Findings: the parts of a verdict.

use serde::{Deserialize, Serialize};

use crate::report::advice::{ManualChange, can_stop_server};

/// How serious a finding is. Each rule has a fixed severity, so a problem that can be more or less
/// serious needs two rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "camelCase")]
#[cfg_attr(feature = "testing", derive(schemars::JsonSchema))]
pub enum Severity {
    Info,
    Warning,
    Error,
}

impl Severity {
    /// Returns the name of the severity, as it is printed and as flags accept it.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Info => "info",
            Self::Warning => "warning",
            Self::Error => "error",
        }
    }
}

/// What precedes each line of a note that the user copies into a file.
pub const NOTE_LINE_PREFIX: &str = "\n    ";

/// A note that ends with lines for a file. They are printed without wrapping.
#[must_use]
pub fn note_with_lines(text: &str, lines: &[String]) -> String {
    [&[text.to_owned()], lines].concat().join(NOTE_LINE_PREFIX)
}

/// The definition of one kind of finding or refusal: its code, severity and explanation. `explain
/// CODE` and `docs/findings.md` show this text.
#[derive(Debug, PartialEq, Eq)]
pub struct Rule {
    /// The code, such as `MDB207`. Its first digit is the area: 1 Kubernetes, 2 Galera, 3
    /// replication, 4 storage, 5 managers, 6 backup, 9 unreadable information.
    pub code: &'static str,
    pub severity: Severity,
    pub title: &'static str,
    /// A paragraph on what the finding means and why it matters, and then those on what to do.
    pub explanation: &'static str,
}

impl Rule {
    /// Whether the rule reports that something could not be read (`MDB9xx`), rather than that
    /// something is wrong.
    #[must_use]
    pub fn is_about_missing_fact(&self) -> bool {
        self.code.starts_with("MDB9")
    }

    /// What to do, or to decide, as one paragraph.
    #[must_use]
    pub fn remedy(&self) -> Option<String> {
        let (_, paragraphs) = self.explanation.split_once("\n\n")?;
        Some(paragraphs.replace("\n\n", " "))
    }
}

/// A problem or a notable condition of one cluster, with its evidence and the commands to run next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    pub rule: &'static Rule,
    /// One sentence that states the problem in this cluster, with the names of the affected pods.
    pub summary: String,
    /// The affected pods; empty if the finding is about the whole cluster.
    pub pods: Vec<String>,
    pub evidence: Vec<Evidence>,
    /// The commands to run next, without connection flags. The flags that the user gave are added
    /// when the commands are printed.
    pub next_commands: Vec<NextCommand>,
    /// What the user may choose instead of all those. Each is a choice of its own.
    pub alternatives: Vec<NextCommand>,
    /// Why a container does not start, from its log.
    pub start_error: Option<LoggedStartError>,
    /// Whether the kubelet ends the server because of its liveness probe.
    pub is_liveness_kill: bool,
}

/// Why a container does not start: an error in its log, and the rule that explains it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoggedStartError {
    /// The rule for the cause, or `None` if it is not one of the known causes.
    pub rule: Option<&'static Rule>,
    /// The log line that shows the cause.
    pub log_line: String,
}

impl Finding {
    #[must_use]
    pub fn new(rule: &'static Rule, summary: impl Into<String>) -> Self {
        Self {
            rule,
            summary: summary.into(),
            pods: Vec::new(),
            evidence: Vec::new(),
            next_commands: Vec::new(),
            alternatives: Vec::new(),
            start_error: None,
            is_liveness_kill: false,
        }
    }

    /// Adds pods that the finding is about.
    #[must_use]
    pub fn with_pods(mut self, pods: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.pods.extend(pods.into_iter().map(Into::into));
        self
    }

    /// Adds a piece of evidence: where it was read, and its value.
    #[must_use]
    pub fn with_evidence(mut self, source: impl Into<String>, value: impl ToString) -> Self {
        self.evidence.push(Evidence {
            source: source.into(),
            value: value.to_string(),
        });
        self
    }

    /// Adds a command to run next. The arguments are separated by spaces.
    #[must_use]
    pub fn suggest(mut self, verb: Verb, arguments: &str) -> Self {
        self.next_commands.push(verb.command(arguments));
        self
    }

    #[must_use]
    pub fn with_command(mut self, command: NextCommand) -> Self {
        self.next_commands.push(command);
        self
    }

    /// Adds a `kubectl` command to run next. The arguments are separated by spaces.
    #[must_use]
    pub fn suggest_kubectl(mut self, arguments: &str) -> Self {
        self.next_commands.push(NextCommand::kubectl(arguments));
        self
    }

    /// Adds a `kubectl mariadb` command to run next. The arguments are separated by spaces.
    #[must_use]
    pub fn suggest_plugin_command(mut self, arguments: &str) -> Self {
        self.next_commands.push(NextCommand::plugin(arguments));
        self
    }
}

/// One observation that supports a finding: its source and its value, as in `wsrep_cluster_status
/// on db-1: non-Primary`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Evidence {
    pub source: String,
    pub value: String,
}

/// A command that a finding or refusal suggests to the user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum NextCommand {
    /// A command that decisions recognise, with the arguments after its verb.
    Known(Verb, String),
    /// Any other `kubectl mariadb` command, given as its arguments.
    Plugin(Vec<String>),
    /// A `kubectl` command that changes a workload or its pods.
    Change(ManualChange),
    /// Any other `kubectl` command, given as its arguments.
    Kubectl(Vec<String>),
    /// A `kubectl` command whose output is redirected to a file.
    KubectlToFile { args: Vec<String>, file: String },
    /// A `kubectl create` that gets this manifest on stdin.
    Create(String),
}

/// The suggested commands that a decision looks for. No decision reads the words of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Verb {
    Resume,
    Abort,
    GiveUp,
    ShowOperation,
    StopOperation,
    Scale,
    PurgeBinlogs,
    Explain,
    CreateBackup,
}

impl Verb {
    /// The arguments are separated by spaces.
    #[must_use]
    pub fn command(self, arguments: &str) -> NextCommand {
        NextCommand::Known(self, arguments.to_owned())
    }
}

impl NextCommand {
    #[must_use]
    pub const fn verb(&self) -> Option<Verb> {
        match self {
            Self::Known(verb, _) => Some(*verb),
            _ => None,
        }
    }

    /// Whether the program is `kubectl mariadb`, and not `kubectl` itself.
    #[must_use]
    pub fn is_plugin(&self) -> bool {
        matches!(self, Self::Plugin(_) | Self::Known(..))
    }

    /// Whether this is one of the `operation …` commands.
    #[must_use]
    pub const fn is_about_operation(&self) -> bool {
        use Verb::{Abort, GiveUp, Resume, ShowOperation, StopOperation};
        matches!(
            self.verb(),
            Some(Resume | Abort | GiveUp | ShowOperation | StopOperation)
        )
    }

    /// The words after the program.
    #[must_use]
    pub fn words(&self) -> Vec<String> {
        let line = match self {
            Self::Known(Verb::Resume, name) => format!("operation resume {name}"),
            Self::Known(Verb::Abort, name) => format!("operation abort {name}"),
            Self::Known(Verb::GiveUp, name) => format!("operation abort {name} --give-up"),
            Self::Known(Verb::ShowOperation, name) => format!("operation show {name}"),
            Self::Known(Verb::StopOperation, name) => format!("operation stop {name}"),
            Self::Known(Verb::Scale, arguments) => format!("scale {arguments}"),
            Self::Known(Verb::PurgeBinlogs, arguments) => format!("binlog purge {arguments}"),
            Self::Known(Verb::Explain, code) => format!("explain {code}"),
            Self::Known(Verb::CreateBackup, arguments) => format!("backup create {arguments}"),
            Self::Create(_) => "create -f -".to_owned(),
            Self::Change(change) => return change.words(),
            Self::Plugin(args) | Self::Kubectl(args) | Self::KubectlToFile { args, .. } => {
                return args.clone();
            }
        };
        line.split(' ').map(str::to_owned).collect()
    }

    /// A `kubectl mariadb` command that has no [`Verb`]. The arguments are separated by spaces.
    #[must_use]
    pub fn plugin(arguments: &str) -> Self {
        Self::Plugin(arguments.split(' ').map(str::to_owned).collect())
    }

    /// A `kubectl` command that stops no server. The arguments are separated by spaces.
    #[must_use]
    pub fn kubectl(arguments: &str) -> Self {
        debug_assert!(!can_stop_server(arguments), "{arguments}");
        Self::Kubectl(arguments.split(' ').map(str::to_owned).collect())
    }

    /// A `kubectl` command whose output is redirected to `file`.
    #[must_use]
    pub fn kubectl_to_file(arguments: &str, file: &str) -> Self {
        Self::KubectlToFile {
            args: arguments.split(' ').map(str::to_owned).collect(),
            file: file.to_owned(),
        }
    }

    /// Whether this is `kubectl mariadb explain`, which prints a text and talks to no API server.
    #[must_use]
    pub fn is_explain(&self) -> bool {
        self.verb() == Some(Verb::Explain)
    }

    /// The command that runs a statement with `sql --write` on one pod of a cluster.
    #[must_use]
    pub fn sql_write(cluster: &str, pod: &str, statement: &str) -> Self {
        Self::Plugin(
            [
                "sql",
                cluster,
                "--on",
                pod,
                "--write",
                "--execute",
                statement,
            ]
            .map(str::to_owned)
            .to_vec(),
        )
    }
}

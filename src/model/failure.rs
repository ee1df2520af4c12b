//! Exit codes, and the failures that lead to them.

use std::fmt;

/// The exit codes of every command. They are a stable interface, documented in
/// `docs/exit-codes.md`. If several apply, `Unhealthy` takes precedence over `Forbidden`, and
/// `Forbidden` over `Unobserved`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Exit {
    Ok,
    Failed,
    Usage,
    Unhealthy,
    Unobserved,
    Refused,
    TimedOut,
    Declined,
    Forbidden,
    Interrupted,
}

impl Exit {
    pub const ALL: [Self; 10] = [
        Self::Ok,
        Self::Failed,
        Self::Usage,
        Self::Unhealthy,
        Self::Unobserved,
        Self::Refused,
        Self::TimedOut,
        Self::Declined,
        Self::Forbidden,
        Self::Interrupted,
    ];

    #[must_use]
    pub const fn code(self) -> u8 {
        match self {
            Self::Ok => 0,
            Self::Failed => 1,
            Self::Usage => 2,
            Self::Unhealthy => 3,
            Self::Unobserved => 4,
            Self::Refused => 5,
            Self::TimedOut => 6,
            Self::Declined => 7,
            Self::Forbidden => 8,
            Self::Interrupted => 130,
        }
    }

    /// What the code means, for `docs/exit-codes.md` and `explain`.
    #[must_use]
    pub const fn meaning(self) -> &'static str {
        match self {
            Self::Ok => "The command succeeded, or the cluster is healthy.",
            Self::Failed => "The command failed. The message says what and why.",
            Self::Usage => "The command line or the kubeconfig is wrong. Nothing was changed.",
            Self::Unhealthy => {
                "The cluster has a finding at or above `--fail-on` (default `error`)."
            }
            Self::Unobserved => {
                "A required fact (pods, exec, SQL, files, an object store) could not be read, so there is no verdict."
            }
            Self::Refused => "A safety check refused. Nothing more was changed.",
            Self::TimedOut => "A time limit was exceeded. The state is printed.",
            Self::Declined => "You answered no. Nothing more was changed.",
            Self::Forbidden => "A required permission is missing. The message names it.",
            Self::Interrupted => "Interrupted (Ctrl-C or SIGTERM). The state is printed.",
        }
    }
}

/// The kinds of failure that callers distinguish.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureKind {
    /// The arguments are invalid, or they name a kubeconfig entry that cannot be used.
    Usage,
    /// The named object does not exist.
    NotFound,
    /// The API server returned 403.
    Forbidden,
    /// The API server returned 401, or the credential plugin failed.
    Unauthorized,
    /// The API server or an object store cannot be reached, or does not respond in time.
    Unreachable,
    /// Information that the command requires could not be read.
    Unobserved,
    /// A safety check refused to let the command continue.
    Refused,
    /// A time limit of the command was exceeded.
    TimedOut,
    /// The user answered no.
    Declined,
    Interrupted,
    /// A failure that fits none of the other kinds.
    Other,
}

impl FailureKind {
    /// The machine-readable name of this kind of failure.
    #[must_use]
    pub const fn reason(self) -> &'static str {
        match self {
            Self::Usage => "Usage",
            Self::NotFound => "NotFound",
            Self::Forbidden => "Forbidden",
            Self::Unauthorized => "Unauthorized",
            Self::Unreachable => "Unreachable",
            Self::Unobserved => "Unobserved",
            Self::Refused => "Refused",
            Self::TimedOut => "TimedOut",
            Self::Declined => "Declined",
            Self::Interrupted => "Interrupted",
            Self::Other => "Other",
        }
    }
}

/// A failure shown to the user: one sentence that says what failed and why, and a hint about what
/// to do next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    pub kind: FailureKind,
    pub message: String,
    pub hint: Option<String>,
}

impl Failure {
    pub fn new(kind: FailureKind, message: impl Into<String>) -> Self {
        Self {
            kind,
            message: message.into(),
            hint: None,
        }
    }

    pub fn usage(message: impl Into<String>) -> Self {
        Self::new(FailureKind::Usage, message)
    }

    pub fn not_found(message: impl Into<String>) -> Self {
        Self::new(FailureKind::NotFound, message)
    }

    pub fn unobserved(message: impl Into<String>) -> Self {
        Self::new(FailureKind::Unobserved, message)
    }

    pub fn refused(message: impl Into<String>) -> Self {
        Self::new(FailureKind::Refused, message)
    }

    pub fn other(message: impl Into<String>) -> Self {
        Self::new(FailureKind::Other, message)
    }

    #[must_use]
    pub fn with_hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = Some(hint.into());
        self
    }

    /// Appends `detail` to the message, after a semicolon.
    #[must_use]
    pub fn with_detail(mut self, detail: &str) -> Self {
        self.message = format!("{}; {detail}", self.message);
        self
    }

    #[must_use]
    pub const fn exit_code(&self) -> Exit {
        match self.kind {
            FailureKind::Usage => Exit::Usage,
            FailureKind::Forbidden => Exit::Forbidden,
            FailureKind::TimedOut => Exit::TimedOut,
            FailureKind::Declined => Exit::Declined,
            FailureKind::Interrupted => Exit::Interrupted,
            FailureKind::Refused => Exit::Refused,
            FailureKind::Unobserved | FailureKind::Unreachable | FailureKind::Unauthorized => {
                Exit::Unobserved
            }
            FailureKind::NotFound | FailureKind::Other => Exit::Failed,
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Failure {}

//! The examples and exit codes of each command. `--help`, the man pages and `docs/commands.md` are
//! generated from them.

use clap::{Command, CommandFactory as _};

use super::CommandLine;
use crate::failure::Exit::{self, Declined, Forbidden, Refused, TimedOut, Unhealthy, Unobserved};

/// The name of the subcommand whose help lists the global options.
pub const OPTIONS_COMMAND: &str = "options";

/// The examples and exit codes of one command.
pub struct ManualPage {
    /// The command that this page describes, as the words after `kubectl mariadb`.
    pub command: &'static str,
    /// The examples, as `(description, words after "kubectl mariadb")` pairs.
    pub examples: &'static [(&'static str, &'static str)],
    /// The possible exit codes of the command, in addition to [`COMMON_EXITS`].
    pub exit_codes: &'static [Exit],
}

/// The exit codes that every command can return.
pub const COMMON_EXITS: [Exit; 4] = [Exit::Ok, Exit::Failed, Exit::Usage, Exit::Interrupted];

/// The additional exit codes of a command that changes a cluster or creates pods.
const WRITE_COMMAND_EXITS: &[Exit] = &[Unobserved, Refused, TimedOut, Declined, Forbidden];
/// The same for a command that may report an incomplete backup.
const BACKUP_COMMAND_EXITS: &[Exit] = &[
    Unhealthy, Unobserved, Refused, TimedOut, Declined, Forbidden,
];

pub const MANUAL_PAGES: &[ManualPage] = &[
    ManualPage {
        command: "status",
        examples: &[
            (
                "All clusters that you may see, the worst first",
                "status -A",
            ),
            ("One cluster: what is wrong, and what to do", "status db"),
        ],
        exit_codes: &[Unhealthy, Unobserved, Forbidden],
    },
    ManualPage {
        command: "doctor",
        examples: &[
            ("Audit one cluster", "doctor db"),
            (
                "In CI: fail if any cluster has a warning",
                "doctor -A --fail-on warning",
            ),
        ],
        exit_codes: &[Unhealthy, Unobserved, Forbidden],
    },
    ManualPage {
        command: "wait",
        examples: &[
            (
                "Wait until all members of a Galera cluster are Synced",
                "wait db --for=synced --timeout=10m",
            ),
            (
                "Wait until db-0 is the primary",
                "wait db --for=primary=db-0",
            ),
        ],
        exit_codes: &[TimedOut, Declined, Forbidden],
    },
    ManualPage {
        command: "can-stop",
        examples: &[
            ("Can this pod be stopped now?", "can-stop db-2"),
            ("Can this node be drained now?", "can-stop --node n1"),
        ],
        exit_codes: &[Unobserved, Refused, Forbidden],
    },
    ManualPage {
        command: "top",
        examples: &[
            ("What the servers do now, and who blocks whom", "top db"),
            ("Which workloads are connected", "top db --by client"),
        ],
        exit_codes: &[Unobserved, Declined, Forbidden],
    },
    ManualPage {
        command: "logs",
        examples: &[
            (
                "What happened in the last twelve hours?",
                "logs db --timeline --since 12h",
            ),
            ("The errors of all servers", "logs db --grep ERROR"),
            (
                "Follow all pods, also those that replace them",
                "logs db -f --tail 10",
            ),
            (
                "Why did the server of db-1 restart?",
                "logs db --pod db-1 --previous",
            ),
        ],
        exit_codes: &[Unobserved, Declined, Forbidden],
    },
    ManualPage {
        command: "kill",
        examples: &[
            (
                "End the sessions that others wait for",
                "kill db --blockers",
            ),
            (
                "Only show the transactions that their clients have left open",
                "kill db --idle-in-transaction 5m --dry-run",
            ),
        ],
        exit_codes: &[
            Unhealthy, Unobserved, Refused, TimedOut, Declined, Forbidden,
        ],
    },
    ManualPage {
        command: "sql",
        examples: &[
            (
                "Run a statement on all servers, and mark differences",
                "sql db -e 'SELECT COUNT(*) FROM shop.orders' --on all",
            ),
            (
                "Values for a script",
                "sql db -e 'SELECT COUNT(*) FROM shop.orders' -o json",
            ),
        ],
        exit_codes: &[Unobserved, Refused, Declined, Forbidden],
    },
    ManualPage {
        command: "galera grastate",
        examples: &[
            ("What each member has on disk", "galera grastate db"),
            (
                "Also find positions that the files do not contain",
                "galera grastate db --recover-positions",
            ),
        ],
        exit_codes: WRITE_COMMAND_EXITS,
    },
    ManualPage {
        command: "galera recover",
        examples: &[
            (
                "Only show what would be done",
                "galera recover db --dry-run",
            ),
            (
                "Bootstrap the cluster from the most advanced member",
                "galera recover db",
            ),
        ],
        exit_codes: WRITE_COMMAND_EXITS,
    },
    ManualPage {
        command: "galera bootstrap",
        examples: &[
            (
                "Only show what would be done, and what would be lost",
                "galera bootstrap db-1 --dry-run",
            ),
            (
                "Bootstrap the cluster from this pod",
                "galera bootstrap db-1",
            ),
        ],
        exit_codes: WRITE_COMMAND_EXITS,
    },
    ManualPage {
        command: "stop",
        examples: &[
            ("Stop all servers; no data is lost", "stop db"),
            ("Only show what would be done", "stop db --dry-run"),
        ],
        exit_codes: WRITE_COMMAND_EXITS,
    },
    ManualPage {
        command: "start",
        examples: &[
            ("Start a stopped cluster", "start db"),
            ("Only show what would be done", "start db --dry-run"),
        ],
        exit_codes: WRITE_COMMAND_EXITS,
    },
    ManualPage {
        command: "suspend",
        examples: &[
            (
                "Let mariadb-operator change nothing until `unsuspend`",
                "suspend db",
            ),
            ("Only show what would be done", "suspend db --dry-run"),
        ],
        exit_codes: WRITE_COMMAND_EXITS,
    },
    ManualPage {
        command: "unsuspend",
        examples: &[
            (
                "Let mariadb-operator manage the cluster again",
                "unsuspend db",
            ),
            ("Only check whether that is safe", "unsuspend db --dry-run"),
        ],
        exit_codes: WRITE_COMMAND_EXITS,
    },
    ManualPage {
        command: "upgrade",
        examples: &[
            (
                "Upgrade only the pod with the highest ordinal",
                "upgrade db --image mariadb:11.8.9 --partition 2",
            ),
            ("Then the others", "upgrade db --partition 0"),
        ],
        exit_codes: WRITE_COMMAND_EXITS,
    },
    ManualPage {
        command: "restart",
        examples: &[
            ("Restart all pods, one at a time", "restart db"),
            (
                "Restart one pod, also if its server hangs",
                "restart db --pod db-2",
            ),
        ],
        exit_codes: WRITE_COMMAND_EXITS,
    },
    ManualPage {
        command: "switchover",
        examples: &[
            ("Only show what would be done", "switchover db --dry-run"),
            ("Make db-0 the primary", "switchover db --to db-0"),
        ],
        exit_codes: WRITE_COMMAND_EXITS,
    },
    ManualPage {
        command: "failover",
        examples: &[
            (
                "Replace the primary by the replica that has received most",
                "failover db",
            ),
            (
                "Only show what would be done if db-2 were promoted",
                "failover db --to db-2 --dry-run",
            ),
        ],
        exit_codes: WRITE_COMMAND_EXITS,
    },
    ManualPage {
        command: "scale",
        examples: &[
            ("Add members until there are four", "scale db --replicas 4"),
            (
                "Remove the member with the highest ordinal, and keep its volume",
                "scale db --replicas 3",
            ),
        ],
        exit_codes: WRITE_COMMAND_EXITS,
    },
    ManualPage {
        command: "password reset",
        examples: &[(
            "The server does not accept the password of its Secret",
            "password reset db",
        )],
        exit_codes: WRITE_COMMAND_EXITS,
    },
    ManualPage {
        command: "password rotate",
        examples: &[
            ("A new root password", "password rotate db"),
            (
                "A new password for the application",
                "password rotate db --account shop",
            ),
            (
                "After its restart, end the old one",
                "password rotate db --finish",
            ),
        ],
        exit_codes: WRITE_COMMAND_EXITS,
    },
    ManualPage {
        command: "repair",
        examples: &[
            (
                "See why the server does not start, and what would help",
                "repair db --dry-run",
            ),
            ("Repair it", "repair db"),
            (
                "Repair a crashed table of a running server",
                "repair db --table shop.sessions",
            ),
        ],
        exit_codes: WRITE_COMMAND_EXITS,
    },
    ManualPage {
        command: "rebuild",
        examples: &[
            (
                "Replace the data of a member by a copy from another one",
                "rebuild db-2",
            ),
            (
                "The volume is lost with its node",
                "rebuild db-2 --new-volume",
            ),
        ],
        exit_codes: WRITE_COMMAND_EXITS,
    },
    ManualPage {
        command: "backup create",
        examples: &[
            (
                "A dump of all databases, in a local file",
                "backup create db --to db.sql",
            ),
            (
                "A copy of all files, on a PVC",
                "backup create db --to pvc/backups/monday --method physical",
            ),
        ],
        exit_codes: BACKUP_COMMAND_EXITS,
    },
    ManualPage {
        command: "backup schedule",
        examples: &[
            (
                "A backup every night on a new PVC, kept for two weeks",
                "backup schedule db --cron @daily --to pvc/nightly --size 20Gi --keep 14d",
            ),
            (
                "The manifests for a Git repository",
                "backup schedule db --cron @daily --to pvc/backups --keep 7 --dry-run -o yaml",
            ),
            (
                "Remove the schedule, and keep its backups",
                "backup schedule db --remove",
            ),
        ],
        exit_codes: WRITE_COMMAND_EXITS,
    },
    ManualPage {
        command: "backup list",
        examples: &[
            (
                "The backups on a PVC, the newest first",
                "backup list pvc/backups",
            ),
            ("Only their names", "backup list pvc/backups -o name"),
        ],
        exit_codes: WRITE_COMMAND_EXITS,
    },
    ManualPage {
        command: "backup prune",
        examples: &[
            (
                "Only show which backups are older than two weeks",
                "backup prune pvc/backups --keep 14d --dry-run",
            ),
            (
                "Keep only the newest backup of each cluster",
                "backup prune pvc/backups --keep 1",
            ),
        ],
        exit_codes: WRITE_COMMAND_EXITS,
    },
    ManualPage {
        command: "backup logs",
        examples: &[
            (
                "Copy the binary logs that are new since the last copy",
                "backup logs db.sql",
            ),
            ("The same for a script", "backup logs db.sql -o json"),
        ],
        exit_codes: WRITE_COMMAND_EXITS,
    },
    ManualPage {
        command: "backup show",
        examples: &[
            (
                "Is there a backup, and do the schedules work?",
                "backup show db",
            ),
            (
                "Which times can be restored from one backup?",
                "backup show db --from pvc/backups/monday",
            ),
        ],
        exit_codes: &[Exit::Unhealthy, Exit::Unobserved, Exit::Forbidden],
    },
    ManualPage {
        command: "backup verify",
        examples: &[
            ("Is the file as it was made?", "backup verify db.sql"),
            (
                "Does a server start on it, and can every table be read?",
                "backup verify db.sql --level start",
            ),
        ],
        exit_codes: BACKUP_COMMAND_EXITS,
    },
    ManualPage {
        command: "backup extract",
        examples: &[
            (
                "A dump of one database from a backup of all",
                "backup extract db.sql --to shop.sql -D shop",
            ),
            (
                "The same for a script",
                "backup extract db.sql --to shop.sql -D shop -o json",
            ),
        ],
        exit_codes: BACKUP_COMMAND_EXITS,
    },
    ManualPage {
        command: "backup errant",
        examples: &[
            (
                "Save what only db-2 has, before it is rebuilt",
                "backup errant db-2 --to db-2-errant.sql",
            ),
            (
                "The same for a script",
                "backup errant db-2 --to db-2-errant.sql -o json",
            ),
        ],
        exit_codes: WRITE_COMMAND_EXITS,
    },
    ManualPage {
        command: "restore",
        examples: &[
            (
                "Only show the plan that replaces all files",
                "restore db --from pvc/backups/monday --method physical --dry-run",
            ),
            (
                "Replace the databases by those of the backup",
                "restore db --from db.sql",
            ),
        ],
        exit_codes: WRITE_COMMAND_EXITS,
    },
    ManualPage {
        command: "copy",
        examples: &[
            (
                "Fill a staging server; db stays in service",
                "copy db staging",
            ),
            (
                "Only show the plan for a move to it",
                "copy db staging --final --dry-run",
            ),
        ],
        exit_codes: BACKUP_COMMAND_EXITS,
    },
    ManualPage {
        command: "verify-data",
        examples: &[
            ("Compare all rows of all servers", "verify-data db"),
            (
                "The same, but give up after 30 minutes",
                "verify-data db --timeout 30m",
            ),
            (
                "Also look for damaged tables",
                "verify-data db --check-tables",
            ),
        ],
        exit_codes: &[
            Unhealthy, Unobserved, Refused, TimedOut, Declined, Forbidden,
        ],
    },
    ManualPage {
        command: "password check",
        examples: &[
            (
                "Check every password that the pods name",
                "password check db",
            ),
            ("The same, as JSON", "password check db -o json"),
            (
                "Find out why an application cannot connect",
                "password check db --client deploy/web",
            ),
        ],
        exit_codes: &[Unhealthy, Unobserved, Refused, Declined, Forbidden],
    },
    ManualPage {
        command: "password set",
        examples: &[
            (
                "Give the account of an application its password",
                "password set db --client deploy/web",
            ),
            (
                "Only show the plan, for a client in namespace shop",
                "password set db --client shop/deploy/web --dry-run",
            ),
        ],
        exit_codes: &[Unobserved, Refused, TimedOut, Declined, Forbidden],
    },
    ManualPage {
        command: "pvc list",
        examples: &[
            (
                "The PVCs of a cluster, and which of them are needed",
                "pvc list db",
            ),
            (
                "Also read the volumes that no pod mounts",
                "pvc list db --inspect",
            ),
        ],
        exit_codes: WRITE_COMMAND_EXITS,
    },
    ManualPage {
        command: "pvc usage",
        examples: &[
            ("What uses the volumes of a cluster", "pvc usage db"),
            ("The same for a script", "pvc usage db -o json"),
        ],
        exit_codes: &[Unobserved, Declined, Forbidden],
    },
    ManualPage {
        command: "pvc prune",
        examples: &[
            ("Delete PVCs left by a scale-in", "pvc prune db"),
            ("Only show what would be deleted", "pvc prune db --dry-run"),
        ],
        exit_codes: WRITE_COMMAND_EXITS,
    },
    ManualPage {
        command: "pvc expand",
        examples: &[
            ("Expand the data volumes", "pvc expand db --size 2Gi"),
            (
                "Only show what would be done",
                "pvc expand db --size 2Gi --dry-run",
            ),
        ],
        exit_codes: WRITE_COMMAND_EXITS,
    },
    ManualPage {
        command: "pvc move",
        examples: &[
            ("Put data that is on no PVC on one", "pvc move db"),
            (
                "Replace a volume that cannot grow",
                "pvc move db --size 20Gi",
            ),
        ],
        exit_codes: WRITE_COMMAND_EXITS,
    },
    ManualPage {
        command: "binlog purge",
        examples: &[
            (
                "Delete the binary logs that are older than three days",
                "binlog purge db --keep 3d",
            ),
            (
                "In an emergency: keep only the last minute, and what replicas need",
                "binlog purge db --keep 1m",
            ),
            (
                "Only show what would make 20 GiB available on the volume of db-0",
                "binlog purge db --free 20Gi --on db-0 --dry-run",
            ),
        ],
        exit_codes: WRITE_COMMAND_EXITS,
    },
    ManualPage {
        command: "operation list",
        examples: &[
            ("The latest operation on each cluster", "operation list"),
            ("Without the header", "operation list --no-headers"),
        ],
        exit_codes: &[Forbidden],
    },
    ManualPage {
        command: "operation show",
        examples: &[
            ("Who started it, and its current step", "operation show db"),
            (
                "The same for the only cluster of the namespace",
                "operation show",
            ),
        ],
        exit_codes: &[Declined, Forbidden],
    },
    ManualPage {
        command: "operation stop",
        examples: &[
            ("Let it end after its current step", "operation stop db"),
            ("The same in another namespace", "operation stop db -n crm"),
        ],
        exit_codes: &[Declined, Forbidden],
    },
    ManualPage {
        command: "operation resume",
        examples: &[
            (
                "Complete an operation that was stopped or killed",
                "operation resume db",
            ),
            (
                "Only show the remaining steps",
                "operation resume db --dry-run",
            ),
        ],
        exit_codes: WRITE_COMMAND_EXITS,
    },
    ManualPage {
        command: "operation abort",
        examples: &[
            ("Revert its steps", "operation abort db"),
            (
                "Only remove the lock, and print how to finish by hand",
                "operation abort db --give-up",
            ),
        ],
        exit_codes: WRITE_COMMAND_EXITS,
    },
    ManualPage {
        command: "report",
        examples: &[
            ("An archive for a bug report", "report db --to db.tar.gz"),
            (
                "Only the last two hours, with the slow query log",
                "report db --to db.tar.gz --since 2h --slow",
            ),
        ],
        exit_codes: &[Unobserved, Declined, Forbidden],
    },
    ManualPage {
        command: "explain",
        examples: &[
            ("What a finding means, and what to do", "explain MDB120"),
            ("An exit code", "explain 5"),
        ],
        exit_codes: &[],
    },
    ManualPage {
        command: "completion",
        examples: &[
            (
                "For `kubectl mariadb`, in every shell",
                "completion --install",
            ),
            ("For `kubectl-mariadb`, in this shell", "completion bash"),
        ],
        exit_codes: &[],
    },
    ManualPage {
        command: "version",
        examples: &[
            (
                "Of the plugin, Kubernetes, mariadb-operator and the servers",
                "version",
            ),
            (
                "Only of the plugin, without any request",
                "version --client",
            ),
        ],
        exit_codes: &[],
    },
    ManualPage {
        command: OPTIONS_COMMAND,
        examples: &[("Connection, credentials, output format", "options")],
        exit_codes: &[],
    },
];

/// Builds the clap command with its examples. The global options appear only in the help of
/// `options`, not in that of every command.
#[must_use]
pub fn command_with_manual(width: usize) -> Command {
    let options = Command::new(OPTIONS_COMMAND)
        .about("List the options that all commands accept")
        .defer(show_global_options_as_help);
    let root = CommandLine::command().mut_args(|arg| {
        if arg.is_global_set() {
            arg.hide(true)
        } else {
            arg
        }
    });

    let footer = format!(
        "Start with: kubectl mariadb status\nExit codes and findings: kubectl mariadb explain\n{OPTIONS_HINT}"
    );
    let root = root
        .subcommand(options)
        .term_width(width)
        .after_help(footer);
    root.mut_subcommands(|command| add_examples(command, ""))
}

/// Replaces the help of `command` by the list of the global options that it has inherited.
fn show_global_options_as_help(command: Command) -> Command {
    let listed = command
        .clone()
        .disable_help_flag(true)
        .help_template("{all-args}")
        .mut_args(|arg| arg.hide(false))
        .render_help();
    command.override_help(listed)
}

const OPTIONS_HINT: &str = "Options of all commands, such as -n and -o: kubectl mariadb options";

/// Adds the examples from [`MANUAL_PAGES`] to the help of `command` and its subcommands.
fn add_examples(command: Command, parent_prefix: &str) -> Command {
    let name = format!("{parent_prefix}{}", command.get_name());
    let command = command.mut_subcommands(|command| add_examples(command, &format!("{name} ")));

    let Some(page) = MANUAL_PAGES.iter().find(|page| page.command == name) else {
        return command.after_help(OPTIONS_HINT);
    };

    let examples = page
        .examples
        .iter()
        .map(|(description, line)| format!("  # {description}\n  kubectl mariadb {line}\n"));
    command.after_help(OPTIONS_HINT).after_long_help(format!(
        "Examples:\n{}\n{OPTIONS_HINT}",
        examples.collect::<String>()
    ))
}

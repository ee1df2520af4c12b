//! Finds the container of a pod that runs the server: mainly by its program, then by other signs.
//!
//! Sidecars with MariaDB's tools share image, variables, socket and volumes with the server.

use model::containers::image_profile::PROFILES;

use super::TemplateContainer;

/// The minimum score for a container to count as a MariaDB server. A server program or image is
/// enough to reach it, and so is port 3306 together with a data directory.
const MIN_MARIADB_CONTAINER_SCORE: u32 = 3;

/// The container of a template that runs the server, if any.
pub(super) fn find_server_container(
    containers: &[TemplateContainer],
) -> Option<&TemplateContainer> {
    let scored = containers
        .iter()
        .map(|container| (mariadb_container_score(container), container))
        .filter(|(score, _)| *score >= MIN_MARIADB_CONTAINER_SCORE);
    // `min_by_key` keeps the first of equals.
    scored
        .min_by_key(|(score, _)| std::cmp::Reverse(*score))
        .map(|(_, container)| container)
}

/// Whether one of the containers runs a proxy, such as MaxScale or HAProxy, that forwards SQL
/// clients to the server in the same pod.
pub(super) fn has_sql_proxy_container(containers: &[TemplateContainer]) -> bool {
    let proxies = ["maxscale", "proxysql", "haproxy", "envoy"];
    containers.iter().any(|container| {
        proxies
            .iter()
            .any(|proxy| image_name(&container.image).contains(proxy))
    })
}

/// What a container runs, as far as its template shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ContainerProgram {
    MariaDbServer,
    /// The default program of the image.
    ImageDefault,
    /// A script or program whose content is not in the template.
    UnknownProgram,
    /// A command that is fully visible in the template and starts no server.
    NonServerCommand,
}

/// Scores how likely it is that a container runs the MariaDB server. A higher score means more
/// likely.
fn mariadb_container_score(container: &TemplateContainer) -> u32 {
    let image = image_name(&container.image);
    let is_sidecar_name = |name: &str| SIDECAR_KEYWORDS.iter().any(|word| name.contains(word));
    if is_sidecar_name(image) {
        return 0;
    }

    let program = classify_container(container);
    if is_client(container, program) {
        return 0;
    }

    let has_variable = |prefix: &str| {
        container
            .env
            .iter()
            .any(|variable| variable.name.starts_with(prefix))
    };
    let words = || container.command.iter().chain(&container.args);
    let mentions_mariadb = image.contains("mariadb")
        || has_variable("MARIADB_")
        || words().any(|word| word.contains("mariadb"));
    if !mentions_mariadb
        && ["mysql", "percona"]
            .iter()
            .any(|other| image.starts_with(other))
    {
        return 0;
    }

    let is_named_like_sidecar = is_sidecar_name(&container.name)
        || words().any(|word| word.ends_with(".sh") && is_sidecar_name(word));
    let program_score = match program {
        ContainerProgram::MariaDbServer => 8,
        ContainerProgram::ImageDefault if image.contains("mariadb") => 8,
        ContainerProgram::UnknownProgram if image.contains("mariadb") && !is_named_like_sidecar => {
            3
        }
        ContainerProgram::ImageDefault
        | ContainerProgram::UnknownProgram
        | ContainerProgram::NonServerCommand => 0,
    };

    let writes_data =
        |mount: &super::VolumeMount| container.is_datadir(&mount.mount_path) && !mount.read_only;
    let evidence = [
        (container.volume_mounts.iter().any(writes_data), 2),
        (
            container
                .ports
                .iter()
                .any(|port| port.container_port == 3306),
            2,
        ),
        (has_variable("MARIADB_") || has_variable("MYSQL_ROOT_"), 1),
        (
            ["mariadb", "mysql", "galera", "db", "database"].contains(&container.name.as_str()),
            1,
        ),
    ];
    let evidence_score: u32 = evidence
        .into_iter()
        .filter(|(applies, _)| *applies)
        .map(|(_, weight)| weight)
        .sum();

    program_score
        + if is_named_like_sidecar {
            evidence_score / 2
        } else {
            evidence_score
        }
}

/// Whether a container only uses a server, although it may have the image, the variables or the
/// port of one.
fn is_client(container: &TemplateContainer, program: ContainerProgram) -> bool {
    const ADDRESS_VARIABLES: [&str; 5] = [
        "DB_HOST",
        "MYSQL_HOST",
        "DATABASE_HOST",
        "DATABASE_URL",
        "DATASOURCE_URL",
    ];
    const WEB_PORTS: [u16; 6] = [80, 443, 3000, 5000, 8000, 8080];

    let image = image_name(&container.image);
    let has_variable = |part: &str| container.env.iter().any(|it| it.name.contains(part));
    let has_port = |port: u16| container.ports.iter().any(|it| it.container_port == port);
    let mut mounts = container.volume_mounts.iter();
    let writes_data = mounts.any(|it| container.is_datadir(&it.mount_path) && !it.read_only);
    let serves = !container.ports.is_empty()
        || container.readiness_probe.is_some()
        || container.liveness_probe.is_some();
    let may_set_up_root = has_variable("ROOT_PASSWORD") || !container.env_from.is_empty();
    let is_application = !has_port(3306)
        && (ADDRESS_VARIABLES.into_iter().any(has_variable) || WEB_PORTS.into_iter().any(has_port));

    match program {
        ContainerProgram::MariaDbServer => false,
        ContainerProgram::ImageDefault
            if ["mariadb", "alpine-mariadb", "mysql"].contains(&image) =>
        {
            false
        }
        // The command of a server may have been replaced with `sleep` for a repair.
        ContainerProgram::NonServerCommand => !(writes_data && (serves || may_set_up_root)),
        _ if writes_data => false,
        _ if is_application => true,
        ContainerProgram::ImageDefault if image.contains("mariadb") => false,
        ContainerProgram::UnknownProgram if image.contains("mariadb") => {
            !(serves || may_set_up_root)
        }
        _ => !may_set_up_root,
    }
}

/// Words that identify a sidecar in the name of an image, container or script. They are needed
/// because the name of a sidecar may contain "mariadb", too.
const SIDECAR_KEYWORDS: [&str; 11] = [
    "operator",
    "exporter",
    "agent",
    "backup",
    "dump",
    "maxscale",
    "proxysql",
    "haproxy",
    "phpmyadmin",
    "adminer",
    "mariadb-client",
];

/// The bare name of an image: `mariadb` for `bed.local:5000/team/mariadb:10.11@sha256:…`.
fn image_name(image: &str) -> &str {
    let path = image.split('@').next().unwrap_or(image);
    basename(path).split(':').next().unwrap_or(path)
}

fn classify_container(container: &TemplateContainer) -> ContainerProgram {
    let command = &container.command;
    let args = &container.args;
    if command.is_empty() && args.first().is_none_or(|first| first.starts_with('-')) {
        return ContainerProgram::ImageDefault;
    }

    // A word with blanks is a shell script; the others are one command.
    let (scripts, words): (Vec<&String>, Vec<&String>) = command
        .iter()
        .chain(args)
        .partition(|word| word.contains(char::is_whitespace));
    let line = words.iter().map(|word| word.as_str()).collect::<Vec<_>>();
    let lines = scripts
        .iter()
        .flat_map(|script| split_shell_commands(script))
        .chain([line]);

    let mut program = ContainerProgram::NonServerCommand;
    for line in lines {
        match classify_command(&line) {
            ContainerProgram::MariaDbServer => return ContainerProgram::MariaDbServer,
            ContainerProgram::UnknownProgram => program = ContainerProgram::UnknownProgram,
            ContainerProgram::ImageDefault | ContainerProgram::NonServerCommand => {}
        }
    }
    program
}

/// The program with which a container waits for ever, instead of starting a server.
pub(super) fn find_idle_command(container: &TemplateContainer) -> Option<&str> {
    let parts = container.command.iter().chain(&container.args);
    let mut words = parts.flat_map(|part| part.split_whitespace()).map(basename);
    let idle = words.find(|word| ["sleep", "tail"].contains(word));
    idle.filter(|_| {
        matches!(
            classify_container(container),
            ContainerProgram::NonServerCommand
        )
    })
}

/// Splits a shell script into commands, and each command into words. Quotes, and leading keywords
/// and variable assignments, are removed.
fn split_shell_commands(script: &str) -> impl Iterator<Item = Vec<&str>> {
    let is_separator = |c: char| matches!(c, '\n' | ';' | '|' | '&' | '(' | ')' | '{' | '}' | '`');
    script.split(is_separator).map(|command| {
        let words = command
            .split_whitespace()
            .map(|word| word.trim_matches(['"', '\'']));
        let is_prefix = |word: &&str| {
            ["if", "then", "else", "do", "while", "until", "!"].contains(word) || word.contains('=')
        };
        words.skip_while(is_prefix).collect()
    })
}

/// Programs such as `sh` and `gosu` that run another program named in their arguments.
const WRAPPER_PROGRAMS: &str = "sh bash ash dash exec nohup env nice ionice timeout time command gosu su-exec su sudo setpriv runuser tini dumb-init";

fn classify_command(words: &[&str]) -> ContainerProgram {
    let Some(first) = words.first() else {
        return ContainerProgram::NonServerCommand;
    };
    if is_server_program(first) {
        return ContainerProgram::MariaDbServer;
    }

    let is_launcher = WRAPPER_PROGRAMS
        .split(' ')
        .any(|launcher| launcher == basename(first))
        || first.ends_with("entrypoint.sh");
    if is_launcher && words[1..].iter().any(|word| is_server_program(word)) {
        return ContainerProgram::MariaDbServer;
    }

    let is_script =
        |word: &&str| word.ends_with(".sh") || (word.contains('/') && !is_in_bin_directory(word));
    let is_opaque = is_script(first)
        || ["source", "."].contains(first)
        || (is_launcher && words[1..].iter().any(is_script));
    if is_opaque {
        ContainerProgram::UnknownProgram
    } else {
        ContainerProgram::NonServerCommand
    }
}

/// Whether a word of a shell command names the MariaDB server program. A path must lead into a
/// `bin` directory, because the directory for sockets and logs is called `mysqld`, too.
fn is_server_program(word: &str) -> bool {
    let mut scripts = PROFILES.iter().flat_map(|profile| profile.start_scripts);
    let is_named = ["mariadbd", "mysqld", "mariadbd-safe", "mysqld_safe"].contains(&basename(word));
    scripts.any(|script| word.ends_with(script))
        || (is_named && (!word.contains('/') || is_in_bin_directory(word)))
}

fn is_in_bin_directory(path: &str) -> bool {
    path.rsplit('/')
        .nth(1)
        .is_some_and(|folder| ["bin", "sbin", "libexec"].contains(&folder))
}

fn basename(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

#[cfg(test)]
mod tests;

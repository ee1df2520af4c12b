//! Which container of a pod runs the server: its program decides, then other signs.
//!
//! Containers with the tools of MariaDB share image, variables, socket and volumes with the server.

use super::{LayoutContainer, is_datadir};

/// A container is a server if its program or image is one, or if it has the usual port and a data directory.
const ENOUGH: u32 = 3;

/// The container of a template that runs the server. `None`: there is none.
pub(super) fn server(containers: &[LayoutContainer]) -> Option<&LayoutContainer> {
    let scored = containers
        .iter()
        .map(|container| (score(container), container))
        .filter(|(score, _)| *score >= ENOUGH);
    // `min_by_key` keeps the first of equals.
    scored
        .min_by_key(|(score, _)| std::cmp::Reverse(*score))
        .map(|(_, container)| container)
}

/// Whether a container forwards SQL clients to the server in the same pod.
pub(super) fn has_proxy(containers: &[LayoutContainer]) -> bool {
    let proxies = ["maxscale", "proxysql", "haproxy", "envoy"];
    containers.iter().any(|container| {
        proxies
            .iter()
            .any(|proxy| image_name(&container.image).contains(proxy))
    })
}

/// What a container runs, as far as its template shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Program {
    Server,
    /// The default program of the image.
    Default,
    /// A script or program whose content is not in the template.
    Hidden,
    /// The template contains all of it, and it starts no server.
    Other,
}

/// How likely it is that the container is the server.
fn score(container: &LayoutContainer) -> u32 {
    let image = image_name(&container.image);
    let is_beside = |name: &str| BESIDE.iter().any(|word| name.contains(word));
    if is_beside(image) {
        return 0;
    }
    let program = program(container);
    let has_variable = |prefix: &str| {
        container
            .env
            .iter()
            .any(|variable| variable.name.starts_with(prefix))
    };
    let words = || container.command.iter().chain(&container.args);
    let says_mariadb = image.contains("mariadb")
        || has_variable("MARIADB_")
        || words().any(|word| word.contains("mariadb"));
    if !says_mariadb
        && ["mysql", "percona"]
            .iter()
            .any(|other| image.starts_with(other))
    {
        return 0;
    }
    let is_named_otherwise =
        is_beside(&container.name) || words().any(|word| word.ends_with(".sh") && is_beside(word));
    let by_program = match program {
        Program::Server => 8,
        Program::Default if image.contains("mariadb") => 8,
        Program::Hidden if image.contains("mariadb") && !is_named_otherwise => 3,
        Program::Default | Program::Hidden | Program::Other => 0,
    };
    let writes_data =
        |mount: &super::VolumeMount| is_datadir(&mount.mount_path) && !mount.read_only;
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
    let usual: u32 = evidence
        .into_iter()
        .filter(|(holds, _)| *holds)
        .map(|(_, weight)| weight)
        .sum();
    by_program + if is_named_otherwise { usual / 2 } else { usual }
}

/// Images, containers and scripts beside a MariaDB server that may have its name.
const BESIDE: [&str; 11] = [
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

/// `bed.local:5000/team/mariadb:10.11@sha256:…` → `mariadb`
fn image_name(image: &str) -> &str {
    let path = image.split('@').next().unwrap_or(image);
    base(path).split(':').next().unwrap_or(path)
}

fn program(container: &LayoutContainer) -> Program {
    let (command, args) = (&container.command, &container.args);
    if command.is_empty() && args.first().is_none_or(|first| first.starts_with('-')) {
        return Program::Default;
    }
    // A word with blanks is a shell script; the others are one command.
    let (scripts, words): (Vec<&String>, Vec<&String>) = command
        .iter()
        .chain(args)
        .partition(|word| word.contains(char::is_whitespace));
    let line = words.iter().map(|word| word.as_str()).collect::<Vec<_>>();
    let lines = scripts
        .iter()
        .flat_map(|script| simple_commands(script))
        .chain([line]);
    let mut program = Program::Other;
    for line in lines {
        match program_of(&line) {
            Program::Server => return Program::Server,
            Program::Hidden => program = Program::Hidden,
            Program::Default | Program::Other => {}
        }
    }
    program
}

/// The words of each command of a shell script, without quotes and assignments before it.
fn simple_commands(script: &str) -> impl Iterator<Item = Vec<&str>> {
    let is_end = |c: char| matches!(c, '\n' | ';' | '|' | '&' | '(' | ')' | '{' | '}' | '`');
    script.split(is_end).map(|command| {
        let words = command
            .split_whitespace()
            .map(|word| word.trim_matches(['"', '\'']));
        let is_before = |word: &&str| {
            ["if", "then", "else", "do", "while", "until", "!"].contains(word) || word.contains('=')
        };
        words.skip_while(is_before).collect()
    })
}

/// Programs that run another one, which is in their arguments.
const LAUNCHERS: &str = "sh bash ash dash exec nohup env nice ionice timeout time command gosu su-exec su sudo setpriv runuser tini dumb-init";

fn program_of(words: &[&str]) -> Program {
    let Some(first) = words.first() else {
        return Program::Other;
    };
    if is_server(first) {
        return Program::Server;
    }
    let launches = LAUNCHERS.split(' ').any(|launcher| launcher == base(first))
        || first.ends_with("entrypoint.sh");
    if launches && words[1..].iter().any(|word| is_server(word)) {
        return Program::Server;
    }
    let is_script = |word: &&str| word.ends_with(".sh") || (word.contains('/') && !is_in_bin(word));
    let is_hidden = is_script(first)
        || ["source", "."].contains(first)
        || (launches && words[1..].iter().any(is_script));
    if is_hidden {
        Program::Hidden
    } else {
        Program::Other
    }
}

/// `mysqld` is also the name of a directory with sockets and logs.
fn is_server(word: &str) -> bool {
    let is_bitnami = word.contains("/bitnami/scripts/mariadb") && word.ends_with("/run.sh");
    let is_named = ["mariadbd", "mysqld", "mariadbd-safe", "mysqld_safe"].contains(&base(word));
    is_bitnami || (is_named && (!word.contains('/') || is_in_bin(word)))
}

fn is_in_bin(path: &str) -> bool {
    path.rsplit('/')
        .nth(1)
        .is_some_and(|folder| ["bin", "sbin", "libexec"].contains(&folder))
}

fn base(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// The name of the server's container.
    fn found(containers: Value) -> Option<String> {
        let containers: Vec<LayoutContainer> = serde_json::from_value(containers).unwrap();
        server(&containers).map(|container| container.name.clone())
    }

    #[test]
    fn the_server_is_found_by_its_program_wherever_it_stands() {
        let data = json!([{"name": "data", "mountPath": "/var/lib/mysql"}]);
        let port = json!([{"containerPort": 3306}]);
        let password = json!([{"name": "MARIADB_ROOT_PASSWORD"}]);
        let plain = json!({"name": "server", "image": "mariadb:11.8", "volumeMounts": data, "env": password});
        let unnamed = json!({"name": "server", "image": "registry/shop:7", "volumeMounts": data, "env": password});
        let scripted = json!({"name": "server", "image": "mariadb:11.8", "command": ["bash", "/cfg/start.sh"], "volumeMounts": data});
        let dump = "while sleep 3600; do mariadb-dump -S /run/mysqld/mysqld.sock -A >/backup/all.sql; done";
        let beside = [
            json!({"command": ["sh", "-c", dump]}),
            json!({"args": ["bash", "-c", "until pidof mariadbd; do sleep 1; done; cd /run/mysqld && tail -F slow.log"]}),
            json!({"command": ["sleep", "infinity"]}),
            json!({"command": ["bash", "/cfg/nightly-dump.sh"]}),
            json!({"command": ["mariadb-backup", "--backup", "--socket=/run/mysqld/mysqld.sock"]}),
        ];
        for server in [&plain, &unnamed, &scripted] {
            for tools in &beside {
                let mut tools = tools.clone();
                tools["name"] = json!("mariadb");
                tools["image"] = json!("mariadb:11.8");
                tools["env"] = password.clone();
                tools["volumeMounts"] =
                    json!([{"name": "data", "mountPath": "/var/lib/mysql", "readOnly": true}]);
                for containers in [json!([tools, server]), json!([server, tools])] {
                    assert_eq!(
                        found(containers).as_deref(),
                        Some("server"),
                        "{tools} beside {server}"
                    );
                }
                assert_eq!(found(json!([tools])), None, "{tools}");
            }
        }
        assert_eq!(
            found(json!([{"name": "x", "image": "own:1", "ports": port, "volumeMounts": data}]))
                .as_deref(),
            Some("x")
        );
    }

    #[test]
    fn a_server_is_recognized_by_the_program_that_a_command_starts() {
        for (words, program) in [
            (&["mariadbd", "--user=mysql"][..], Program::Server),
            (&["/usr/sbin/mysqld"], Program::Server),
            (&["docker-entrypoint.sh", "mariadbd"], Program::Server),
            (
                &[
                    "tini",
                    "--",
                    "bash",
                    "-c",
                    "x=1\nif [ -e /a ]; then exec gosu mysql mariadbd $x; fi",
                ],
                Program::Server,
            ),
            (
                &[
                    "bash",
                    "-ec",
                    "exec /opt/bitnami/scripts/mariadb/entrypoint.sh /opt/bitnami/scripts/mariadb/run.sh",
                ],
                Program::Server,
            ),
            (
                &[
                    "sh",
                    "-c",
                    "touch /tmp/log; docker-entrypoint.sh mariadbd >>/tmp/log & tail -f /tmp/log",
                ],
                Program::Server,
            ),
            (&["bash", "/etc/mysql/conf.d/start.sh"], Program::Hidden),
            (&["sh", "-c", ". /cfg/start"], Program::Hidden),
            (
                &["sh", "-c", "ps | grep mysqld; ls /run/mysqld"],
                Program::Other,
            ),
            (&["tail", "-f", "/var/log/mysqld"], Program::Other),
        ] {
            let container = LayoutContainer {
                command: words.iter().map(|word| (*word).to_owned()).collect(),
                ..LayoutContainer::default()
            };
            assert_eq!(super::program(&container), program, "{words:?}");
        }
    }
}

use serde_json::{Value, json};

use super::*;

/// The name of the server's container.
fn server_container_name(containers: Value) -> Option<String> {
    let containers: Vec<TemplateContainer> = serde_json::from_value(containers).unwrap();
    find_server_container(&containers).map(|container| container.name.clone())
}

#[test]
fn the_server_is_found_by_its_program_wherever_it_stands() {
    let data = json!([{"name": "data", "mountPath": "/var/lib/mysql"}]);
    let port = json!([{"containerPort": 3306}]);
    let password = json!([{"name": "MARIADB_ROOT_PASSWORD"}]);
    let plain =
        json!({"name": "server", "image": "mariadb:11.8", "volumeMounts": data, "env": password});
    let unnamed = json!({"name": "server", "image": "registry/shop:7", "volumeMounts": data, "env": password});
    let scripted = json!({"name": "server", "image": "mariadb:11.8", "command": ["bash", "/cfg/start.sh"], "volumeMounts": data});
    let dump =
        "while sleep 3600; do mariadb-dump -S /run/mysqld/mysqld.sock -A >/backup/all.sql; done";
    let sidecars = [
        json!({"command": ["sh", "-c", dump]}),
        json!({"args": ["bash", "-c", "until pidof mariadbd; do sleep 1; done; cd /run/mysqld && tail -F slow.log"]}),
        json!({"command": ["sleep", "infinity"]}),
        json!({"command": ["bash", "/cfg/nightly-dump.sh"]}),
        json!({"command": ["mariadb-backup", "--backup", "--socket=/run/mysqld/mysqld.sock"]}),
    ];
    for server in [&plain, &unnamed, &scripted] {
        for tools in &sidecars {
            let mut tools = tools.clone();
            tools["name"] = json!("mariadb");
            tools["image"] = json!("mariadb:11.8");
            tools["env"] = password.clone();
            tools["volumeMounts"] =
                json!([{"name": "data", "mountPath": "/var/lib/mysql", "readOnly": true}]);
            for containers in [json!([tools, server]), json!([server, tools])] {
                assert_eq!(
                    server_container_name(containers).as_deref(),
                    Some("server"),
                    "{tools} beside {server}"
                );
            }
            assert_eq!(server_container_name(json!([tools])), None, "{tools}");
        }
    }
    assert_eq!(
        server_container_name(
            json!([{"name": "x", "image": "own:1", "ports": port, "volumeMounts": data}])
        )
        .as_deref(),
        Some("x")
    );
}

#[test]
fn a_server_is_recognized_by_the_program_that_a_command_starts() {
    for (words, program) in [
        (
            &["mariadbd", "--user=mysql"][..],
            ContainerProgram::MariaDbServer,
        ),
        (&["/usr/sbin/mysqld"], ContainerProgram::MariaDbServer),
        (
            &["docker-entrypoint.sh", "mariadbd"],
            ContainerProgram::MariaDbServer,
        ),
        (
            &[
                "tini",
                "--",
                "bash",
                "-c",
                "x=1\nif [ -e /a ]; then exec gosu mysql mariadbd $x; fi",
            ],
            ContainerProgram::MariaDbServer,
        ),
        (
            &[
                "bash",
                "-ec",
                "exec /opt/bitnami/scripts/mariadb/entrypoint.sh /opt/bitnami/scripts/mariadb/run.sh",
            ],
            ContainerProgram::MariaDbServer,
        ),
        (
            &[
                "sh",
                "-c",
                "touch /tmp/log; docker-entrypoint.sh mariadbd >>/tmp/log & tail -f /tmp/log",
            ],
            ContainerProgram::MariaDbServer,
        ),
        (
            &["bash", "/etc/mysql/conf.d/start.sh"],
            ContainerProgram::UnknownProgram,
        ),
        (
            &["sh", "-c", ". /cfg/start"],
            ContainerProgram::UnknownProgram,
        ),
        (
            &["sh", "-c", "ps | grep mysqld; ls /run/mysqld"],
            ContainerProgram::NonServerCommand,
        ),
        (
            &["tail", "-f", "/var/log/mysqld"],
            ContainerProgram::NonServerCommand,
        ),
    ] {
        let container = TemplateContainer {
            command: words.iter().map(|word| (*word).to_owned()).collect(),
            ..TemplateContainer::default()
        };
        assert_eq!(super::classify_container(&container), program, "{words:?}");
    }
}

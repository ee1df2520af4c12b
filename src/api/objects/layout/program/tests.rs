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

#[test]
fn clients_are_not_servers_and_do_not_hide_one_beside_them() {
    let env = json!([{"name": "MARIADB_HOST"}, {"name": "MYSQL_ROOT_PASSWORD"}]);
    let port = json!([{"containerPort": 3306}]);
    let clients = [
        json!({"image": "wordpress:6", "env": env}),
        json!({"image": "phpmyadmin", "env": env}),
        json!({"image": "prom/mysqld-exporter", "env": env}),
        json!({"image": "team/flask-mariadb", "env": env}),
        json!({"image": "team/mariadb-demo", "ports": [{"containerPort": 8080}]}),
        json!({"image": "cloud-sql-proxy", "ports": port}),
        json!({"image": "mariadb", "command": ["sleep", "infinity"], "ports": port, "env": env}),
        json!({"image": "mariadb", "command": ["/jobs/migrate.sh"], "env": env}),
        json!({"image": "busybox", "args": ["sleep", "1d"], "volumeMounts": [{"name": "data", "mountPath": "/var/lib/mysql"}]}),
    ];
    let servers = [
        json!({"name": "s", "image": "mariadb", "env": env}),
        json!({"name": "s", "image": "yobasystems/alpine-mariadb"}),
        json!({"name": "s", "image": "quay.io/sclorg/mariadb-1011-c9s", "args": ["run-mysqld"]}),
        json!({"name": "s", "image": "linuxserver/mariadb", "command": ["/init"], "volumeMounts": [{"name": "data", "mountPath": "/config"}]}),
    ];
    for mut client in clients {
        client["name"] = json!("db");
        assert_eq!(server_container_name(json!([client])), None, "{client}");
        for server in &servers {
            let found = server_container_name(json!([client, server]));
            assert_eq!(found.as_deref(), Some("s"), "{client} beside {server}");
        }
    }
}

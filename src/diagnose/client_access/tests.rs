use serde_json::{Value, json};

use model::client_access::accounts::{AccessGrant, ClientAccount, GrantScope, ServerAccess};
use model::client_access::logged::LoggedRejection;
use model::client_access::settings::SettingField;
use model::client_access::settings::{RunningValues, find_connections};
use model::client_access::survey::{ClientSurvey, ConnectionError, SuspectClient, TroubleSigns};
use model::client_access::{ClientInstance, NamespaceObjects};
use model::cluster::applications::passwords::PasswordHolder;
use model::fact::Fact;
use model::passwords::SecretText;
use model::passwords::account::ServerAccount;
use model::passwords::denied_login::DeniedLogin;
use model::passwords::environment::{ContainerEnvironment, ReferencedData};
use model::testing::single_server_snapshot;

use super::set_password::{SetPasswordObstacle, plan_set_password};
use super::*;
use crate::verdict::{ClusterState, compute_verdict};

const PASSWORD: &str = "Green-Kettle";

/// A client at 10.1.2.3 that can connect.
struct ClientScene {
    variables: Value,
    running_password: &'static str,
    namespace: Option<&'static str>,
    service: Value,
    policies: Vec<Value>,
    access: ServerAccess,
}

fn account(user: &str, host: &str, password: &str) -> ClientAccount {
    let row = json!({"authentication_string": SecretText::new(password).native_hash().reveal()});
    ClientAccount::new(ServerAccount::parse(user, host, &row, 0, 0).unwrap(), &row)
}

fn grant(user: &str, host: &str, scope: GrantScope) -> AccessGrant {
    AccessGrant {
        user: user.to_owned(),
        host: host.to_owned(),
        scope,
    }
}

fn observe(change: impl Fn(&mut ClientScene)) -> (Snapshot, ClientFacts) {
    let mut scene = ClientScene {
        variables: json!({"DB_HOST": "db", "DB_USER": "app", "DB_PASSWORD": PASSWORD, "DB_NAME": "my_shop"}),
        running_password: PASSWORD,
        namespace: None,
        service: json!({"selector": {"app": "db"}, "ports": [{"port": 3306, "targetPort": 3306}]}),
        policies: Vec::new(),
        access: ServerAccess {
            accounts: vec![account("app", "%", PASSWORD)],
            grants: vec![grant(
                "app",
                "%",
                GrantScope::Databases(r"my\_%".to_owned()),
            )],
            database_privileges: Vec::new(),
            has_init_connect: false,
            databases: vec!["my_shop".to_owned()],
            connected_hosts: Vec::new(),
            resolves_names: true,
            max_user_connections: 0,
            user_connections: 2,
            is_used_by_replica: false,
            blocked_accounts: Fact::Known(Vec::new()),
            tried_login: Fact::Unknown(Why::NotRequested),
        },
    };
    change(&mut scene);

    let snapshot = single_server_snapshot();
    let variables = scene.variables.as_object().unwrap();
    let container = json!({"name": "web", "env": Vec::from_iter(variables.iter().map(|(name, value)| json!({"name": name, "value": value})))});
    let mut running: RunningValues = variables
        .iter()
        .map(|(name, value)| (name.clone(), SecretText::new(value.as_str().unwrap())))
        .collect();
    running.insert(
        "DB_PASSWORD".to_owned(),
        SecretText::new(scene.running_password),
    );
    let environment = ContainerEnvironment {
        pod_spec: &Value::Null,
        container: &container,
        data: &mut ReferencedData::default(),
        running: None,
    };
    let server_objects = NamespaceObjects {
        services: Fact::Known(vec![
            json!({"metadata": {"name": "db"}, "spec": scene.service}),
        ]),
        pods: Fact::Known(vec![
            json!({"metadata": {"name": "db-0", "labels": {"app": "db"}}}),
        ]),
        policies: Fact::Known(scene.policies),
        template_labels: Fact::Known(Vec::new()),
    };
    let facts = ClientFacts {
        name: "deploy/web".parse().unwrap(),
        namespace: scene
            .namespace
            .unwrap_or(&snapshot.target.namespace)
            .to_owned(),
        settings: Fact::Known(find_connections(environment, &running).remove(0)),
        template: json!({"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [container]}}),
        instances: Fact::Known(vec![ClientInstance {
            name: "web-1".to_owned(),
            address: Some("10.1.2.3".to_owned()),
            containers: [("web".to_owned(), Fact::Known(running))].into(),
        }]),
        client_objects: NamespaceObjects {
            services: Fact::Known(Vec::new()),
            ..server_objects.clone()
        }
        .into(),
        server_objects: server_objects.into(),
        servers: snapshot
            .members
            .keys()
            .map(|it| (*it, Fact::Known(scene.access.clone())))
            .collect(),
        cluster_credentials: Vec::new(),
        tried_password: None,
        users_of_password: Vec::new(),
        operator_users: Fact::Known(Vec::new()),
        crash: None,
    };
    (snapshot, facts)
}

/// Expects the first check that does not pass, with its first command, or with `?` if it is unknown.
#[track_caller]
fn expect(start: &str, change: impl Fn(&mut ClientScene)) {
    let (snapshot, facts) = observe(change);
    let checks = check_client(&snapshot, &facts);
    assert!(!format!("{checks:?}").contains(PASSWORD));
    let first = checks.iter().find_map(|check| match &check.result {
        Ok(CheckOutcome::Passed(_)) => None,
        Ok(CheckOutcome::Found(found)) => Some(format!(
            "{}: {}",
            check.name,
            found[0].finding.next_commands[0].words().join(" ")
        )),
        Err(why) => Some(format!("{}? {why}", check.name)),
    });
    let first = first.as_deref().unwrap_or("passed");
    assert!(first.starts_with(start), "{first}");
}

#[test]
fn a_broken_route_is_repaired_where_it_breaks() {
    const SET: &str = "service: set env deploy/web -c web DB_HOST=db";
    expect("passed", |_| {});
    for host in ["mysql", "localhost", "db-0", "db\n", "db:3307"] {
        expect(SET, |it| it.variables["DB_HOST"] = json!(host));
    }
    expect(&format!("{SET}."), |it| it.namespace = Some("other"));
    expect("service: patch service db", |it| {
        it.service["selector"]["app"] = json!("x");
    });
    expect("service: patch service db", |it| {
        it.service["ports"][0]["targetPort"] = json!("sql");
    });
    expect("service?", |it| {
        it.variables["DB_HOST"] = json!("db.example.org");
    });
}

#[test]
fn a_client_of_a_stopped_workload_is_sent_to_the_cluster() {
    let (snapshot, mut facts) = observe(|scene| scene.service["selector"]["app"] = json!("old"));
    let mut objects = NamespaceObjects::clone(&facts.server_objects);
    objects.template_labels = Fact::Known(vec![json!({"app": "old"})]);
    facts.server_objects = objects.into();
    let checks = super::check_named_client(&snapshot, &facts);
    let found = checks.iter().flat_map(Check::findings).next().unwrap();
    let last_command = found.finding.next_commands.last().unwrap().words();
    assert_eq!(
        last_command.join(" "),
        "set env deploy/web -c web DB_HOST=db-clients"
    );
}

#[test]
fn a_policy_passes_only_if_it_allows_the_client() {
    for (app, result) in [("web", "passed"), ("other", "policies?")] {
        let rule = json!({"from": [{"podSelector": {"matchLabels": {"app": app}}}]});
        expect(result, |it| {
            it.policies
                .push(json!({"spec": {"policyTypes": ["Ingress"], "ingress": [rule]}}));
        });
    }
}

#[test]
fn the_most_specific_host_decides() {
    for (host, result) in [
        ("10.1.%", "password: password set"),
        ("10.1.0.0/255.255.0.0", "password:"),
        ("10.1.2._", "password:"),
        ("10.2.%", "passed"),
        ("10.1.0.0/16", "passed"),
        ("localhost", "passed"),
        ("%.svc.cluster.local", "account?"),
    ] {
        expect(result, |it| {
            it.access.accounts.push(account("app", host, "other"));
        });
    }
    expect("account: sql db --write -e DROP USER ''@'10.%'", |it| {
        it.access.accounts.push(account("", "10.%", ""));
    });
    expect("account: password set", |it| {
        it.access.accounts = vec![account("app", "localhost", PASSWORD)];
    });
}

#[test]
fn an_account_with_the_right_password_can_be_unusable() {
    expect("limits: sql", |it| {
        it.access.accounts[0].login.is_locked = true;
    });
    expect("limits: password set", |it| {
        it.access.accounts[0].login.is_expired = true;
    });
    expect("limits: sql", |it| it.access.max_user_connections = 2);
    for (mode, result) in [
        ("false", "tls:"),
        ("preferred", "tls?"),
        ("verify-full", "passed"),
    ] {
        expect(result, |it| {
            it.access.accounts[0].requires_tls = true;
            it.variables["DB_SSL_MODE"] = json!(mode);
        });
    }
    expect("pods: rollout restart deploy/web", |it| {
        it.running_password = "old";
    });
}

#[test]
fn only_the_default_role_opens_a_database() {
    for (role, result) in [
        (Some("outer"), "passed"),
        (
            None,
            r"database: sql db --write -e GRANT ALL ON `my\_shop`.*",
        ),
    ] {
        expect(result, |it| {
            it.access.accounts[0].default_role = role.map(str::to_owned);
            it.access.grants = vec![
                grant("app", "%", GrantScope::Role("outer".to_owned())),
                grant("outer", "", GrantScope::Role("inner".to_owned())),
                grant("inner", "", GrantScope::ObjectsOf("my_shop".to_owned())),
            ];
        });
    }
    expect("database: sql db --write -e CREATE", |it| {
        it.access.databases.clear();
    });
}

#[test]
fn a_client_cannot_change_root_or_open_an_account() {
    let (snapshot, facts) = observe(|it| {
        it.variables["DB_USER"] = json!("root");
        it.access.accounts = vec![account("root", "%", "other")];
    });
    assert_eq!(
        plan_set_password(&snapshot, &facts, &[]),
        Err(SetPasswordObstacle::UsedByCluster)
    );

    let (snapshot, facts) = observe(|it| it.variables["DB_PASSWORD"] = json!(""));
    assert_eq!(
        plan_set_password(&snapshot, &facts, &[]),
        Err(SetPasswordObstacle::EmptyPassword)
    );
}

/// The next command of `status`, or `Healthy`.
fn status_of(mut snapshot: Snapshot, survey: ClientSurvey) -> String {
    snapshot.clients = survey.into();
    let verdict = compute_verdict(&snapshot);
    let Some(focus) = verdict.focus(None) else {
        return verdict.state.name().to_owned();
    };
    assert_eq!(verdict.state, ClusterState::Critical);
    focus.command_chain[0].words().join(" ")
}

#[track_caller]
fn expect_status(start: &str, signs: &TroubleSigns, change: impl Fn(&mut ClientScene)) {
    let (snapshot, facts) = observe(change);
    let suspects = vec![SuspectClient {
        facts,
        signs: signs.clone(),
    }];
    let status = status_of(
        snapshot,
        ClientSurvey {
            suspects,
            ..ClientSurvey::default()
        },
    );
    assert!(status.starts_with(start), "{status}");
}

#[test]
fn status_needs_both_a_fault_and_a_witness() {
    let quiet = TroubleSigns::default();
    let mut denied = TroubleSigns {
        is_turned_away: true,
        denial: DeniedLogin::parse("Access denied for user 'app'@'10.1.2.3' (using password: YES)"),
        ..quiet.clone()
    };
    let wrong_password = |it: &mut ClientScene| it.variables["DB_PASSWORD"] = json!("other");
    expect_status("password set", &denied, wrong_password);
    expect_status("Healthy", &quiet, wrong_password);
    expect_status("Healthy", &denied, |_| {});
    expect_status("Healthy", &quiet, |it| it.running_password = "old");
    expect_status("rollout restart", &denied, |it| it.running_password = "old");
    expect_status("Healthy", &denied, |it| {
        it.running_password = "old";
        it.access.connected_hosts.push("10.1.2.3".to_owned());
    });
    expect_status("Healthy", &denied, |it| {
        it.running_password = "old";
        let second = account("app", "%", "old").login.methods;
        it.access.accounts[0].login.methods.extend(second);
    });
    denied.is_still_denied = true;
    expect_status("logs deploy/web", &denied, |_| {});
}

#[test]
fn a_denial_is_not_always_a_wrong_password() {
    let expect_cause = |cause: &str,
                        (user, uses_password): (&str, &str),
                        accounts: &[ClientAccount]| {
        let (mut snapshot, mut facts) = observe(|_| {});
        let mut access = facts
            .servers
            .values()
            .next()
            .unwrap()
            .known()
            .unwrap()
            .clone();
        access.accounts = accounts.to_vec();
        if user == "app" {
            facts.settings = Fact::Unknown(Why::NotRequested);
        }
        let line =
            format!("Access denied for user '{user}'@'10.1.2.3' (using password: {uses_password})");
        let signs = TroubleSigns {
            is_turned_away: true,
            is_still_denied: true,
            denial: DeniedLogin::parse(&line),
            denied_access: Some(access),
            ..TroubleSigns::default()
        };
        snapshot.clients = ClientSurvey {
            suspects: vec![SuspectClient { facts, signs }],
            ..ClientSurvey::default()
        }
        .into();
        let headline = compute_verdict(&snapshot).headline;
        assert!(headline.contains(cause), "{headline}");
    };
    let usual = || account("app", "%", PASSWORD);
    let login = ("app", "YES");
    expect_cause("again and again", login, &[usual()]);
    expect_cause("sends no password", ("app", "NO"), &[usual()]);
    expect_cause("does not use DB_USER", ("example", "YES"), &[]);
    expect_cause(
        "only from localhost",
        login,
        &[account("app", "localhost", PASSWORD)],
    );
    expect_cause("anonymous", login, &[usual(), account("", "10.%", "")]);
    expect_cause("has none", login, &[account("app", "%", "")]);
    expect_cause(
        "requires TLS",
        login,
        &[ClientAccount {
            requires_tls: true,
            ..usual()
        }],
    );
}

#[test]
fn status_leaves_the_clients_of_other_servers_alone() {
    let lost = TroubleSigns {
        logged_error: Some(ConnectionError::UnknownHost),
        ..TroubleSigns::default()
    };
    expect_status("set env", &lost, |it| {
        it.variables["DB_HOST"] = json!("mysql");
    });
    expect_status("Healthy", &lost, |it| {
        it.variables["DB_HOST"] = json!("mysql");
        it.access.accounts.clear();
        it.access.databases.clear();
    });
    expect_status("Healthy", &TroubleSigns::default(), |it| {
        it.variables["DB_HOST"] = json!("mysql");
        it.access.connected_hosts.push("10.1.2.3".to_owned());
    });
}

#[test]
fn status_judges_a_service_without_knowing_a_client() {
    let status = |app: &str, change: fn(&mut NamespaceObjects)| {
        let (snapshot, facts) = observe(|it| it.service["selector"]["app"] = json!(app));
        let mut objects = NamespaceObjects::clone(&facts.server_objects);
        change(&mut objects);
        status_of(
            snapshot,
            ClientSurvey {
                objects: Some(objects.into()),
                ..ClientSurvey::default()
            },
        )
    };
    assert_eq!(status("db", |_| {}), "Healthy");
    assert!(status("typo", |_| {}).starts_with("patch service db"));
    assert_eq!(
        status("stopped", |it| it.template_labels =
            Fact::Known(vec![json!({"app": "stopped"})])),
        "Healthy"
    );
    assert_eq!(
        status("db", |it| it.services = Fact::Known(Vec::new())),
        "Healthy"
    );
    let with_stranger = status("db", |it| {
        let web = json!({
          "metadata": {"name": "web", "labels": {"app": "db"}},
          "status": {"conditions": [{"type": "Ready", "status": "True"}]},
        });
        it.pods = Fact::Known(it.pods.known_items().cloned().chain([web]).collect());
    });
    assert_eq!(with_stranger, "edit service db");
}

#[test]
fn password_set_keeps_the_password_of_another_client() {
    let (snapshot, facts) = observe(|it| it.variables["DB_PASSWORD"] = json!("other"));
    let other = PasswordHolder {
        client: Err("10.9.9.9".to_owned()),
        is_connected: true,
        keeps_own_copy: false,
        declared: Vec::new(),
        pods: Vec::new(),
    };
    let keeps_old = |holders: &[_]| {
        let changes = plan_set_password(&snapshot, &facts, holders).unwrap();
        changes[0]
            .statement
            .reveal()
            .contains(SecretText::new(PASSWORD).native_hash().reveal())
    };
    assert!(keeps_old(&[other]));
    assert!(!keeps_old(&[]));
}

#[test]
fn status_finds_a_client_with_two_faults_by_its_database() {
    let lost = TroubleSigns {
        logged_error: Some(ConnectionError::UnknownHost),
        ..TroubleSigns::default()
    };
    for host in ["localhost", "db.other.svc.cluster.local"] {
        expect_status("set env deploy/web -c web DB_HOST=db", &lost, |it| {
            it.variables["DB_HOST"] = json!(host);
            it.access.accounts.clear();
        });
    }
}

#[test]
fn a_host_that_only_the_log_names_gets_a_service() {
    let (snapshot, mut facts) = observe(|it| it.variables["DB_HOST"] = json!(""));
    let mut settings = facts.settings.known().unwrap().clone();
    settings.complete_from_log(&[(SettingField::Host, "mysql")].into());
    facts.settings = Fact::Known(settings);

    let checks = check_client(&snapshot, &facts);
    let fault = checks.iter().flat_map(Check::findings).next().unwrap();
    assert_eq!(
        fault.finding.next_commands[0].words().join(" "),
        "create service clusterip mysql --tcp=3306:3306"
    );
}

#[test]
fn status_overrides_the_port_that_a_service_injects() {
    let (snapshot, mut facts) = observe(|_| {});
    facts.client_objects = facts.server_objects.clone();
    let signs = TroubleSigns {
        is_failing: true,
        logged_error: ConnectionError::find("not a number: 'tcp://10.96.0.7:3306'"),
        ..TroubleSigns::default()
    };
    let survey = ClientSurvey {
        suspects: vec![SuspectClient { facts, signs }],
        ..ClientSurvey::default()
    };
    assert_eq!(
        status_of(snapshot, survey),
        "set env deploy/web -c web DB_PORT=3306"
    );
}

#[test]
fn status_reports_rejected_work_until_its_cause_is_gone() {
    let finding = |error: &str, change: fn(&mut ServerAccess)| {
        let (mut snapshot, facts) = observe(|it| change(&mut it.access));
        let signs = TroubleSigns {
            rejection: LoggedRejection::find(error, true),
            ..TroubleSigns::default()
        };
        snapshot.clients = ClientSurvey {
            suspects: vec![SuspectClient { facts, signs }],
            ..ClientSurvey::default()
        }
        .into();
        super::health::application_findings(&snapshot)
            .pop()
            .map(|it| it.next_commands[0].words().join(" "))
    };
    let limit = "User 'app' has exceeded the 'max_queries_per_hour' resource";
    assert_eq!(finding(limit, |_| {}), None);
    assert!(
        finding(limit, |it| it.accounts[0]
            .hourly_limits
            .push("max_queries_per_hour"))
        .unwrap()
        .ends_with("MAX_QUERIES_PER_HOUR 0")
    );

    let aborted = "Aborted connection 9 (init_connect command failed)";
    assert_eq!(finding(aborted, |_| {}), None);
    assert!(finding(aborted, |it| it.has_init_connect = true).is_some());

    let denied = "INSERT command denied to user 'app'@'10.1.2.3' for table `my_shop`.`t`";
    assert!(
        finding(denied, |it| it
            .database_privileges
            .push(["'app'@'%'", "my_shop", "SELECT"].map(str::to_owned)))
        .unwrap()
        .contains("GRANT INSERT ON `my_shop`.*")
    );
    assert_eq!(
        finding(denied, |it| it
            .database_privileges
            .push(["'app'@'%'", "my%", "INSERT"].map(str::to_owned))),
        None
    );
    assert_eq!(finding(&denied.replace("my_shop", "mysql"), |_| {}), None);
}

#[test]
fn errors_about_other_servers_raise_no_alarm() {
    let signs = TroubleSigns {
        logged_error: ConnectionError::find("RedisException: Connection refused"),
        ..TroubleSigns::default()
    };
    for host in ["db", "prod.rds.example.org"] {
        let (snapshot, mut facts) = observe(|it| it.variables["DB_HOST"] = json!(host));
        facts.client_objects = facts.server_objects.clone();
        let suspects = vec![SuspectClient {
            facts,
            signs: signs.clone(),
        }];
        assert_eq!(
            status_of(
                snapshot,
                ClientSurvey {
                    suspects,
                    ..ClientSurvey::default()
                }
            ),
            "Healthy"
        );
    }
}

#[test]
fn a_client_of_a_second_server_with_the_same_login_raises_no_alarm() {
    let (snapshot, mut facts) = observe(|it| it.variables["DB_HOST"] = json!("other"));
    let objects = std::sync::Arc::make_mut(&mut facts.server_objects);
    objects.services = Fact::Known(vec![
        json!({"metadata": {"name": "other"}, "spec": {"selector": {"app": "other"}}}),
    ]);
    objects.pods = Fact::Known(
        objects
            .pods
            .known_items()
            .cloned()
            .chain([json!({"metadata": {"name": "other-0", "labels": {"app": "other"}}})])
            .collect(),
    );
    let signs = TroubleSigns {
        is_failing: true,
        logged_error: Some(ConnectionError::Unreachable),
        ..TroubleSigns::default()
    };
    assert_eq!(
        status_of(
            snapshot,
            ClientSurvey {
                suspects: vec![SuspectClient { facts, signs }],
                ..ClientSurvey::default()
            }
        ),
        "Healthy"
    );
}

#[test]
fn unreadable_user_objects_are_not_taken_for_none() {
    let (mut snapshot, mut facts) = observe(|it| it.access.max_user_connections = 2);
    snapshot.objects.manager = model::testing::operator_managed_replication()
        .objects
        .manager;
    let user = json!({"metadata": {"name": "app"}, "spec": {}});
    for (users, printed) in [
        (Fact::Known(Vec::new()), [true, false]),
        (Fact::Known(vec![user]), [false, true]),
        (Fact::Unknown(Why::NotRequested), [true, true]),
    ] {
        facts.operator_users = users;
        let checks = format!("{:?}", check_client(&snapshot, &facts));
        assert_eq!(
            ["WITH MAX_USER_CONNECTIONS", "maxUserConnections"].map(|it| checks.contains(it)),
            printed
        );
    }
}

use std::collections::BTreeMap;

use proptest::prelude::*;
use proptest::sample::select;
use serde_json::{Value, json};

use model::cluster::settings::{ConfigSources, ServerSettings, Variable};
use model::cluster::snapshot::Snapshot;
use model::fact::Fact;
use model::failure::{Failure, FailureKind};
use model::kubernetes::ServerArguments;
use model::kubernetes::object_edit::{EditedObject, ObjectEdit};
use model::names::Ordinal;
use model::option_file::{Entry, OptionFile, parse_lines};
use model::testing::single_server_snapshot;

use super::ClusterConfig;
use super::change::ConfigChange;
use super::donors::replace_donor_blocks;
use super::report::Gap;
use super::values::Assignment;

const READ: &str = "/etc/mysql/conf.d/my.cnf";
const OPTIONS: &str = "[mysqld]\n  max-connections = 100 # ours\n\n[client]\nport=3306";

struct Server {
    snapshot: Snapshot,
    settings: BTreeMap<Ordinal, Fact<ServerSettings>>,
    sources: BTreeMap<String, ConfigSources>,
}

/// A server that has started with `text` mounted at `path`, and runs with 100 connections.
fn server(path: &str, text: &str, arguments: &[&str]) -> Server {
    let mut snapshot = single_server_snapshot();
    let layout = &mut snapshot.target_workload_mut().pod_layout;
    layout.server_arguments = Some(ServerArguments {
        container_index: 0,
        is_empty: arguments.is_empty(),
    });
    let mount = json!({"name": "config", "mountPath": path, "subPath": "my.cnf"});
    let mut container = json!({"name": layout.server_container, "volumeMounts": [mount]});
    if !arguments.is_empty() {
        container["args"] = json!(arguments);
    }
    let volume = json!({"name": "config", "configMap": {"name": "options"}});
    let sources = ConfigSources {
        workload: json!({"spec": {"template": {"spec": {"containers": [container], "volumes": [volume]}}}}),
        mariadb: None,
        config_maps: [("options".to_owned(), json!({"data": {"my.cnf": text}}))].into(),
    };

    let variable = |(name, data_type, value, block_size): (&str, &str, &str, u32)| {
        let variable = Variable {
            value: value.to_owned(),
            data_type: data_type.to_owned(),
            block_size,
            minimum: "10".to_owned(),
            is_read_only: name == "performance_schema",
            is_option: true,
            ..Variable::default()
        };
        (name.to_owned(), variable)
    };
    let variables = [
        ("max_connections", "BIGINT UNSIGNED", "100", 1),
        ("max_allowed_packet", "BIGINT UNSIGNED", "16777216", 1024),
        ("performance_schema", "BOOLEAN", "OFF", 0),
        ("init_connect", "VARCHAR", "", 0),
        ("binlog_expire_logs_seconds", "BIGINT UNSIGNED", "604800", 1),
        ("optimizer_switch", "FLAGSET", "index_merge=on,mrr=off", 0),
    ];
    let file = |text: &str| OptionFile {
        text: text.to_owned(),
        ..OptionFile::default()
    };
    let mut files = BTreeMap::from([(
        "/etc/mysql/my.cnf".to_owned(),
        file("!includedir /etc/mysql/conf.d/\n"),
    )]);
    if path.starts_with("/etc/mysql/conf.d") && path.ends_with(".cnf") {
        files.insert(path.to_owned(), file(text));
    }
    let settings = ServerSettings {
        variables: variables.map(variable).into(),
        root_files: vec!["/etc/mysql/my.cnf".to_owned()],
        files,
        arguments: arguments.iter().map(ToString::to_string).collect(),
        ..ServerSettings::default()
    };
    Server {
        settings: [(Ordinal::new(0), Fact::Known(settings))].into(),
        sources: [(snapshot.target.name.clone(), sources)].into(),
        snapshot,
    }
}

impl Server {
    fn config(&self) -> ClusterConfig<'_> {
        ClusterConfig::new(&self.snapshot, &self.settings, Some(&self.sources))
    }

    fn plan(&self, wishes: &[&str]) -> Result<ConfigChange, Failure> {
        self.plan_for(wishes, false)
    }

    fn plan_for(&self, wishes: &[&str], is_temporary: bool) -> Result<ConfigChange, Failure> {
        let parse = |wish: &&str| {
            let (name, value) = wish.split_once('=').map_or((*wish, None), |(name, value)| {
                (name, Some(value.to_owned()))
            });
            Assignment::new(name, value)
        };
        let (wishes, config) = (Vec::from_iter(wishes.iter().map(parse)), self.config());
        // This server's program knows no option but its variables.
        let tried = config.options_to_try(&wishes);
        let reject =
            |option: &String| format!("[ERROR] mariadbd: unknown variable '{}'\n", &option[2..]);
        let log = String::from_iter(tried.iter().map(reject));
        config.plan_change(
            &wishes,
            &super::wishes::OptionsAnswer::from_log(u8::from(!log.is_empty()), &log, &tried),
            is_temporary,
        )
    }

    /// The option file and the arguments after the change, which must be repeatable and reversible.
    fn after(&self, wishes: &[&str]) -> (Value, Value) {
        let sources = self.sources.values().next().unwrap();
        let (mut map, mut workload) = (
            sources.config_maps["options"].clone(),
            sources.workload.clone(),
        );
        for change in self.plan(wishes).unwrap().edits {
            let object = if change.edit.object == EditedObject::Workload {
                &mut workload
            } else {
                &mut map
            };
            let edited = change.edit.applied_to(object).unwrap();
            assert_eq!(change.edit.applied_to(&edited).as_ref(), Some(&edited));
            assert_eq!(
                change.edit.reversed().applied_to(&edited).as_ref(),
                Some(&*object)
            );
            assert_eq!(
                change.edit.reversed().applied_to(object).as_ref(),
                Some(&*object)
            );
            *object = edited;
        }
        (
            map["data"]["my.cnf"].take(),
            workload["spec"]["template"]["spec"]["containers"][0]["args"].clone(),
        )
    }

    fn gap(&self) -> Option<Gap> {
        let mut settings = self.config().settings(|_| false).into_keys();
        settings
            .find(|setting| setting.name == "max_connections")?
            .gap
    }
}

#[test]
fn a_setting_is_changed_where_it_is_declared_and_added_to_the_group_of_the_server() {
    let server = server("/etc/mysql/conf.d/my.cnf", OPTIONS, &[]);
    let (text, arguments) = server.after(&["max-connections=1000", "max_allowed_packet=64Mi"]);
    assert_eq!(
        text,
        "[mysqld]\n  max_connections=1000 # ours\nmax_allowed_packet=64M\n\n[client]\nport=3306"
    );
    assert!(arguments.is_null());
    assert_eq!(
        server.after(&["max_connections"]).0,
        "[mysqld]\n\n[client]\nport=3306"
    );
    let unchanged = server.plan(&["max_connections=100"]).unwrap();
    assert!(unchanged.edits.is_empty() && unchanged.live.is_empty());
}

#[test]
fn without_a_file_that_is_read_the_arguments_change_and_stay_text() {
    let server = server("/config/my.cnf", OPTIONS, &["--max-connections=100"]);
    let (text, arguments) = server.after(&["max_connections=200", "init_connect=SET @a='$(HOME)'"]);
    assert_eq!(text, OPTIONS);
    assert_eq!(
        arguments,
        json!(["--max_connections=200", "--init_connect=SET @a='$$(HOME)'"])
    );
}

#[test]
fn a_start_script_gets_the_argument_where_it_has_its_own() {
    let script = "# --port=3306\nexec mariadbd --port=3306 \"--user=mysql\" $FIRST\nFIRST='-v --wsrep-new-cluster'";
    let mut server = server("/start.sh", script, &[]);
    let layout = &mut server.snapshot.target_workload_mut().pod_layout;
    layout.server_arguments = None;
    layout.start_scripts.paths.insert("/start.sh".to_owned());
    if let Some(Fact::Known(settings)) = server.settings.values_mut().next() {
        settings.arguments = ["--port=3306", "--user=mysql", "--wsrep-new-cluster"]
            .map(str::to_owned)
            .into();
    }
    let wish = ["max_connections=200"];
    assert_eq!(
        server.after(&wish).0,
        script.replace("3306 ", "3306 --max_connections=200 ")
    );
    assert!(server.plan(&wish).unwrap().needs_start());
    assert!(server.plan(&["init_connect=$(id)"]).is_err());
}

#[test]
fn a_file_that_the_server_may_not_read_is_not_edited() {
    let path = "/etc/mysql/conf.d/my.cnf";
    let mut server = server(path, OPTIONS, &[]);
    if let Some(Fact::Known(settings)) = server.settings.values_mut().next() {
        settings.files.get_mut(path).unwrap().is_unreadable = true;
    }
    let (file, arguments) = server.after(&["max_connections=200"]);
    assert_eq!(file, OPTIONS);
    assert!(arguments.to_string().contains("--max_connections=200"));
}

#[test]
fn without_an_administrator_a_dynamic_setting_needs_a_restart() {
    let mut server = server("/etc/mysql/conf.d/my.cnf", OPTIONS, &[]);
    for member in server.snapshot.members.values_mut() {
        if let Fact::Known(server) = &mut member.server {
            server.limited_account = Some("shop".to_owned());
        }
    }
    let change = server.plan(&["max_connections=200"]).unwrap();
    assert!(change.live.is_empty() && change.needs_start());
}

#[test]
fn the_undo_of_an_expiry_in_seconds_does_not_take_its_days_for_seconds() {
    let server = server(READ, "[mysqld]\nexpire_logs_days=7\n", &[]);
    let undo = server
        .plan(&["binlog_expire_logs_seconds=3600"])
        .unwrap()
        .undo;
    let expected = Assignment::new("binlog_expire_logs_seconds", Some("604800".to_owned()));
    assert_eq!(Vec::from_iter(undo), [expected]);
}

#[test]
fn only_a_static_setting_needs_a_restart() {
    let server = server("/etc/mysql/conf.d/my.cnf", OPTIONS, &[]);
    let change = server
        .plan(&["performance_schema=1", "max_allowed_packet=1G"])
        .unwrap();
    assert_eq!(Vec::from_iter(change.static_names), ["performance_schema"]);
    assert_eq!(
        change.live[&Ordinal::new(0)].0[0].value.as_deref(),
        Some("1073741824")
    );
}

#[test]
fn a_temporary_change_sets_only_what_it_names() {
    let options = "[mariadb]\noptimizer_switch=mrr=on\n";
    let server = server("/etc/mysql/conf.d/my.cnf", options, &[]);
    let change = server.plan_for(&["optimizer_switch=index_merge=off"], true);
    assert_eq!(
        change.unwrap().assignments[0].value.as_deref(),
        Some("index_merge=off")
    );
    assert!(server.plan_for(&["loose_nothing=1"], true).is_err());
}

#[test]
fn a_wrong_wish_is_named_before_anything_changes() {
    let server = server("/etc/mysql/conf.d/my.cnf", OPTIONS, &[]);
    for (wish, kind, expected) in [
        (
            "max_conections=5",
            FailureKind::Usage,
            "did you mean max_connections?",
        ),
        ("max_connections=5", FailureKind::Usage, "at least 10"),
        (
            "max_connections=1; DROP",
            FailureKind::Usage,
            "a whole number",
        ),
        (
            "max_allowed_packet=1000000",
            FailureKind::Usage,
            "such as 977K",
        ),
        ("performance_schema=maybe", FailureKind::Usage, "ON or OFF"),
        ("init_connect=a\n[client]", FailureKind::Usage, "one line"),
        ("server-id=7", FailureKind::Refused, "defines the cluster"),
        (
            "wsrep_sst_auth=a:b",
            FailureKind::Refused,
            "may hold a secret",
        ),
    ] {
        let failure = server.plan(&[wish]).unwrap_err();
        assert_eq!(failure.kind, kind, "{wish}");
        assert!(format!("{failure:?}").contains(expected), "{failure:?}");
    }
}

#[test]
fn a_setting_without_effect_has_a_reason() {
    const MORE: &str = "[mysqld]\nmax_connections=500\n";
    assert_eq!(server(READ, OPTIONS, &[]).gap(), None);
    for (path, text, arguments, reason) in [
        (
            "/config/my.cnf",
            MORE,
            &[][..],
            "where the server does not look",
        ),
        ("/etc/mysql/conf.d/my.conf", MORE, &[], "end in .cnf"),
        (
            READ,
            "[mysql]\nmax_connections=500\n",
            &[],
            "the group [mysql]",
        ),
        (
            READ,
            MORE,
            &["--max-connections=100"],
            "500 in configmap/options (my.cnf) is overridden",
        ),
        (READ, MORE, &[], "uses another value"),
    ] {
        let gap = server(path, text, arguments).gap().unwrap().to_string();
        assert!(gap.contains(reason), "{gap}");
    }
    let mut edited = server(READ, OPTIONS, &[]);
    let sources = edited.sources.values_mut().next().unwrap();
    sources
        .config_maps
        .insert("options".to_owned(), json!({"data": {"my.cnf": MORE}}));
    assert_eq!(edited.gap(), Some(Gap::AwaitsRestart));
}

/// The option file after the edits, which must be repeatable.
fn apply_to_options(server: &mut Server, edits: &[ObjectEdit]) -> String {
    let sources = server.sources.values_mut().next().unwrap();
    let map = sources.config_maps.get_mut("options").unwrap();
    for edit in edits {
        *map = edit.applied_to(map).unwrap();
        assert_eq!(edit.applied_to(map).as_ref(), Some(&*map));
    }
    map["data"]["my.cnf"].as_str().unwrap().to_owned()
}

fn prefer_donor(server: &mut Server, node_name: &str) -> Result<String, String> {
    let Some(Fact::Known(settings)) = server.settings.values_mut().next() else {
        unreachable!()
    };
    let name = settings.variables.entry("wsrep_node_name".to_owned());
    node_name.clone_into(&mut name.or_default().value);
    let edits = server.config().prefer_members_as_donors()?;
    Ok(apply_to_options(server, &edits))
}

#[test]
fn preferred_donors_are_added_changed_and_removed_without_a_trace() {
    for text in [OPTIONS, "[galera]\r\nwsrep_on=ON\r\n"] {
        let mut server = server(READ, text, &[]);
        for name in ["db-0", "other"] {
            let after = prefer_donor(&mut server, name).unwrap();
            let added = after.strip_prefix(text).unwrap();
            assert!(added.ends_with(&format!("\n[mysqld]\nwsrep_sst_donor={name},\n")));
            assert_eq!(added.lines().count(), 4, "{added}");
        }
        let sources = server.sources.values().next().unwrap();
        let edits = replace_donor_blocks(&sources.config_maps, "");
        assert_eq!(apply_to_options(&mut server, &edits), text);
    }
}

/// Each option of a file, with its group.
fn options_by_group(text: &str) -> Vec<(String, String)> {
    let mut group = "";
    let options = parse_lines(text).filter_map(|line| {
        match line.entry {
            Entry::Group(name) => group = name,
            Entry::Option { name, .. } => return Some((group.to_owned(), name.to_owned())),
            _ => {}
        }
        None
    });
    options.collect()
}

proptest! {
    #[test]
    fn no_mix_of_edits_moves_a_line_to_another_group(
        first in select(&[OPTIONS, "", "[galera]\r\nwsrep_on=ON\r\n[client]\r\nport=1\r\n", "[client]\nport=1"][..]),
        events in prop::collection::vec(0..6, 1..10),
    ) {
        const OURS: [&str; 3] = ["max_allowed_packet", "init_connect", "wsrep_sst_donor"];
        let mut server = server(READ, first, &[]);
        let mut wanted = BTreeMap::new();
        for event in events {
            let (name, is_set) = (OURS[event as usize / 2], event % 2 == 0);
            let text = match (name, is_set) {
                ("wsrep_sst_donor", true) => prefer_donor(&mut server, "db-0").unwrap(),
                ("wsrep_sst_donor", false) => {
                    let edits = replace_donor_blocks(&server.sources.values().next().unwrap().config_maps, "");
                    apply_to_options(&mut server, &edits)
                }
                _ => {
                    let wish = if is_set { format!("{name}=32M") } else { name.to_owned() };
                    let edits = server.plan(&[&wish]).unwrap().edits.into_iter();
                    apply_to_options(&mut server, &Vec::from_iter(edits.map(|it| it.edit)))
                }
            };
            wanted.insert(name, is_set);

            let (ours, owners): (Vec<_>, Vec<_>) = options_by_group(&text).into_iter().partition(|(_, name)| OURS.contains(&&**name));
            prop_assert_eq!(owners, options_by_group(first), "{}", text);
            prop_assert!(ours.iter().all(|(group, name)| group == "mysqld" && wanted[&**name]), "{}", text);
            prop_assert_eq!(ours.len(), wanted.values().filter(|is_set| **is_set).count(), "{}", text);
        }
    }
}

#[test]
fn the_donors_that_release_cc3a7e89_has_set_are_removed() {
    let stored = include_str!("../../../../tests/fixtures/journals/cc3a7e89/canary.config.json");
    let stored: serde_json::Value = serde_json::from_str(stored).unwrap();
    let text = stored["data"]["galera.cnf"].as_str().unwrap();
    let mut server = server(READ, text, &[]);
    let sources = server.sources.values().next().unwrap();
    let edits = replace_donor_blocks(&sources.config_maps, "");
    let (original, _) = text.split_once("\n# Until").unwrap();
    assert_eq!(apply_to_options(&mut server, &edits), original);
}

#[test]
fn donors_of_the_owner_are_kept_and_a_file_that_is_not_read_gets_none() {
    let mut own = server(READ, "[galera]\nwsrep_sst_donor=db-2\n", &[]);
    let why = prefer_donor(&mut own, "db-0").unwrap_err();
    assert_eq!(why, "wsrep_sst_donor is set in configmap/options (my.cnf)");
    let mut unread = server("/config/my.cnf", OPTIONS, &[]);
    let why = prefer_donor(&mut unread, "db-0").unwrap_err();
    assert!(why.starts_with("no option file"), "{why}");
}

#[test]
fn a_file_of_the_image_is_no_copy_of_a_mounted_one_with_its_name() {
    let mut server = server(
        "/bitnami/conf/my.cnf",
        "[mysqld]\nmax_connections=500\n",
        &[],
    );
    server.snapshot.target_workload_mut().pod_layout.profile =
        &model::containers::image_profile::BITNAMI;
    let gap = server.gap().unwrap().to_string();
    assert!(gap.contains("where the server does not look"), "{gap}");
}

use serde_json::Value;

use diagnose::report::check::Snippet;
use model::cluster::settings::ConfigSources;
use model::declared::{LAST_APPLIED_ANNOTATION, StoredRelease};

use super::*;

fn object(kind: &str, field: &str, content: &Value) -> Value {
    json!({"kind": kind, "metadata": {"name": "db"}, field: content})
}

fn with_server(mut container: Value) -> Value {
    container["name"] = json!("mariadb");
    json!({"template": {"spec": {"containers": [container]}}})
}

impl Cluster {
    fn set_sources(&mut self, workload: Value, config_map: Option<Value>) {
        let sources = ConfigSources {
            workload,
            mariadb: None,
            config_maps: config_map
                .map(|it| ("db".to_owned(), it))
                .into_iter()
                .collect(),
        };
        self.facts.config_sources = Fact::Known([("db".to_owned(), sources)].into());
    }

    /// Each argument is a spec of the StatefulSet.
    pub(super) fn apply_and_edit(&mut self, applied: &Value, present: &Value) {
        let mut live = object("StatefulSet", "spec", present);
        let manifest = object("StatefulSet", "spec", applied).to_string();
        live["metadata"]["annotations"][LAST_APPLIED_ANNOTATION] = json!(manifest);
        self.set_sources(live, None);
    }

    fn install_and_edit_file(&mut self, released: &str, present: &str) {
        let in_release = |mut object: Value| {
            object["metadata"]["annotations"] = json!({"meta.helm.sh/release-name": "shop", "meta.helm.sh/release-namespace": "shop"});
            object
        };
        let file = |text: &str| object("ConfigMap", "data", &json!({"my.cnf": text}));
        let set = object("StatefulSet", "spec", &json!({}));
        self.facts.release = Fact::Known(StoredRelease {
            manifests: vec![set.clone(), file(released)],
            is_server_side: false,
        });
        self.set_sources(in_release(set), Some(in_release(file(present))));
    }
}

#[test]
fn what_kubernetes_rewrites_or_adds_is_no_drift() {
    let applied =
        json!({"image": "mariadb:11.8", "resources": {"limits": {"cpu": 0.5, "memory": "1024Mi"}}});
    let present = json!({
        "image": "mariadb:11.8@sha256:12",
        "args": ["--max-connections=5"],
        "resources": {"limits": {"cpu": "500m", "memory": "1Gi"}, "requests": {"cpu": "1"}},
    });
    let mut cluster = Cluster::galera();
    cluster.apply_and_edit(&with_server(applied), &with_server(present));
    assert!(matches!(
        cluster.result_of("drift"),
        Ok(CheckOutcome::Passed(_))
    ));
}

#[test]
fn the_fix_has_the_present_image() {
    let mut cluster = Cluster::galera();
    let present = with_server(json!({"image": "mariadb:11.8"}));
    cluster.apply_and_edit(&with_server(json!({"image": "mariadb:10.11"})), &present);
    let fix = cluster
        .find(&rules::DECLARATION_DIFFERS)
        .unwrap()
        .fix
        .unwrap();
    assert_eq!(fix.snippet, Some(Snippet::Yaml(json!({"spec": present}))));
}

#[test]
fn changed_options_are_listed_without_passwords() {
    let mut cluster = Cluster::galera();
    cluster.install_and_edit_file(
        "[mysqld]\nmax-connections = 100\nport=3306\nskip-name-resolve\nwsrep_sst_auth=a:old",
        "[mysqld]\nmax_connections=500\nport = 3306 # as ever\nwsrep_sst_auth=a:hunter2",
    );
    let found = cluster.find(&rules::DECLARATION_DIFFERS).unwrap();
    assert!(!format!("{found:?}").contains("hunter2"));
    let fix = found.fix.unwrap();
    assert!(
        fix.description.contains("remove skip_name_resolve"),
        "{}",
        fix.description
    );
    let lines = ["max_connections=500", "wsrep_sst_auth=…"].map(str::to_owned);
    assert_eq!(fix.snippet, Some(Snippet::Lines(lines.into())));
}

#[test]
fn a_release_that_may_not_be_read_skips_the_check() {
    let mut cluster = Cluster::galera();
    cluster.install_and_edit_file("", "");
    assert!(cluster.result_of("drift").is_ok());
    let why = Why::Forbidden("list secrets".to_owned());
    cluster.facts.release = Fact::Unknown(why.clone());
    assert_eq!(cluster.result_of("drift"), Err(why));
}

#[test]
fn a_release_that_is_applied_on_the_server_may_conflict() {
    for is_server_side in [false, true] {
        let mut cluster = Cluster::galera();
        cluster.install_and_edit_file(
            "[mariadb]\nmax_connections=1",
            "[mariadb]\nmax_connections=2",
        );
        if let Fact::Known(release) = &mut cluster.facts.release {
            release.is_server_side = is_server_side;
        }
        let found = format!("{:?}", cluster.result_of("drift"));
        assert!(found.contains("change max_connections"), "{found}");
        assert_eq!(
            found.contains("would fail with a conflict"),
            is_server_side,
            "{found}"
        );
    }
}

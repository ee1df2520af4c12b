use super::*;

#[test]
fn the_forms_kubectl_users_write_are_understood() {
    let any = |name: &str| Ok(TargetName::AnyKind(name.to_owned()));
    let set = || {
        Ok(TargetName::Workload(
            WorkloadKind::StatefulSet,
            "db".to_owned(),
        ))
    };
    assert_eq!("db".parse(), any("db"));
    assert_eq!("my-db.v1".parse(), any("my-db.v1"));
    for text in [
        "sts/db",
        "statefulset/db",
        "StatefulSet/db",
        "statefulsets/db",
        "statefulset.apps/db",
    ] {
        assert_eq!(text.parse(), set(), "{text}");
    }
    for text in ["mariadb/db", "mariadbs.k8s.mariadb.com/db"] {
        assert_eq!(
            text.parse(),
            Ok(TargetName::MariaDb("db".to_owned())),
            "{text}"
        );
    }
}

#[test]
fn other_forms_are_rejected() {
    let long = "a".repeat(254);
    for text in [
        "",
        "/",
        "sts/",
        "Db",
        "db_1",
        "-db",
        "db-",
        "db..x",
        "db/",
        "service/db",
        "sts/db/x",
        &long,
    ] {
        assert!(text.parse::<TargetName>().is_err(), "{text}");
    }
}

#[test]
fn what_is_printed_reads_back() {
    for text in ["db", "sts/db", "mariadb/db", "deployment/db", "pod/db-0"] {
        assert_eq!(text.parse::<TargetName>().unwrap().to_string(), text);
    }
}

use super::*;

#[test]
fn operators_of_one_version_give_the_version() {
    let version = |tags: &[&str]| {
        let deployment = |tag: &&str| OperatorDeployment {
            namespace: "ops".into(),
            name: "op".into(),
            image: format!("r.example:5000/op{tag}"),
        };
        match shared_operator_version(&Fact::Known(tags.iter().map(deployment).collect())) {
            Fact::Known(version) => version.to_string(),
            Fact::Unknown(why) => why.to_string(),
        }
    };
    assert_eq!(version(&[":v25.10.4"]), "25.10.4");
    assert_eq!(version(&[":25.10.4", ":v25.10.4@sha256:00ff"]), "25.10.4");
    assert_eq!(version(&[]), "no Deployment of mariadb-operator was found");
    assert!(version(&[":26.10.1", ":25.10.4"]).contains("the versions 25.10.4, 26.10.1 run here"));
    for tag in ["", ":latest", "@sha256:00ff"] {
        assert!(
            version(&[":25.10.4", tag])
                .ends_with(&format!("shows no version: r.example:5000/op{tag}")),
            "{tag}"
        );
    }
    assert_eq!(
        shared_operator_version(&Fact::Unknown(Why::NotRequested)),
        Fact::Unknown(Why::NotRequested)
    );
}

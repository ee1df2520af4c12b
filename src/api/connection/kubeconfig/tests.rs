use model::failure::FailureKind;
use serde_json::json;

use super::*;

/// Resolves with this kubeconfig and these flags, outside of any pod.
fn resolve_with(
    kubeconfig: &serde_json::Value,
    flags: ConnectionFlags,
) -> Result<ResolvedKubeconfig, Failure> {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("config");
    std::fs::write(&path, kubeconfig.to_string()).unwrap();
    let flags = ConnectionFlags {
        kubeconfig: Some(path),
        ..flags
    };
    resolve_kubeconfig(&flags, &BTreeMap::new(), None, Path::new("/nowhere"))
}

fn default_flags() -> ConnectionFlags {
    ConnectionFlags::default()
}

fn some(text: &str) -> Option<String> {
    Some(text.to_owned())
}

/// A kubeconfig with two contexts, of which `one` is current.
fn two_context_kubeconfig() -> serde_json::Value {
    json!({
        "current-context": "one",
        "clusters": [
            { "name": "a", "cluster": { "server": "https://a", "certificate-authority": "ca.crt", "tls-server-name": "inner" } },
            { "name": "b", "cluster": { "server": "https://b", "insecure-skip-tls-verify": true } },
        ],
        "users": [
            { "name": "basic", "user": { "username": "u", "password": "p", "client-certificate": "c", "client-key": "k" } },
            { "name": "plugin", "user": { "exec": { "command": "login" }, "as": "root", "as-groups": ["g"] } },
        ],
        "contexts": [
            { "name": "one", "context": { "cluster": "a", "user": "basic", "namespace": "shop" } },
            { "name": "two", "context": { "cluster": "b", "user": "plugin" } },
        ],
    })
}

#[test]
fn the_current_context_or_the_named_one_is_used() {
    let access = resolve_with(&two_context_kubeconfig(), default_flags()).unwrap();
    assert_eq!(
        (access.cluster.server.as_deref(), access.namespace.as_str()),
        (Some("https://a"), "shop")
    );
    assert!(
        access
            .cluster
            .certificate_authority
            .unwrap()
            .ends_with("/ca.crt"),
        "relative to its file"
    );

    let access = resolve_with(
        &two_context_kubeconfig(),
        ConnectionFlags {
            context: some("two"),
            ..default_flags()
        },
    )
    .unwrap();
    assert_eq!(
        (access.cluster.server.as_deref(), access.namespace.as_str()),
        (Some("https://b"), "default")
    );
    assert_eq!(access.user.impersonate.as_deref(), Some("root"));
}

#[test]
fn each_flag_replaces_its_part() {
    let mixed = ConnectionFlags {
        cluster: some("b"),
        user: some("plugin"),
        namespace: some("n"),
        ..default_flags()
    };
    let access = resolve_with(&two_context_kubeconfig(), mixed).unwrap();
    assert_eq!(
        (access.cluster.server.as_deref(), access.namespace.as_str()),
        (Some("https://b"), "n")
    );
    assert!(access.user.exec.is_some());

    let access = resolve_with(
        &two_context_kubeconfig(),
        ConnectionFlags {
            server: some("https://c"),
            ..default_flags()
        },
    )
    .unwrap();
    assert_eq!(access.cluster.server.as_deref(), Some("https://c"));
    assert_eq!(
        access.cluster.tls_server_name, None,
        "the name belongs to the other address"
    );

    let access = resolve_with(
        &two_context_kubeconfig(),
        ConnectionFlags {
            insecure_skip_tls_verify: Some(true),
            ..default_flags()
        },
    )
    .unwrap();
    assert_eq!(
        (
            access.cluster.insecure_skip_tls_verify,
            access.cluster.certificate_authority
        ),
        (Some(true), None)
    );
    let checked = ConnectionFlags {
        context: some("two"),
        insecure_skip_tls_verify: Some(false),
        ..default_flags()
    };
    assert_eq!(
        resolve_with(&two_context_kubeconfig(), checked)
            .unwrap()
            .cluster
            .insecure_skip_tls_verify,
        Some(false)
    );
}

#[test]
fn credentials_on_the_command_line_replace_the_users() {
    let access = resolve_with(
        &two_context_kubeconfig(),
        ConnectionFlags {
            token: some("t"),
            ..default_flags()
        },
    )
    .unwrap();
    assert!(access.user.token.is_some());
    assert!(
        access.user.username.is_none()
            && access.user.password.is_none()
            && access.user.client_certificate.is_none()
    );

    let access = resolve_with(
        &two_context_kubeconfig(),
        ConnectionFlags {
            token: some("t"),
            context: some("two"),
            ..default_flags()
        },
    )
    .unwrap();
    assert!(access.user.exec.is_none());
    assert_eq!(
        access.user.impersonate.as_deref(),
        Some("root"),
        "the impersonated user is no credential"
    );

    let key_without_certificate = resolve_with(
        &two_context_kubeconfig(),
        ConnectionFlags {
            client_key: Some("k".into()),
            ..default_flags()
        },
    )
    .unwrap_err();
    assert_eq!(key_without_certificate.kind, FailureKind::Usage);
}

#[test]
fn a_group_to_impersonate_requires_a_user() {
    for without_user in [
        ConnectionFlags {
            as_groups: vec!["g".into()],
            ..default_flags()
        },
        ConnectionFlags {
            as_uid: some("7"),
            ..default_flags()
        },
    ] {
        let failure = resolve_with(&two_context_kubeconfig(), without_user.clone()).unwrap_err();
        assert_eq!(
            (failure.kind, failure.hint.as_deref()),
            (FailureKind::Usage, Some("add --as USER"))
        );
        let with_user = ConnectionFlags {
            as_user: some("eve"),
            ..without_user.clone()
        };
        assert_eq!(
            resolve_with(&two_context_kubeconfig(), with_user)
                .unwrap()
                .user
                .impersonate
                .as_deref(),
            Some("eve")
        );
        // The kubeconfig may name the user, too.
        assert!(
            resolve_with(
                &two_context_kubeconfig(),
                ConnectionFlags {
                    context: some("two"),
                    ..without_user
                }
            )
            .is_ok()
        );
    }
}

#[test]
fn a_missing_entry_is_named_with_those_that_exist() {
    for (flags, message, hint) in [
        (
            ConnectionFlags {
                context: some("x"),
                ..default_flags()
            },
            "the kubeconfig has no context \"x\"",
            "it has: one, two",
        ),
        (
            ConnectionFlags {
                cluster: some("x"),
                ..default_flags()
            },
            "the kubeconfig has no cluster \"x\"",
            "it has: a, b",
        ),
        (
            ConnectionFlags {
                user: some("x"),
                ..default_flags()
            },
            "the kubeconfig has no user \"x\"",
            "it has: basic, plugin",
        ),
    ] {
        let failure = resolve_with(&two_context_kubeconfig(), flags).unwrap_err();
        assert_eq!(
            (
                failure.kind,
                failure.message.as_str(),
                failure.hint.as_deref()
            ),
            (FailureKind::Usage, message, Some(hint))
        );
    }

    let mut without_context = two_context_kubeconfig();
    without_context["current-context"] = "".into();
    let failure = resolve_with(&without_context, default_flags()).unwrap_err();
    assert_eq!(failure.hint.as_deref(), Some("give --context: one, two"));
}

#[test]
fn without_a_kubeconfig_a_server_address_is_required_and_sufficient() {
    let empty = json!({});
    let access = resolve_with(
        &empty,
        ConnectionFlags {
            server: some("https://c"),
            ..default_flags()
        },
    )
    .unwrap();
    assert_eq!(access.namespace, "default");
    assert_eq!(
        resolve_with(&empty, default_flags()).unwrap_err().kind,
        FailureKind::Usage
    );

    let missing = ConnectionFlags {
        kubeconfig: Some("/does/not/exist".into()),
        ..default_flags()
    };
    let failure =
        resolve_kubeconfig(&missing, &BTreeMap::new(), None, Path::new("/nowhere")).unwrap_err();
    assert_eq!(
        failure.message,
        "the kubeconfig /does/not/exist does not exist"
    );
}

#[test]
fn a_broken_file_is_named_and_its_content_is_not_repeated() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("config");
    std::fs::write(
        &path,
        "users:\n- name: u\n  user: [token: verysecret]\n  - x",
    )
    .unwrap();
    let flags = ConnectionFlags {
        kubeconfig: Some(path.clone()),
        ..default_flags()
    };
    let failure =
        resolve_kubeconfig(&flags, &BTreeMap::new(), None, Path::new("/nowhere")).unwrap_err();
    assert!(
        failure
            .message
            .starts_with(&format!("the kubeconfig {} is not valid: ", path.display())),
        "{failure}"
    );
    assert!(!failure.message.contains("verysecret"), "{failure}");
}

#[test]
fn the_first_file_of_a_list_with_a_value_wins() {
    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, value: serde_json::Value| {
        std::fs::write(dir.path().join(name), value.to_string()).unwrap();
        dir.path().join(name)
    };
    let first = write(
        "first",
        json!({ "current-context": "", "clusters": [{ "name": "a", "cluster": { "server": "https://first" } }] }),
    );
    let second = write("second", two_context_kubeconfig());
    let list = std::env::join_paths([first, dir.path().join("missing"), second])
        .unwrap()
        .into_string()
        .unwrap();
    let access = resolve_kubeconfig(
        &default_flags(),
        &BTreeMap::from([("KUBECONFIG".to_owned(), list)]),
        None,
        Path::new("/nowhere"),
    )
    .unwrap();
    assert_eq!(
        (access.cluster.server.as_deref(), access.namespace.as_str()),
        (Some("https://first"), "shop")
    );
}

#[test]
fn in_a_pod_the_service_account_is_used() {
    let dir = tempfile::tempdir().unwrap();
    let env = BTreeMap::from(
        [
            ("KUBERNETES_SERVICE_HOST", "fd00::1"),
            ("KUBERNETES_SERVICE_PORT", "443"),
        ]
        .map(|(k, v)| (k.to_owned(), v.to_owned())),
    );
    assert!(
        resolve_kubeconfig(&default_flags(), &env, None, dir.path()).is_err(),
        "no token is mounted"
    );

    std::fs::write(dir.path().join("token"), "t").unwrap();
    std::fs::write(dir.path().join("namespace"), "here\n").unwrap();
    let access = resolve_kubeconfig(&default_flags(), &env, None, dir.path()).unwrap();
    assert_eq!(
        (access.cluster.server.as_deref(), access.namespace.as_str()),
        (Some("https://[fd00::1]:443"), "here")
    );
    assert!(access.user.token_file.unwrap().ends_with("/token"));
    assert!(
        resolve_kubeconfig(&default_flags(), &BTreeMap::new(), None, dir.path()).is_err(),
        "not a pod"
    );
}

use serde_json::json;

use super::*;

#[test]
fn selectors_find_what_the_api_server_would() {
    let labels: BTreeMap<String, String> = [("app", "db"), ("tier", "a")]
        .map(|(k, v)| (k.to_owned(), v.to_owned()))
        .into();
    for (selector, should_match) in [
        (json!({}), true),
        (json!({ "matchLabels": { "app": "db" } }), true),
        (json!({ "matchLabels": { "app": "web" } }), false),
        (
            json!({ "matchExpressions": [{ "key": "tier", "operator": "In", "values": ["a", "b"] }] }),
            true,
        ),
        (
            json!({ "matchExpressions": [{ "key": "tier", "operator": "NotIn", "values": ["a"] }] }),
            false,
        ),
        (
            json!({ "matchExpressions": [{ "key": "other", "operator": "NotIn", "values": ["a"] }] }),
            true,
        ),
        (
            json!({ "matchExpressions": [{ "key": "tier", "operator": "Exists" }] }),
            true,
        ),
        (
            json!({ "matchExpressions": [{ "key": "tier", "operator": "DoesNotExist" }] }),
            false,
        ),
    ] {
        let parsed: LabelSelector = serde_json::from_value(selector.clone()).unwrap();
        assert_eq!(parsed.matches(&labels), should_match, "{selector}");
    }
}

#[test]
fn volumes_on_a_node_are_distinguished_from_others() {
    let kind = |spec: serde_json::Value| {
        let volume: RawNodeLocalVolume =
            serde_json::from_value(json!({ "metadata": { "name": "pv-1" }, "spec": spec }))
                .unwrap();
        volume.into_model().map(|volume| volume.source_type)
    };
    assert_eq!(
        kind(json!({ "local": { "path": "/disk" } })).as_deref(),
        Some("local")
    );
    assert_eq!(
        kind(json!({ "hostPath": { "path": "/disk" } })).as_deref(),
        Some("hostPath")
    );
    let term = |key: &str| {
        json!({ "csi": {}, "nodeAffinity": { "required": { "nodeSelectorTerms": [
        { "matchExpressions": [{ "key": key, "operator": "In", "values": ["n1"] }] }] } } })
    };
    assert_eq!(
        kind(term("kubernetes.io/hostname")).as_deref(),
        Some("bound to its node")
    );
    assert_eq!(kind(term("topology.kubernetes.io/zone")), None);
}

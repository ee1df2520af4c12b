use super::*;
use model::failure::FailureKind;

fn env(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs
        .iter()
        .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
        .collect()
}

#[test]
fn no_proxy_is_matched_with_the_server() {
    for (server, list, excluded) in [
        ("https://api.example.com:6443", "", false),
        ("https://api.example.com:6443", "*", true),
        ("https://api.example.com:6443", "example.com", true),
        ("https://api.example.com:6443", ".example.com", true),
        ("https://api.example.com:6443", "*.example.com", true),
        ("https://api.example.com:6443", "ample.com", false),
        ("https://example.com", ".example.com", false),
        ("https://example.com", "example.com", true),
        ("https://API.example.com", "api.EXAMPLE.com", true),
        ("https://api.example.com:6443", "example.com:6443", true),
        ("https://api.example.com:6443", "example.com:443", false),
        ("https://example.com", "example.com:443", true),
        ("https://10.1.2.3:6443", "10.0.0.0/8", true),
        ("https://11.1.2.3:6443", "10.0.0.0/8", false),
        ("https://10.1.2.3:6443", "10.1.2.3", true),
        ("https://10.1.2.3:6443", "10.1.2.3:443", false),
        ("https://[fd00::5]:6443", "fd00::/8", true),
        ("https://[fd00::5]:6443", "fd00::5", true),
        // Empty items and a trailing comma are ignored.
        ("https://10.1.2.3:6443", " ,localhost, 10.1.2.3 ,,", true),
        ("https://10.1.2.3:6443", "nonsense/99,10.1.2.3/99", false),
        ("https://127.0.0.1:6443", "", true),
        ("https://localhost:6443", "", true),
    ] {
        assert_eq!(
            is_excluded_from_proxy(&server.parse().unwrap(), list),
            excluded,
            "{server} {list:?}"
        );
    }
}

#[test]
fn the_clusters_own_proxy_wins_then_the_environment_by_scheme() {
    let https: Uri = "https://k8s.example.com".parse().unwrap();
    let http: Uri = "http://k8s.example.com".parse().unwrap();
    let both = env(&[
        ("HTTPS_PROXY", "http://a:1"),
        ("http_proxy", "b:2"),
        ("NO_PROXY", "other.com,"),
    ]);
    let chosen = |server: &Uri, configured, env: &BTreeMap<String, String>| {
        choose_proxy(server, configured, env).map(|proxy| proxy.map(|proxy| proxy.to_string()))
    };
    assert_eq!(chosen(&https, None, &both), Ok(Some("http://a:1/".into())));
    assert_eq!(chosen(&http, None, &both), Ok(Some("http://b:2/".into())));
    assert_eq!(chosen(&https, None, &env(&[])), Ok(None));
    let off = env(&[("HTTPS_PROXY", "http://a:1"), ("NO_PROXY", "*")]);
    assert_eq!(chosen(&https, None, &off), Ok(None));
    assert_eq!(
        chosen(&https, Some("socks5h://c:3"), &off),
        Ok(Some("socks5://c:3/".into()))
    );
    let refused = chosen(&https, Some("ftp://user:secret@d"), &off).unwrap_err();
    assert_eq!(refused.kind, FailureKind::Usage);
    assert!(!refused.message.contains("secret"), "{refused}");
}

use std::sync::Mutex;

use super::*;

fn capture_lines(level: u8, write: impl FnOnce(&RequestLog)) -> Vec<String> {
    let lines = Arc::new(Mutex::new(Vec::new()));
    let captured = Arc::clone(&lines);
    write(&RequestLog::new(level, move |line| {
        captured.lock().unwrap().push(line.to_owned());
    }));
    lines.lock().unwrap().clone()
}

#[test]
fn secrets_are_in_no_body() {
    let pod = r#"{"kind":"Pod","metadata":{"name":"db-0","annotations":
            {"kubectl.kubernetes.io/last-applied-configuration":"hunter2"}},
            "spec":{"containers":[{"name":"mariadb","env":[{"name":"MARIADB_ROOT_PASSWORD","value":"hunter2"}]}]}}"#;
    let secret_object =
        r#"{"kind":"Secret","metadata":{"name":"root"},"data":{"password":"hunter2"}}"#;
    let list = format!(r#"{{"kind":"SecretList","items":[{secret_object}]}}"#);
    let inside = format!(r#"{{"kind":"List","items":[{secret_object}]}}"#);
    for body in [pod, secret_object, &list, &inside, "password=hunter2"] {
        let redacted = redacted_body(body);
        assert!(
            redacted.contains("not shown") && !redacted.contains("hunter2"),
            "{redacted}"
        );
    }
    assert!(redacted_body(pod).contains(r#""name":"db-0""#));
}

#[test]
fn changes_are_logged_at_any_level_but_only_on_request() {
    let pod = serde_json::json!({"kind": "Pod", "spec": {"containers": [{"env": [{"name": "PASSWORD", "value": "hunter2"}]}]}});
    let logged = |should_log_changes: bool| {
        capture_lines(0, |log| {
            log.clone()
                .with_change_logging(should_log_changes)
                .log_change("POST", "/api/v1/namespaces/shop/pods?", &pod);
        })
    };
    assert!(logged(false).is_empty());
    let logged = logged(true);
    assert_eq!(logged[0], "POST /api/v1/namespaces/shop/pods?");
    assert!(
        logged[1].contains("PASSWORD") && !logged[1].contains("hunter2"),
        "{logged:?}"
    );
}

#[test]
fn secrets_are_in_no_header() {
    let mut headers = HeaderMap::new();
    headers.insert(header::AUTHORIZATION, "Bearer hunter2".parse().unwrap());
    headers.insert(header::ACCEPT, "application/json".parse().unwrap());
    let logged = capture_lines(VERBOSITY_HEADERS, |log| {
        log.log_headers(VERBOSITY_HEADERS, "request", &headers);
    });
    assert_eq!(
        logged,
        [
            "  request authorization: (not shown)",
            "  request accept: application/json"
        ]
    );
}

#[test]
fn bodies_are_cut_at_8_and_whole_at_9() {
    let body = format!(r#"{{"kind":"{}"}}"#, "é".repeat(MAX_LOGGED_BODY_BYTES));
    assert!(capture_lines(7, |log| log.log_body(&body)).is_empty());
    let cut = capture_lines(8, |log| log.log_body(&body)).concat();
    assert!(
        cut.len() < 1200 && cut.ends_with(" [truncated: 2059 bytes in total, see -v=9]"),
        "{cut}"
    );
    assert_eq!(
        capture_lines(9, |log| log.log_body(&body)),
        [format!("  body: {body}")]
    );
    assert!(capture_lines(0, |log| log.log_body(&body)).is_empty());
}

use super::*;

#[test]
fn an_unreachable_kubelet_is_reported_without_the_url_of_the_exec() {
    let message = "Internal error occurred: error sending request: Post \"https://10.0.0.3:10250/exec/shop/db-2/mariadb?command=sh\": \
                 dial tcp 10.0.0.3:10250: connect: no route to host";
    let why = classify_exec_error(message.to_owned());
    assert_eq!(
        why,
        Why::KubeletUnreachable("dial tcp 10.0.0.3:10250: connect: no route to host".to_owned())
    );
    assert_eq!(
        why.to_string(),
        "the API server cannot reach the kubelet of its node: dial tcp 10.0.0.3:10250: connect: no route to host"
    );
    let proxied = classify_exec_error("error dialing backend: No agent available".to_owned());
    assert_eq!(
        proxied,
        Why::KubeletUnreachable("No agent available".to_owned())
    );
}

#[test]
fn a_container_that_is_gone_is_not_running() {
    assert!(matches!(
        classify_exec_error("container not found (\"mariadb\")".to_owned()),
        Why::NotRunning(_)
    ));
    assert!(matches!(
        classify_exec_error("something else".to_owned()),
        Why::Failed(_)
    ));
}

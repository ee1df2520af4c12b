use super::*;

#[test]
fn only_new_events_or_a_response_are_signs_of_life() {
    use SignOfLife::{Absent, Responds, SendsTransactions};
    const COLUMNS: &str =
        "Connection_name\tSlave_IO_Running\tRead_Master_Log_Pos\tSlave_received_heartbeats";
    const LOST: &str = "ERROR 2013 (HY000): Lost connection to server at 'handshake'";
    const DENIED: &str = "ERROR 1045 (28000): Access denied";

    for (channel, after, login, expected) in [
        (Some(""), "Yes\t900\t3", LOST, Some(SendsTransactions)),
        (Some(""), "Yes\t500\t4", LOST, Some(Responds)),
        (Some(""), "Yes\t500\t3", DENIED, Some(Responds)),
        (Some(""), "Yes\t500\t3", "accepted", Some(Responds)),
        (Some(""), "Yes\t500\t3", LOST, Some(Absent)),
        (Some(""), "Connecting\t900\t3", LOST, Some(Absent)),
        (Some("other"), "Yes\t900\t3", LOST, Some(Absent)),
        (None, "Yes\t900\t3", LOST, Some(Absent)),
        (Some(""), "Yes\t500\t3", "Killed", None),
    ] {
        let output = format!(
            "{SECTION_MARK}\nbefore\n{COLUMNS}\n\tYes\t500\t3\n\
             {SECTION_MARK}\nafter\n{COLUMNS}\n\t{after}\n{SECTION_MARK}\nlogin\nline\n{login}\n"
        );
        let sign = parse_sign_of_life(&output, channel).ok();
        assert_eq!(sign, expected, "{channel:?}, {after}, {login}");
    }
}

use super::*;

fn self_signed_pem(from: (i32, u8, u8), to: (i32, u8, u8)) -> String {
    let mut params = rcgen::CertificateParams::new(vec!["db".to_owned()]).unwrap();
    params.not_before = rcgen::date_time_ymd(from.0, from.1, from.2);
    params.not_after = rcgen::date_time_ymd(to.0, to.1, to.2);
    params
        .self_signed(&rcgen::KeyPair::generate().unwrap())
        .unwrap()
        .pem()
}

fn pem_body(pem: &str) -> String {
    pem.lines()
        .filter(|line| !line.starts_with('-'))
        .collect::<Vec<_>>()
        .join("\n")
}

#[test]
fn both_ways_of_writing_a_time_are_read() {
    for (to, expected) in [
        ((2027, 3, 5), "2027-03-05T00:00:00Z"),
        ((1, 1, 1), "0001-01-01T00:00:00Z"),
        ((1950, 1, 1), "1950-01-01T00:00:00Z"),
        ((2049, 1, 1), "2049-01-01T00:00:00Z"),
        ((2061, 12, 31), "2061-12-31T00:00:00Z"),
    ] {
        let certificate = parse_certificate(
            &format!(
                "/etc/tls/server.pem\n{}\n",
                pem_body(&self_signed_pem((2026, 1, 2), to))
            ),
            "",
            "",
        )
        .unwrap();
        assert_eq!(certificate.path, "/etc/tls/server.pem");
        assert_eq!(certificate.not_before.to_string(), "2026-01-02T00:00:00Z");
        assert_eq!(certificate.not_after.to_string(), expected);
    }
}

#[test]
fn truncated_or_invalid_input_is_no_certificate() {
    let whole = STANDARD
        .decode(pem_body(&self_signed_pem((2026, 1, 2), (2027, 3, 5))).replace('\n', ""))
        .unwrap();
    for length in 0..whole.len() {
        assert_eq!(parse_validity(&whole[..length]), None, "cut at {length}");
    }
    for text in [
        "",
        "\n",
        "/etc/tls/server.pem\n",
        "/etc/tls/server.pem\nnot base64!\n",
        "/x\nAAAA\n",
    ] {
        assert_eq!(parse_certificate(text, "", ""), None, "{text:?}");
    }
}

#[test]
fn a_ca_of_the_same_name_with_another_key_has_not_signed() {
    let [own, other] = [(); 2].map(|()| pem_body(&self_signed_pem((2026, 1, 2), (2027, 3, 5))));
    for (bundle, expected) in [
        (format!("{other}\n-\n{own}\n-\n"), Some(true)),
        (format!("{other}\n-\n"), Some(false)),
        (format!("{other}\n-\n...\n"), None),
    ] {
        let certificate =
            parse_certificate(&format!("/crt\n{own}\n-\n"), &format!("/ca\n{bundle}"), "");
        assert_eq!(
            certificate.unwrap().authority.and_then(|it| it.has_signed),
            expected
        );
    }
}

#[test]
fn the_padded_day_of_the_status_is_read() {
    let time = parse_status_time("Jul  5 21:50:49 2027 GMT");
    assert_eq!(time.unwrap().to_string(), "2027-07-05T21:50:49Z");
}

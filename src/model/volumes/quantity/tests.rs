use proptest::prelude::*;

use super::*;

#[test]
fn sizes_are_read_as_kubernetes_reads_them() {
    for (text, wanted) in [
        ("768Mi", 768 << 20),
        ("1.5G", 1_500_000_000),
        ("1000", 1000),
        ("64Ki", 65536),
        ("1e9", 1_000_000_000),
        ("2E3", 2000),
        ("1E", 1_000_000_000_000_000_000),
        ("0.5Gi", 1 << 29),
        (".5k", 500),
        ("5.", 5),
        ("0.3", 1),
    ] {
        assert_eq!(
            text.parse::<Quantity>().map(|size| size.bytes),
            Ok(wanted),
            "{text}"
        );
    }
}

#[test]
fn a_fraction_of_a_core_stays_one() {
    for (text, wanted) in [
        ("0.5", 500),
        ("1.5", 1500),
        (".25", 250),
        ("250m", 250),
        ("2", 2000),
        ("5e-1", 500),
        ("100500u", 101),
    ] {
        assert_eq!(parse_thousandths(text), Some(wanted), "{text}");
    }
}

#[test]
fn an_invalid_size_is_an_error() {
    for text in [
        "", "Gi", "1X", "-1Gi", "+1", "1 Gi", "1gi", "1GB", "100m", "0", "0Gi", "1.2.3", ".", "1e",
        "9Ei", "1e40", "1e99999",
    ] {
        assert!(text.parse::<Quantity>().is_err(), "{text}");
    }
}

proptest! {
    #[test]
    fn arbitrary_input_does_not_overflow(text in "[0-9.eEKMGTPi]{0,40}") {
        if let Ok(size) = text.parse::<Quantity>() {
            prop_assert!(size.bytes > 0 && size.to_string() == text);
        }
    }

    #[test]
    fn a_plain_number_is_parsed_as_bytes(bytes in 1..=MAX_BYTES) {
        prop_assert_eq!(bytes.to_string().parse::<Quantity>().map(|size| size.bytes), Ok(bytes));
    }
}

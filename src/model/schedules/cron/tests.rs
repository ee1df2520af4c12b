use super::*;

#[test]
fn a_cron_expression_has_five_valid_fields() {
    let parse = |text: &str| text.parse::<Cron>().map(|cron| cron.to_string());
    assert_eq!(parse("@daily").unwrap(), "0 0 * * *");
    assert_eq!(
        parse(" */5  1-3,22 ? Jan mon-fri").unwrap(),
        "*/5 1-3,22 ? Jan mon-fri"
    );

    assert_eq!(
        parse("0 24 * * *").unwrap_err().to_string(),
        "`24` is not valid as the hour (0 to 23)"
    );
    for text in [
        "",
        "0 3 * *",
        "*/0 * * * *",
        "5-1 * * * *",
        "0 0 * * 7",
        "1, * * * *",
    ] {
        assert!(parse(text).is_err(), "{text}");
    }
}

#[test]
fn the_dialect_is_that_of_kubernetes() {
    for text in [
        "? ?/2 ? ? ?",
        "5/15 +1 01 JUL/2 sun-3",
        "*/255 *,1 31 2 wed",
    ] {
        assert!(text.parse::<Cron>().is_ok(), "{text}");
    }
    for days in [
        "L * *",
        "15W * *",
        "/5 * *",
        "* * 5L",
        "* * 5#2",
        "* * 1/2#2",
        "* * mon-sun",
        "* * +mon",
        "* */jan *",
    ] {
        assert!(format!("0 0 {days}").parse::<Cron>().is_err(), "{days}");
    }
}

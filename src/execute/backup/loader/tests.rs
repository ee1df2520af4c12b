use super::*;
use sql::dump::DumpReader;

#[test]
fn an_error_names_the_line_of_the_file() {
    let gap = "\n".repeat(50);
    let file = format!("-- header\nDO 1; DO\n2;\n\nDO 3;\nDO 4;{gap}DO 5;");
    let generated = OutgoingStatement::from("SET @own = 1".to_owned());
    let statements =
        DumpReader::from_text(file).map(|statement| statement.map(OutgoingStatement::from));
    let line_map = Mutex::default();
    let (sender, mut batches) = mpsc::channel(1);

    send_client_input(
        [Ok(generated)].into_iter().chain(statements),
        InputEncoding::Plain,
        &line_map,
        &sender,
    )
    .unwrap();

    let input = String::from_utf8(batches.try_recv().unwrap().unwrap()).unwrap();
    let error_at = |beginning: &str| {
        let line = input.lines().position(|it| it.starts_with(beginning));
        let stderr = format!(".\nERROR 1146 (42S02) at line {}: no\n", line.unwrap() + 1);
        let error = parse_rejection(&stderr, &line_map.lock().unwrap());
        error.unwrap().to_string()
    };
    assert_eq!(error_at("SET @own"), "error 1146: no");
    assert_eq!(error_at("DO 1"), "error 1146 in line 2: no");
    assert_eq!(error_at("DO 4"), "error 1146 in line 6: no");
    assert_eq!(error_at("DO 5"), "error 1146 in line 56: no");
}

#[test]
fn a_lost_connection_is_not_the_fault_of_the_file() {
    let stderr = "ERROR 2013 (HY000) at line 9: Lost connection to server during query";
    assert!(parse_rejection(stderr, &LineMap::default()).is_none());
}

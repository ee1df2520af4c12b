use super::*;

#[test]
#[cfg(target_os = "linux")]
fn large_descriptions_are_listed_on_several_pages() {
    let folder = tempfile::tempdir().unwrap();
    for (name, description_bytes) in [("a", 60), ("b", 30), ("c", 200), ("d", 10)] {
        std::fs::write(folder.path().join(name), "").unwrap();
        let description = folder.path().join(format!("{name}.json"));
        std::fs::write(description, "x".repeat(description_bytes)).unwrap();
    }

    let mut pages = Vec::new();
    let mut next_page = Some("0".to_owned());
    while let Some(skip) = next_page {
        let listed = std::process::Command::new("sh")
            .args(["-c", concat!(include_str!("../claim.sh"), "list")])
            .env("folder", folder.path())
            .envs([("skip", &*skip), ("page", "500"), ("page_bytes", "100")])
            .output()
            .unwrap();
        let output = String::from_utf8(listed.stdout).unwrap();
        let entries = parse_file_listing(&output).into_iter();
        pages.push(entries.map(|(file, _)| file.name).collect::<String>());
        next_page = find_reported_value(&output, "more").map(str::to_owned);
    }
    assert_eq!(pages, ["ab", "c", "d"]);
}

#[test]
fn every_file_of_a_volume_is_listed() {
    let output = format!(
        "kubectl-mariadb: file 12 1797995572 backup 1.sql\n\n\
         kubectl-mariadb: file 7 1797995500 db\n{{\n}}\nkubectl-mariadb: more 500\n{}\n",
        in_pod::DONE_LINE
    );
    let files = parse_file_listing(&output);
    let listed: Vec<_> = files
        .iter()
        .map(|(file, text)| (file.name.as_str(), file.size_bytes, text.as_str()))
        .collect();
    assert_eq!(listed, [("backup 1.sql", 12, ""), ("db", 7, "{}")]);
}

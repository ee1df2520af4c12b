//! Tests of files in the repository: generated and cited pages, and who asks about the manager.

use std::fs;
use std::path::{Path, PathBuf};

use bed::testing::markdown::link_finding_codes;

use diagnose::report::rules::{RULE_FAMILIES, all_rules};

use super::generated::assert_doc_is_current;

pub(super) fn repository_path(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(path)
}

/// The text of `docs/findings.md`. A heading is only the code, so that its anchor never changes.
fn catalog_markdown() -> String {
    let mut page = String::from(
        "<!-- Generated from src/diagnose/report/rules; a test fails when they differ. UPDATE_DOCS=1 cargo test rewrites it. -->\n\
         # Findings\n\n\
         `status`, `doctor` and commands that refuse print these codes. `kubectl mariadb explain CODE` prints the same text as this\n\
         page, offline. In commands, NAME is the name of the cluster or other object, and POD that of the pod.\n\n\
         A code never changes its meaning, and has one severity:\n\n\
         | severity | meaning |\n|---|---|\n\
         | error | something is broken now, or data is at risk; `status` ends with exit code 3. If a command refuses because of it: 5 |\n\
         | warning | the cluster works, but is less safe than it should be; the exit code is 3 only with `--fail-on warning` |\n\
         | info | good to know |\n\n\
         Findings `MDB9xx` say what could not be read. They never lead to exit code 3. If required information is missing, the exit\n\
         code is 4, or 8 if a permission is missing; missing optional information does not change it.\n",
    );

    for (digit, name) in RULE_FAMILIES {
        page.push_str(&format!("\n## {digit}xx {name}\n"));
        for rule in all_rules()
            .iter()
            .filter(|rule| rule.code[3..].starts_with(*digit))
        {
            let severity = rule.severity.name();
            page.push_str(&format!(
                "\n### {}\n\n**{}** (*{severity}*)\n\n{}\n",
                rule.code, rule.title, rule.explanation
            ));
        }
    }

    page
}

#[test]
fn the_page_of_findings_is_the_catalog() {
    assert_doc_is_current("findings.md", &link_finding_codes(&catalog_markdown()));
}

#[test]
fn operations_ask_one_module_about_the_manager() {
    let mut sources = Vec::new();
    for folder in ["src/diagnose/manager", "src/diagnose/pvc", "src/plan"] {
        collect_source_files(&repository_path(folder), &mut sources);
    }
    sources.retain(|path| {
        let text = fs::read_to_string(path).unwrap();
        !path.ends_with("tests.rs")
            && !path.starts_with(repository_path("src/plan/inspect/doctor"))
            && [".manager", ".operator()", ".mariadb_object()"]
                .iter()
                .any(|it| text.contains(it))
    });

    let (inside, outside): (Vec<_>, Vec<_>) = sources
        .iter()
        .partition(|path| path.starts_with(repository_path("src/diagnose/manager")));
    assert!(!inside.is_empty() && outside.is_empty(), "{outside:?}");
}

/// Collects the Rust files below `folder`, without those that only contain tests.
pub(super) fn collect_source_files(folder: &Path, into: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).expect("a source folder can be read") {
        let path = entry.expect("a folder entry can be read").path();
        let name = path
            .file_name()
            .map(|name| name.to_string_lossy().into_owned())
            .unwrap_or_default();
        if path.is_dir() {
            if name != "tests" && name != "testing" {
                collect_source_files(&path, into);
            }
        } else if name.ends_with(".rs") && !name.ends_with("_tests.rs") {
            into.push(path);
        }
    }
}

/// The safety rules that a text cites, as in `safety A1, B2`.
fn cited_rules(text: &str) -> impl Iterator<Item = &str> {
    let after = text.split("safety ").skip(1).flat_map(|rest| {
        rest.split([',', ' ', ')', '.', ':', ';'])
            .take_while(|word| is_rule_id(word) || word.is_empty())
    });
    after.filter(|word| !word.is_empty())
}

fn is_rule_id(word: &str) -> bool {
    let mut letters = word.chars();
    letters
        .next()
        .is_some_and(|first| ('A'..='I').contains(&first))
        && letters.next().is_some_and(|second| second.is_ascii_digit())
}

#[test]
fn every_cited_safety_rule_is_on_its_page() {
    let page =
        fs::read_to_string(repository_path("docs/safety-rules.md")).expect("the page can be read");
    let mut sources = Vec::new();
    collect_source_files(&repository_path("src"), &mut sources);

    let mut rules = 0;
    for path in sources {
        let text = fs::read_to_string(&path).expect("a source file can be read");
        // A citation may continue on the next line of its comment.
        let lines = text
            .lines()
            .map(|line| line.trim_start_matches([' ', '/', '!']));
        let text = lines.collect::<Vec<_>>().join(" ");

        for rule in cited_rules(&text) {
            rules += 1;
            assert!(
                page.contains(&format!("**{rule}**")),
                "{} cites safety {rule}, which is not in docs/safety-rules.md",
                path.display()
            );
        }
    }

    assert!(rules > 100, "only {rules} citations were found");
}

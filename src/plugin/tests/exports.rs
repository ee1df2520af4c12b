//! The compiler reports unused items only if their crate does not export them. So a crate exports a
//! function or constant only if one of its users names it.

use std::collections::HashSet;
use std::fs;
use std::path::{Path, PathBuf};

use super::files::{collect_source_files, repository_path};

/// Each may use those after it.
const CRATES: [&str; 7] = [
    "execute", "observe", "api", "plan", "diagnose", "model", "sql",
];

#[test]
fn what_no_other_crate_names_is_not_exported() {
    let mut named = HashSet::new();
    for users in ["src/plugin", "tests", "benches"] {
        collect_words(&repository_path(users), &mut named);
    }

    let mut unused = Vec::new();
    for name in CRATES {
        let folder = repository_path("src").join(name);
        let mut sources: Vec<PathBuf> = Vec::new();
        collect_source_files(&folder, &mut sources);
        for source in sources.iter().filter(|source| !is_test_code(source)) {
            let text = fs::read_to_string(source).unwrap();
            let exported = text.lines().filter_map(exported_name);
            for item in exported.filter(|item| !named.contains(*item)) {
                unused.push(format!("{}: {item}", source.display()));
            }
        }
        collect_words(&folder, &mut named);
    }

    assert!(unused.is_empty(), "write pub(crate): {unused:#?}");
}

#[test]
fn exported_functions_and_constants_are_found() {
    let lines = [
        "    pub const fn a(self) {",
        "pub async fn b<T>(",
        "pub const C: u8 = 1;",
        "pub static D: u8 = 1;",
        "pub(crate) fn hidden() {}",
        "    pub field: u8,",
    ];
    let names: Vec<&str> = lines.into_iter().filter_map(exported_name).collect();
    assert_eq!(names, ["a", "b", "C", "D"]);
}

fn is_test_code(source: &Path) -> bool {
    source.ends_with("tests.rs") || source.ends_with("testing.rs")
}

fn exported_name(line: &str) -> Option<&str> {
    let is_keyword = |word: &&str| ["const", "async", "fn", "static"].contains(word);
    let mut words = line.trim_start().strip_prefix("pub ")?.split(' ');
    words.next().filter(is_keyword)?;
    let name = words.find(|word| !is_keyword(word))?;
    name.split(['(', '<', ':'])
        .next()
        .filter(|name| !name.starts_with('$'))
}

/// Collects the words of the Rust code below `folder`.
fn collect_words(folder: &Path, into: &mut HashSet<String>) {
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() && !path.ends_with("tests/bed") {
            collect_words(&path, into);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = fs::read_to_string(path).unwrap();
            let code = text
                .lines()
                .filter(|line| !line.trim_start().starts_with("//"));
            let words = code.flat_map(|line| {
                line.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_')
            });
            for word in words.filter(|word| !word.is_empty()) {
                if !into.contains(word) {
                    into.insert(word.to_owned());
                }
            }
        }
    }
}

//! A new release of MariaDB may reserve any word. So each name that our own SQL gives to a variable,
//! a label or an alias is quoted, or has a prefix that no keyword has.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use regex::Regex;

use super::files::repository_path;

const PREFIX: &str = "km_";

fn regex(pattern: &str) -> Regex {
    Regex::new(pattern).unwrap()
}

/// Where a keyword shows that names follow, also inside a text that is executed later. Our keywords
/// and types are in capitals, and our names are not.
static DECLARATIONS: LazyLock<[Regex; 5]> = LazyLock::new(|| {
    [
        r"\b(?:AS|SAVEPOINT|PREPARE)\s+([a-z_]\w*)",
        r"\bDECLARE\s+([a-z_]\w*(?:,\s*[a-z_]\w*)*)",
        r"\bFOR\s+([a-z_]\w*)\s+IN\b",
        r"\b([a-z_]\w*):\s*(?:BEGIN|FOR|LOOP|REPEAT|WHILE)\b",
        r"\b([a-z_]\w*(?:\([a-z_, ]+\))?) AS \(",
    ]
    .map(regex)
});

/// A word directly after a value or a table, whose name is not only capitals.
static ALIAS_WITHOUT_AS: LazyLock<Regex> = LazyLock::new(|| {
    regex(r"(?:[)']|\b\w*[a-z_][\w.]*|\.[A-Z]+)\s+([a-z_]\w*)(?:,|\s+[A-Z]|\s*$)")
});

static QUERY: LazyLock<Regex> = LazyLock::new(|| regex(r#""((?:\(?SELECT|SET|BEGIN) [^"]*)""#));
static TEXT: LazyLock<Regex> =
    LazyLock::new(|| regex(r#"'(?:[^'\\]|\\.)*'|"[^"\n]*"|\$?\{[^}]*\}|\$\w+"#));
static COMMENT: LazyLock<Regex> = LazyLock::new(|| regex(r"(?m)^\s*(//|--|# ).*|\\$"));

fn unprotected_names(source: &str, is_sql_file: bool) -> Vec<String> {
    let source = COMMENT.replace_all(source, "");
    let mut queries = Vec::from_iter(
        QUERY
            .captures_iter(&source)
            .map(|found| found[1].to_owned()),
    );
    if is_sql_file {
        queries.push(source.to_string());
    }

    let mut lists = Vec::new();
    for pattern in DECLARATIONS.iter() {
        lists.extend(
            pattern
                .captures_iter(&source)
                .map(|found| found[1].to_owned()),
        );
    }
    for query in queries {
        let query = TEXT.replace_all(&query, "X");
        lists.extend((ALIAS_WITHOUT_AS.captures_iter(&query)).map(|found| found[1].to_owned()));
    }
    let names = lists.iter().flat_map(|list| list.split([',', '(', ')']));
    (names.map(str::trim))
        .filter(|name| !name.is_empty() && !name.starts_with(PREFIX))
        .map(str::to_owned)
        .collect()
}

fn collect_files(folder: &Path, files: &mut Vec<PathBuf>) {
    for path in fs::read_dir(folder)
        .unwrap()
        .map(|entry| entry.unwrap().path())
    {
        if path.file_name().unwrap().to_string_lossy().contains("test")
            && !path.ends_with("test.sh")
        {
            continue;
        }
        if path.is_dir() {
            collect_files(&path, files);
        } else if ["rs", "sh", "sql"]
            .map(Some)
            .contains(&path.extension().and_then(std::ffi::OsStr::to_str))
        {
            files.push(path);
        }
    }
}

#[test]
fn our_sql_has_no_name_that_could_become_a_keyword() {
    let mut files = Vec::new();
    collect_files(&repository_path("src"), &mut files);
    let mut faults = Vec::new();
    for path in files {
        let text = fs::read_to_string(&path).unwrap();
        let product = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
        let is_sql_file = path.extension().is_some_and(|extension| extension == "sql");
        if !["SELECT ", "BEGIN ", "SAVEPOINT "]
            .iter()
            .any(|word| product.contains(word))
        {
            continue;
        }
        let names = unprotected_names(product, is_sql_file);
        if !names.is_empty() {
            faults.push(format!("{}: {}", path.display(), names.join(", ")));
        }
    }
    assert!(
        faults.is_empty(),
        "quote these, or begin them with {PREFIX}: {faults:#?}"
    );
}

#[test]
fn every_kind_of_name_is_found() {
    let sql = "BEGIN NOT ATOMIC DECLARE km_a, path TEXT; again: LOOP FOR item IN (WITH steps(n) AS (SELECT 1) \
        SELECT ID AS id, ROUND(TIME_MS) ms, QUERY_ID query, 'a text' AS `quoted` FROM information_schema.PROCESSLIST p WHERE 1) \
        DO SAVEPOINT here; END FOR; END LOOP; END";
    let mut names = unprotected_names(sql, true);
    names.sort();
    assert_eq!(
        names.join(" "),
        "again here id item ms n p path query steps"
    );
}

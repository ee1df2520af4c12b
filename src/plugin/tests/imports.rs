//! Tests of the direction of imports within a crate. They read the paths that begin with `crate::`
//! or `super::`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use super::files::{collect_source_files, repository_path};

/// The folder of a crate, and the segments of a path from its root.
type ModulePath = Vec<String>;

/// By module, the sibling modules that it imports, each with one file that does so.
type SiblingImports = BTreeMap<ModulePath, BTreeMap<ModulePath, String>>;

static SIBLING_IMPORTS: LazyLock<SiblingImports> = LazyLock::new(read_sibling_imports);

#[test]
fn sibling_folders_do_not_import_each_other() {
    let imports = &*SIBLING_IMPORTS;
    let folders: Vec<&ModulePath> = imports.keys().filter(|module| is_folder(module)).collect();
    assert!(folders.len() > 20, "the folders were found: {folders:?}");

    let mut cycles = Vec::new();
    for (index, one) in folders.iter().enumerate() {
        for other in &folders[..index] {
            if let Some(there) = find_import_chain(imports, one, other)
                && let Some(back) = find_import_chain(imports, other, one)
            {
                cycles.push([there, back].concat().join(", "));
            }
        }
    }

    assert!(
        cycles.is_empty(),
        "move what these folders share to a module below them:\n{}",
        cycles.join("\n")
    );
}

#[test]
fn what_presents_a_result_does_not_use_execute() {
    let mut sources = Vec::new();
    collect_source_files(&repository_path("src/plugin"), &mut sources);
    let is_screen = |source: &PathBuf| {
        let file = source.strip_prefix(repository_path("src")).unwrap();
        let module = module_of_file(file);
        module
            .iter()
            .any(|name| name == "output" || name == "screen")
    };
    sources.retain(is_screen);
    assert!(sources.len() > 20, "the screens were found: {sources:?}");

    sources.retain(|source| fs::read_to_string(source).unwrap().contains("execute::"));
    assert!(sources.is_empty(), "{sources:?}");
}

#[test]
fn paths_are_read_from_nested_lists_and_not_from_comments() {
    let source =
        "// crate::x\nuse crate::{\n  a::{self, B as C},\n  d,\n};\nfn f() { super::g::h(1) }";

    assert_eq!(
        find_paths(source),
        ["crate::a::self", "crate::a::B", "crate::d", "super::g::h"]
    );
}

fn read_sibling_imports() -> SiblingImports {
    let root = repository_path("src");
    let mut sources = Vec::new();
    collect_source_files(&root, &mut sources);

    let mut imports = SiblingImports::new();
    for source in sources.iter().filter(|source| !is_test_code(source)) {
        let file = source.strip_prefix(&root).expect("the file is in src");
        let importer = module_of_file(file);
        let text = fs::read_to_string(source).expect("a source file can be read");

        for path in find_paths(&text) {
            let imported = resolve_path(&importer, &path);
            // Where the two paths part, they name siblings.
            let fork = importer
                .iter()
                .zip(&imported)
                .position(|(one, other)| one != other);
            if let Some(depth) = fork {
                imports
                    .entry(importer[..=depth].to_vec())
                    .or_default()
                    .insert(imported[..=depth].to_vec(), file.display().to_string());
            }
        }
    }

    imports
}

/// The imports that lead from one module to another, perhaps through other siblings.
fn find_import_chain(
    imports: &SiblingImports,
    from: &ModulePath,
    to: &ModulePath,
) -> Option<Vec<String>> {
    let mut visited = BTreeSet::from([from]);
    let mut pending = vec![(from, Vec::new())];

    while let Some((module, chain)) = pending.pop() {
        if module == to {
            return Some(chain);
        }
        for (imported, file) in imports.get(module).into_iter().flatten() {
            if visited.insert(imported) {
                let mut chain = chain.clone();
                chain.push(format!("{file} imports {}", imported.join("::")));
                pending.push((imported, chain));
            }
        }
    }

    None
}

fn is_test_code(file: &Path) -> bool {
    file.ends_with("tests.rs") || file.ends_with("testing.rs")
}

/// Whether the module has submodules other than its tests.
fn is_folder(module: &[String]) -> bool {
    let folder = repository_path("src").join(module.join("/"));
    let mut sources = Vec::new();
    if folder.is_dir() {
        collect_source_files(&folder, &mut sources);
    }

    sources.iter().any(|source| !is_test_code(source))
}

fn module_of_file(file: &Path) -> ModulePath {
    file.with_extension("")
        .iter()
        .map(|segment| segment.to_string_lossy().into_owned())
        .filter(|segment| segment != "mod" && segment != "lib")
        .collect()
}

fn resolve_path(importer: &[String], path: &str) -> ModulePath {
    let mut resolved = importer.to_vec();
    for segment in path.split("::") {
        match segment {
            "crate" => resolved.truncate(1),
            "self" => {}
            "super" => drop(resolved.pop()),
            name => resolved.push(name.to_owned()),
        }
    }
    resolved
}

/// The paths in `source` that begin with `crate::` or `super::`, with one path for each entry of a
/// list in braces.
fn find_paths(source: &str) -> Vec<String> {
    let code: Vec<&str> = source
        .lines()
        .filter(|line| !line.trim_start().starts_with("//"))
        .collect();
    let is_in_path = |letter: char| letter.is_alphanumeric() || matches!(letter, '_' | ':');

    let mut paths = Vec::new();
    // For each open brace, the path that stands before it.
    let mut prefixes: Vec<String> = Vec::new();
    let mut is_alias = false;
    for token in code
        .join("\n")
        .split_inclusive(|letter| !is_in_path(letter))
    {
        let word = token.trim_end_matches(|letter| !is_in_path(letter));
        let path = format!("{}{word}", prefixes.last().map_or("", String::as_str));
        let is_wanted = path.starts_with("crate::") || path.starts_with("super::");

        if is_wanted && token.ends_with("::{") {
            prefixes.push(path);
        } else if is_wanted && !word.is_empty() && word != "as" && !is_alias {
            paths.push(path);
        }
        if token.ends_with('}') {
            prefixes.pop();
        }
        is_alias = word == "as";
    }

    paths
}

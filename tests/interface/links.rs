//! Every relative link in the repository's Markdown leads to a file, and to a heading in it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use regex::Regex;

/// A code span, which has no links, or the target of a link, a link definition or an HTML tag.
static LINK: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r#"`[^`]*`|(?:\]\(|^\[[^\]^]+\]: |(?:src|href)=")([^ )"]+)"#).unwrap()
});

#[derive(Default)]
struct Page {
    anchors: BTreeSet<String>,
    relative_links: Vec<String>,
}

impl Page {
    fn parse(text: &str) -> Self {
        let mut page = Self::default();
        let mut is_in_block = false;
        for line in text.lines() {
            is_in_block ^= line.trim_start().starts_with("```");
            if is_in_block {
                continue;
            }
            if line.starts_with('#') {
                page.add_heading(line.trim_start_matches('#').trim());
            }
            let links = LINK.captures_iter(line).filter_map(|found| found.get(1));
            let links = links.map(|link| link.as_str().to_owned());
            page.relative_links
                .extend(links.filter(|link| !link.contains(':')));
        }
        page
    }

    /// Adds the anchor that GitHub gives to a heading. Repeated ones are numbered.
    fn add_heading(&mut self, heading: &str) {
        let mut name = heading.to_lowercase().replace(' ', "-");
        name.retain(|it| it.is_alphanumeric() || "-_".contains(it));
        let mut anchor = name.clone();
        let mut repetitions = 0;
        while !self.anchors.insert(anchor) {
            repetitions += 1;
            anchor = format!("{name}-{repetitions}");
        }
    }
}

/// Reads the pages below `folder`. It does not ask Git, so that it works in a source archive.
fn read_pages(folder: &Path, pages: &mut BTreeMap<PathBuf, Page>) {
    for entry in fs::read_dir(folder).unwrap().map(Result::unwrap) {
        let path = entry.path();
        let name = entry.file_name().to_string_lossy().into_owned();
        let is_untracked = name == "target" || (name.starts_with('.') && name != ".github");
        if entry.file_type().unwrap().is_dir() && !is_untracked {
            read_pages(&path, pages);
        } else if name.ends_with(".md") {
            let page = Page::parse(&fs::read_to_string(&path).unwrap());
            pages.insert(path.canonicalize().unwrap(), page);
        }
    }
}

/// Returns `PAGE: LINK` for each link below `root` that leads nowhere.
fn broken_links(root: &Path) -> Vec<String> {
    let root = root.canonicalize().unwrap();
    let mut pages = BTreeMap::new();
    read_pages(&root, &mut pages);

    let mut broken = Vec::new();
    for (path, page) in &pages {
        for link in &page.relative_links {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = match file {
                "" => Ok(path.clone()),
                _ => path.with_file_name(file).canonicalize(),
            };
            let has_anchor = |page: &Page| page.anchors.contains(anchor);
            if !target.is_ok_and(|it| anchor.is_empty() || pages.get(&it).is_some_and(has_anchor)) {
                let name = path.strip_prefix(&root).unwrap().display();
                broken.push(format!("{name}: {link}"));
            }
        }
    }
    broken
}

#[test]
fn every_relative_link_resolves() {
    let broken = broken_links(Path::new(env!("CARGO_MANIFEST_DIR")));
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}

#[test]
fn a_missing_file_or_heading_is_found() {
    let root = tempfile::tempdir().unwrap();
    let page = "# `One`: two\n## One two\n```\n# comment\n```\n\
                [a](#one-two) [b](a.md#one-two-1) `[c](code.md)` [d](https://example.com)\n\
                [`e`](#comment) [f](b.md)";
    fs::write(root.path().join("a.md"), page).unwrap();

    assert_eq!(broken_links(root.path()), ["a.md: #comment", "a.md: b.md"]);
}

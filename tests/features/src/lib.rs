//! Cargo compiles a dependency again, with all that uses it, when tests enable more of its
//! features. This package enables those in every build of the workspace, so that the bed, its demo
//! and the tests share one. `cargo install` and `cargo archive` select only the plugin, and do not
//! get them.

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::collections::BTreeSet;
    use std::process::Command;

    fn packages_with_features(edges: &str) -> BTreeSet<String> {
        let tree = Command::new(env!("CARGO"))
            .args([
                "tree",
                "--workspace",
                "--frozen",
                "--color=never",
                "--prefix=none",
            ])
            .args(["--format={p} {f}", "--edges", edges])
            .output()
            .unwrap();
        assert!(tree.status.success(), "{tree:?}");
        String::from_utf8_lossy(&tree.stdout)
            .lines()
            .map(|line| line.trim_end_matches(" (*)").to_owned())
            .collect()
    }

    #[test]
    fn tests_enable_no_further_features() {
        let without_tests = packages_with_features("normal,build");
        let with_tests = packages_with_features("normal,build,dev");
        let compiled_twice: Vec<_> = without_tests.difference(&with_tests).collect();
        assert!(
            compiled_twice.is_empty(),
            "add to tests/features/Cargo.toml what `cargo tree -e features -i NAME` has beyond {compiled_twice:#?}"
        );
    }
}

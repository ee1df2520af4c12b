//! What the generators of the pages in `docs/` share.

const CODE_PREFIX: &str = "MDB";

/// Links the finding codes in the prose of `page` to their entries. Headings and code stay as they
/// are.
#[must_use]
pub fn link_finding_codes(page: &str) -> String {
    let mut linked = String::new();
    let mut is_in_block = false;
    for line in page.split_inclusive('\n') {
        is_in_block ^= line.starts_with("```");
        if is_in_block || line.starts_with('#') {
            linked.push_str(line);
            continue;
        }

        let mut is_in_span = false;
        for token in line.split_inclusive(is_separator) {
            let word = token.trim_end_matches(is_separator);
            let separator = &token[word.len()..];
            if !is_in_span && is_finding_code(word) {
                let anchor = word.to_lowercase();
                linked.push_str(&format!("[{word}](findings.md#{anchor}){separator}"));
            } else {
                linked.push_str(token);
            }
            is_in_span ^= separator == "`";
        }
    }
    linked
}

fn is_separator(character: char) -> bool {
    !character.is_alphanumeric()
}

fn is_finding_code(word: &str) -> bool {
    word.strip_prefix(CODE_PREFIX)
        .is_some_and(|number| number.parse::<u16>().is_ok())
}

#[must_use]
pub fn render_table(headings: &[&str], lines: impl IntoIterator<Item = Vec<String>>) -> String {
    let lines: Vec<String> = lines
        .into_iter()
        .map(|cells| format!("| {} |\n", cells.join(" | ")))
        .collect();
    format!(
        "| {} |\n|{}\n{}",
        headings.join(" | "),
        "---|".repeat(headings.len()),
        lines.concat()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_codes_in_prose_are_linked() {
        let unchanged = "### MDB101\n```\nerror MDB102\n```\nMDB9xx, `explain MDB103`";
        assert_eq!(
            link_finding_codes(&format!("{unchanged} (MDB104).\n")),
            format!("{unchanged} ([MDB104](findings.md#mdb104)).\n")
        );
    }
}

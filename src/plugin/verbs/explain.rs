//! `explain`: the text of a finding, an exit code or an application's error, and the cause of that error.

pub mod args;
mod causes;
pub mod screen;
#[cfg(test)]
mod tests;

use diagnose::report::app_errors::ReportedError;
use diagnose::report::rules;
use model::failure::{Exit, Failure};

use self::args::ExplainArgs;
use self::screen::{Explanation, ExplanationList};
use crate::common::context::CommandContext;

pub fn run_explain(args: &ExplainArgs, context: &mut CommandContext) -> Result<Exit, Failure> {
    if let Some((text, target)) = args.code.as_ref().zip(args.target.as_ref()) {
        if explain_own_code(text).is_some() {
            return Err(Failure::usage(format!(
                "{text} is no error of an application, so it takes no cluster"
            ))
            .with_hint("leave out the name"));
        }
        return causes::explain_on_cluster(&ReportedError::parse(text), target, context);
    }
    Ok(match &args.code {
        None => context.printer.print_result(&list_explanations()),
        Some(code) => context.printer.print_result(&explain_code(code)?),
    })
}

/// Lists the codes of all findings, and all exit codes.
#[must_use]
pub fn list_explanations() -> ExplanationList {
    let findings = rules::all_rules()
        .iter()
        .map(|rule| Explanation::from(*rule));
    ExplanationList {
        items: findings
            .chain(Exit::ALL.into_iter().map(Explanation::from))
            .collect(),
    }
}

/// An exit code, or the code of a finding in upper or lower case.
fn explain_own_code(code: &str) -> Option<Explanation> {
    let mut exits = Exit::ALL.into_iter();
    (exits
        .find(|exit| exit.code().to_string() == code)
        .map(Explanation::from))
    .or_else(|| rules::find_rule(code).map(Explanation::from))
}

/// Explains a code or an error. For an unknown code, the failure suggests similar ones.
pub fn explain_code(code: &str) -> Result<Explanation, Failure> {
    if let Some(explanation) = explain_own_code(code) {
        return Ok(explanation);
    }
    let reported = ReportedError::parse(code);
    if reported.is_recognized() {
        return Ok(Explanation::from(&reported));
    }

    let similar = similar_codes(code);
    let all = "all codes: kubectl mariadb explain";
    let hint = if similar.is_empty() {
        format!("add the name of a cluster, to check its server, clients and Jobs; {all}")
    } else {
        format!("codes like it: {}; {all}", similar.join(", "))
    };
    Err(Failure::usage(format!(
        "'{code}' is no finding, exit code or known error of an application"
    ))
    .with_hint(hint))
}

/// Returns up to five known codes that are spelled like `code`, the most similar first.
fn similar_codes(code: &str) -> Vec<&'static str> {
    let code = String::from_iter(code.chars().take(20)).to_ascii_uppercase();
    let mut found: Vec<_> = rules::all_rules()
        .iter()
        .map(|rule| (edit_distance(&code, rule.code), rule.code))
        .collect();
    found.retain(|(distance, _)| *distance <= 2);
    found.sort_unstable();
    found.into_iter().take(5).map(|(_, code)| code).collect()
}

/// Levenshtein distance of two short words.
fn edit_distance(left: &str, right: &str) -> usize {
    let right: Vec<char> = right.chars().collect();
    let mut row: Vec<usize> = (0..=right.len()).collect();
    for (row_index, letter) in left.chars().enumerate() {
        let mut diagonal = std::mem::replace(&mut row[0], row_index + 1);
        for (column, other) in right.iter().enumerate() {
            let replaced = diagonal + usize::from(letter != *other);
            diagonal = row[column + 1];
            row[column + 1] = replaced.min(diagonal + 1).min(row[column] + 1);
        }
    }
    row[right.len()]
}

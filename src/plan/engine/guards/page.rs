//! The text of `docs/guards.md`.

use super::{Check, GUARDS};

#[must_use]
pub fn guards_page() -> String {
    let mut page = String::from(
        "# Guards\n\nGenerated from the code. Every step of an [operation](operations.md) declares which servers it stops, starts or copies. \
        These guards judge the whole plan before it begins. Most judge each step again before it runs, also in a resume or an abort.\n\n\
        | guard | what it ensures | again at each step |\n|---|---|---|\n",
    );
    for guard in GUARDS {
        let again = if matches!(guard.check, Check::EachStep(_)) {
            "yes"
        } else {
            "no"
        };
        page += &format!("| {} | {} | {again} |\n", guard.name, guard.promise);
    }
    page += "\nEvery guard applies to every operation, with these exceptions:\n\n| guard | does not apply to | because |\n|---|---|---|\n";
    for guard in GUARDS {
        for (goals, reason) in guard.waivers {
            let commands = Vec::from_iter(goals.iter().map(|it| it.command_name())).join("`, `");
            page += &format!("| {} | `{commands}` | {reason} |\n", guard.name);
        }
    }
    page
}

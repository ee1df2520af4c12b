//! Asks at the terminal for a password that the containers of a cluster do not have.

use api::Password;
use api::process::Process;
use model::cluster::snapshot::Snapshot;
use model::fact::{Fact, SqlObstacle, Why};
use model::failure::Failure;

use crate::flags::global::{GlobalArgs, OutputFormat};
use crate::output::prompt;

/// Whether the user can be prompted for a password. This is false if `--password-from` is given, or
/// if a program reads the output.
#[must_use]
pub fn can_prompt_for_password(global: &GlobalArgs, process: &Process) -> bool {
    let is_human_output = matches!(
        global.output.format,
        OutputFormat::Table | OutputFormat::Wide
    );
    global.password_from.is_none()
        && is_human_output
        && process.terminal.stdin_is
        && process.terminal.stderr_is
}

/// Prompts for a database password if a server requires one and its container does not provide it.
/// Returns `None` if no prompt is needed or possible. Also returns `None` if the user enters
/// nothing; the server's state then stays unknown. Fails if the terminal cannot be read.
pub fn prompt_if_password_missing(
    snapshot: &Snapshot,
    global: &GlobalArgs,
    process: &Process,
) -> Result<Option<Password>, Failure> {
    let lacks_password = |server: &Fact<_>| {
        matches!(
            server,
            Fact::Unknown(Why::SqlUnavailable {
                obstacle: SqlObstacle::NoPassword,
                ..
            })
        )
    };
    let mut members = snapshot.members.values();
    if !members.any(|member| lacks_password(&member.server)) {
        return Ok(None);
    }
    prompt_for_root_password(snapshot, global, process)
}

/// The same, whatever the servers require.
pub fn prompt_for_root_password(
    snapshot: &Snapshot,
    global: &GlobalArgs,
    process: &Process,
) -> Result<Option<Password>, Failure> {
    if !can_prompt_for_password(global, process) {
        return Ok(None);
    }

    let answer = prompt::prompt_password(&format!(
        "Password of the root account of {}",
        snapshot.target.name
    ));
    let answer = answer
        .map_err(|problem| Failure::other(format!("the password cannot be read: {problem}")))?;
    Ok(Password::from_input(answer))
}

/// Whether a server denies all accounts of its container.
#[must_use]
pub fn is_login_denied(snapshot: &Snapshot) -> bool {
    snapshot.members.values().any(|member| {
        matches!(
            member.server,
            Fact::Unknown(Why::SqlUnavailable {
                obstacle: SqlObstacle::NoPassword | SqlObstacle::WrongPassword,
                ..
            })
        )
    })
}

//! Sets `safe_to_bootstrap` to 0 in the `grastate.dat` of a running member.

use std::time::Duration;

use api::writes::ChangeFailure;
use api::{Api, PodRef};

use api::exec::in_pod::{run_script, script_variable_assignments};

const WRITE_TIMEOUT: Duration = Duration::from_secs(20);
/// The shell script that sets `safe_to_bootstrap` to 0 in `grastate.dat`. It edits the file in
/// place, without truncating it, because the server keeps the file open and continues to write to
/// it.
const CLEAR_SAFE_TO_BOOTSTRAP_SCRIPT: &str = r#"file=$datadir/grastate.dat
state=$(sed 's/^\(safe_to_bootstrap:[[:space:]]*\)1/\10/' "$file") && printf '%s' "$state" 1<>"$file" && echo "$done"
--go
"#;

/// Sets `safe_to_bootstrap` to 0 in the `grastate.dat` of the running member in `pod`.
pub(crate) async fn clear_safe_to_bootstrap(
    api: &Api,
    pod: &PodRef,
    datadir: &str,
) -> Result<(), ChangeFailure> {
    let script = format!(
        "{}{CLEAR_SAFE_TO_BOOTSTRAP_SCRIPT}",
        script_variable_assignments(&[("datadir", datadir)])
    );
    let result = run_script(api, pod, &script, WRITE_TIMEOUT).await;
    result.map(drop).map_err(|error| {
        error.into_change_failure(&format!("writing grastate.dat of {}", pod.name))
    })
}

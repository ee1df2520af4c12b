//! Writes the preferred donors of a Galera cluster into the option files of its members.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;

use api::exec::in_pod::{run_script, script_variable_assignments};
use api::writes::ChangeFailure;
use api::{Api, PodRef};
use diagnose::manager::has_operator;
use diagnose::manifests::config::ClusterConfig;
use diagnose::manifests::config::donors::{
    OPERATOR_DONORS_FILE, donor_block, replace_donor_blocks,
};
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use observe::config::read_sources_of;
use observe::next_start::read_server_settings;

use super::object_edit::edit_object;

const POD_TIMEOUT: Duration = Duration::from_secs(20);
const WRITE_FILE_SCRIPT: &str = r#"if [ -n "$text" ]; then printf '%s\n' "$text" >"$file.new" && mv "$file.new" "$file"; else rm -f "$file"; fi && echo "$done"
--go
"#;

/// A failure is only reported, because an upgrade is possible without the preference, and one that
/// stays keeps no member from joining.
pub(super) async fn prefer_donors(api: &Api, snapshot: &Snapshot, donors: &BTreeSet<Ordinal>) {
    let result = if has_operator(snapshot) {
        write_operator_files(api, snapshot, donors).await
    } else {
        edit_config_maps(api, snapshot, donors).await
    };
    match result {
        Ok(()) => {}
        Err(why) if donors.is_empty() => {
            api.log_notice(&format!("wsrep_sst_donor was not removed: {why}"));
        }
        Err(why) => api.log_notice(&format!(
            "a member that restarts by itself may get a canary as its donor; run `status` then. \
             wsrep_sst_donor was not set: {why}"
        )),
    }
}

async fn edit_config_maps(
    api: &Api,
    snapshot: &Snapshot,
    donors: &BTreeSet<Ordinal>,
) -> Result<(), ChangeFailure> {
    let set = snapshot.target_workload();
    let sources = read_sources_of(api, snapshot, set).await?;
    let edits = if donors.is_empty() {
        replace_donor_blocks(&sources.config_maps, "")
    } else {
        let reads = donors.iter().map(async |donor| {
            let settings = read_server_settings(api, snapshot, *donor, POD_TIMEOUT).await;
            (*donor, settings)
        });
        let settings = BTreeMap::from_iter(join_all(reads).await);
        let sources = BTreeMap::from([(set.name.clone(), sources)]);
        let config = ClusterConfig::new(snapshot, &settings, Some(&sources));
        (config.prefer_members_as_donors()).map_err(ChangeFailure::Rejected)?
    };
    for edit in &edits {
        edit_object(api, snapshot, set, edit).await?;
    }
    Ok(())
}

/// The operator names each node after its pod.
async fn write_operator_files(
    api: &Api,
    snapshot: &Snapshot,
    donors: &BTreeSet<Ordinal>,
) -> Result<(), ChangeFailure> {
    let block = donor_block(&snapshot.pod_names(donors.iter()));
    let writes = snapshot.desired_ordinals().map(async |member| {
        let text = if donors.contains(&member) {
            &*block
        } else {
            ""
        };
        let variables = [("file", OPERATOR_DONORS_FILE), ("text", text)];
        let script = script_variable_assignments(&variables) + WRITE_FILE_SCRIPT;
        let pod = PodRef::for_member(snapshot, member);
        let result = run_script(api, &pod, &script, POD_TIMEOUT).await;
        result.map(drop).map_err(|error| {
            error.into_change_failure(&format!("writing {OPERATOR_DONORS_FILE} of {}", pod.name))
        })
    });
    join_all(writes).await.into_iter().collect()
}

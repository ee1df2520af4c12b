//! Sets the global variables of servers, and reads them back.

use std::collections::BTreeMap;
use std::time::Duration;

use api::exec::in_pod::{build_sql_script, run_script};
use api::sql::connection::SqlConnection;
use api::writes::ChangeFailure;
use api::{Api, PodRef};
use diagnose::manifests::config::values::has_value;
use model::cluster::settings::VariableValue;
use model::cluster::snapshot::Snapshot;
use model::names::Ordinal;
use observe::next_start::query_named_variables;
use plan::engine::decision::action_results::ActionResults;
use sql::quote::{quote_name, quote_string};

/// One statement, so that the server checks all values before it sets any.
fn set_global_sql(values: &[VariableValue]) -> String {
    let assign = |VariableValue {
                      name,
                      value,
                      is_number,
                  }: &VariableValue| {
        let literal = match value {
            None => "DEFAULT".to_owned(),
            Some(number) if *is_number && number.parse::<f64>().is_ok() => number.clone(),
            Some(text) => quote_string(text),
        };
        format!("GLOBAL {} = {literal}", quote_name(name))
    };
    format!(
        "SET {}",
        Vec::from_iter(values.iter().map(assign)).join(", ")
    )
}

/// Describes the first value that the server does not have.
async fn find_difference(
    api: &Api,
    pod: &PodRef,
    values: &[VariableValue],
) -> Result<Option<String>, ChangeFailure> {
    let names = values.iter().map(|value| value.name.as_str());
    let variables = query_named_variables(api, pod, names).await?.variables;
    Ok(values.iter().find_map(|VariableValue { name, value, .. }| {
        let (wanted, pod) = (value.as_ref()?, &pod.name);
        match variables.get(name) {
            Some(variable) if has_value(name, variable, wanted) => None,
            Some(variable) => Some(format!(
                "{pod} has {name}={}, and not {wanted}",
                variable.value
            )),
            None => Some(format!("{pod} has no setting {name}")),
        }
    }))
}

/// Fills the time zone tables of this server alone, if they are empty or half loaded.
async fn load_time_zones(api: &Api, pod: &PodRef) -> Result<(), ChangeFailure> {
    let script = build_sql_script(
        api,
        pod,
        &[],
        &[include_str!("time_zones.sh")],
        "load_time_zones",
    );
    let loading = Box::pin(run_script(api, pod, &script, Duration::from_mins(10))).await;
    loading.map(drop).map_err(|error| {
        error.into_change_failure(&format!("loading the time zones in {}", pod.name))
    })
}

pub(super) async fn set_variables(
    api: &Api,
    snapshot: &Snapshot,
    member: Ordinal,
    values: &[VariableValue],
) -> Result<ActionResults, ChangeFailure> {
    let pod = PodRef::for_member(snapshot, member);
    if values.iter().any(VariableValue::is_named_time_zone) {
        load_time_zones(api, &pod).await?;
    }
    let mut connection = SqlConnection::open(api, &pod).await?;
    let result = connection.execute(&set_global_sql(values)).await;
    connection.close();

    let difference = find_difference(api, &pod, values).await?;
    let has_default = values.iter().any(|value| value.value.is_none());
    let fault = match result {
        Ok(_) => difference,
        Err(ChangeFailure::SqlError { message, .. }) => (difference.is_some() || has_default)
            .then(|| format!("{} rejects the value: {message}", pod.name)),
        Err(failure) => return Err(failure),
    };
    Ok(ActionResults {
        unconfirmed_members: fault.map(|fault| (member, fault)).into_iter().collect(),
        ..ActionResults::default()
    })
}

pub(super) async fn check_variables(
    api: &Api,
    snapshot: &Snapshot,
    values: &BTreeMap<Ordinal, Vec<VariableValue>>,
) -> Result<ActionResults, ChangeFailure> {
    let mut results = ActionResults::default();
    for (member, values) in values {
        let difference =
            find_difference(api, &PodRef::for_member(snapshot, *member), values).await?;
        results
            .unconfirmed_members
            .extend(difference.map(|fault| (*member, fault)));
    }
    Ok(results)
}

//! Tests on a real API server without nodes, which take seconds. `cargo bed test` runs them in a
//! bed of their own.
//!
//! Arguments are those of any Rust test, with any number of filters.

mod fleet;
mod plugin;

use std::fs;
use std::process::ExitCode;

use anyhow::{Context, Result, ensure};
use bed::Bed;
use bed::command::{run_checked, run_with_input};
use libtest_mimic::{Arguments, Trial};
use model::volumes::quantity::parse_thousandths;
use serde_json::json;

type Test = fn(&Bed) -> Result<()>;

fn main() -> ExitCode {
    let bed = match std::env::var("BED")
        .context("BED names no bed; use `cargo bed test`")
        .and_then(|name| Bed::open(&name))
    {
        Ok(bed) => bed,
        Err(why) => {
            eprintln!("{why:#}");
            return ExitCode::FAILURE;
        }
    };
    let all = [
        (
            "pods_need_no_service_account",
            pods_need_no_service_account as Test,
        ),
        ("quantities_are_read_alike", quantities_are_read_alike),
        ("the_audit_log_tells_requests", the_audit_log_tells_requests),
        (
            "plugin_is_installed_by_krew_and_completed_by_kubectl",
            plugin::is_installed_by_krew_and_completed_by_kubectl,
        ),
        (
            "a_fleet_costs_no_more_requests_than_a_few",
            fleet::costs_no_more_requests_than_a_few,
        ),
    ];
    let trial = |(name, test): (&str, Test)| {
        let bed = bed.clone();
        Trial::test(name, move || {
            test(&bed).map_err(|why| format!("{why:#}").into())
        })
    };
    let (options, filters): (Vec<String>, Vec<String>) = std::env::args()
        .skip(1)
        .partition(|arg| arg.starts_with('-'));
    let chosen = |(name, _): &(&str, Test)| {
        filters.is_empty() || filters.iter().any(|filter| name.contains(filter.as_str()))
    };
    let arguments = Arguments::from_iter(["api".to_owned()].into_iter().chain(options));
    libtest_mimic::run(
        &arguments,
        all.into_iter().filter(chosen).map(trial).collect(),
    )
    .exit_code()
}

/// Pods can be created although no controller creates service accounts here.
fn pods_need_no_service_account(bed: &Bed) -> Result<()> {
    let container = json!({"name": "c", "image": "bed.local/busybox:1"});
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"generateName": "alone-", "namespace": "default"},
        "spec": {"containers": [container]},
    });
    let name = run_with_input(
        &mut bed.kubectl(&["create", "--filename=-", "--output=name"]),
        &pod.to_string(),
    )?;
    run_checked(&mut bed.kubectl(&["delete", "--wait=false", &name])).map(drop)
}

/// The API server accepts no request above its limit. So two amounts that can be each other's are equal.
fn quantities_are_read_alike(bed: &Bed) -> Result<()> {
    let mut containers = Vec::new();
    for number in [
        "0.5",
        "1.5",
        ".25",
        "3",
        "7.",
        "0.0001",
        "1234.56789",
        "007",
    ] {
        for suffix in [
            "", "n", "u", "m", "k", "M", "G", "Ki", "Mi", "Gi", "Ti", "e3", "E+2", "e-2",
        ] {
            let text = format!("{number}{suffix}");
            let ours = format!("{}m", parse_thousandths(&text).context(text.clone())?);
            for (request, limit) in [(&text, &ours), (&ours, &text)] {
                let resources = json!({"requests": {"cpu": request}, "limits": {"cpu": limit}});
                containers.push(json!({"name": format!("c{}", containers.len()), "image": "none", "resources": resources}));
            }
        }
    }
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "amounts", "namespace": "default"}, "spec": {"containers": containers}});
    run_with_input(
        &mut bed.kubectl(&["create", "--filename=-", "--dry-run=server"]),
        &pod.to_string(),
    )
    .map(drop)
}

/// Tests of the plugin search the audit log for secrets: it must hold every request, with its
/// arguments, and no body.
fn the_audit_log_tells_requests(bed: &Bed) -> Result<()> {
    let secret = [
        "create",
        "secret",
        "generic",
        "hidden",
        "--from-literal=key=never-to-be-seen",
    ];
    run_checked(&mut bed.kubectl(&secret))?;
    let asked = run_checked(&mut bed.kubectl(&[
        "get",
        "--raw",
        "/api/v1/namespaces/default/secrets/hidden?asked=to-be-seen",
    ]))?;
    run_checked(&mut bed.kubectl(&["delete", "secret", "hidden"]))?;
    // bmV2ZXI… is the secret in base64.
    ensure!(
        asked.contains("bmV2ZXItdG8tYmUtc2Vlbg"),
        "the secret was not kept: {asked}"
    );
    let log = fs::read_to_string(bed.layout().log_dir().join("audit.log"))?;
    ensure!(log.contains("?asked=to-be-seen"), "a request is missing");
    ensure!(
        !log.contains("never-to-be-seen") && !log.contains("bmV2ZXItdG8tYmUtc2Vlbg"),
        "a body was written down"
    );
    Ok(())
}

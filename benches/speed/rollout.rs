//! `restart` and `upgrade` of the bed's Galera cluster against kubectl.

use std::process::Command;

use anyhow::{Context, Result};

use crate::backup::{TURNS, setting};
use crate::measure::{median, time};
use crate::place::{Place, Program};
use crate::report::{Bar, Report};

/// `$1`: the plugin; `$2`: the namespace; `$3`: the StatefulSet; `$4`: its container.
const PRELUDE: &str = r#"set -e
program=$1 ns=$2 set=$3 container=$4
plugin() { "$program" -n "$ns" "$@"; }
by_hand() { kubectl -n "$ns" "$@"; kubectl -n "$ns" rollout status "statefulset/$set" --timeout=5m; plugin status "$set" || true; }
set_image() { by_hand set image "statefulset/$set" "$container=$1"; }
"#;
const AWAIT_HEALTH: &str = r#"plugin wait "$set" --for=healthy --timeout 5m"#;

pub fn measure(report: &mut Report, program: &Program, place: &Place) -> Result<()> {
    let ask = &place.ask;
    let seconds = |script: &str| {
        let mut command = Command::new("sh");
        command
            .args(["-c", &format!("{PRELUDE}{script}"), "sh"])
            .arg(&program.0)
            .args([&ask.namespace, &ask.set, &ask.container]);
        time(&mut command, &[0]).map(|taken| taken.as_secs_f64())
    };
    // Galera can reject an older patch release, so the two images are tags of one version.
    let images = std::env::var("SPEED_TAGS").context("SPEED_TAGS is not set")?;
    let (old, new) = images
        .split_once(' ')
        .context("SPEED_TAGS is not `OLD NEW`")?;
    seconds(&format!("set_image {old}"))?;

    let restart = [
        r#"plugin restart "$set" --yes"#.to_owned(),
        r#"by_hand rollout restart "statefulset/$set""#.to_owned(),
    ];
    let upgrade = [
        format!(r#"plugin upgrade "$set" --image {new} --yes"#),
        format!("set_image {old}"),
    ];
    for (name, [own, by_hand]) in [("restart", restart), ("upgrade", upgrade)] {
        let measure = |script: &str| seconds(AWAIT_HEALTH).and_then(|_| seconds(script));
        let mut times = Vec::new();
        for _ in 0..setting("SPEED_TURNS", TURNS)? {
            times.push((measure(&own)?, measure(&by_hand)?));
        }
        report.line(
            format!("{name} against kubectl's: {times:.1?} s"),
            median(times.iter().map(|it| it.0 / it.1)),
            2,
            " ×",
            Bar::AtMost(1.4),
        );
    }
    Ok(())
}

//! Data from one pod to another: a script that sends it, and one that takes it.

use std::time::Duration;

use futures::future::{Either, select};
use tokio::time::timeout;

use crate::api::{Api, PodRef};
use crate::carry_out::in_pod::{Broken, run};
use crate::decide::helper::HelperKind;
use crate::model::fact::Why;

/// If one side fails, the other one ends soon, and may know why.
const SOON: Duration = Duration::from_secs(5);

/// One of the two sides.
pub(super) struct Side<'a> {
    pub pod: &'a PodRef,
    pub script: String,
}

impl Side<'_> {
    async fn run(&self, api: &Api) -> Result<String, Broken> {
        let printed = run(
            api,
            self.pod,
            self.script.as_bytes(),
            HelperKind::Store.lifetime(),
        )
        .await?;
        Ok(String::from_utf8_lossy(&printed).into_owned())
    }
}

/// Runs both, and returns what each has printed.
///
/// # Errors
/// Why one of them did not finish.
pub(super) async fn relay(
    api: &Api,
    gives: &Side<'_>,
    takes: &Side<'_>,
) -> Result<(String, String), Why> {
    let ended = select(Box::pin(gives.run(api)), Box::pin(takes.run(api))).await;
    let late = || Err(Broken::Lost(Why::TimedOut(SOON)));
    let (given, taken) = match ended {
        Either::Left((given @ Ok(_), takes)) => (given, takes.await),
        Either::Right((taken @ Ok(_), gives)) => (gives.await, taken),
        Either::Left((given, takes)) => {
            (given, timeout(SOON, takes).await.unwrap_or_else(|_| late()))
        }
        Either::Right((taken, gives)) => {
            (timeout(SOON, gives).await.unwrap_or_else(|_| late()), taken)
        }
    };
    match (given, taken) {
        (Ok(given), Ok(taken)) => Ok((given, taken)),
        (Err(broken), Ok(_) | Err(Broken::Lost(_))) => Err(broken.why(&gives.pod.name)),
        (Ok(_) | Err(Broken::Lost(_)), Err(broken)) => Err(broken.why(&takes.pod.name)),
        (Err(given), Err(taken)) => Err(Why::Failed(format!(
            "{}; {}",
            given.why(&gives.pod.name),
            taken.why(&takes.pod.name)
        ))),
    }
}

//! A bootstrap pod that clients cannot reach until the user has checked its data (safety A10): it is never Ready, and the other members
//! find it through the Service in `spec.serviceName`, which publishes addresses that are not ready.

use crate::decide::rules::operations as rules;
use crate::model::fact::Why;
use crate::model::kubernetes::Service;
use crate::model::names::Ordinal;
use crate::model::snapshot::Snapshot;

use super::action::Action;
use super::bootstrap::bootstrap_name;
use super::memo::Memo;
use super::plan::{Refusal, Step};

/// Why clients could reach a pod that is not Ready, or the other members could not find it.
///
/// # Errors
/// The Services are not known.
pub(super) fn impossible(seen: &Snapshot) -> Result<Option<Refusal>, Why> {
    let set = &seen.objects.stateful_set;
    let services = seen.objects.services.known().map_err(Clone::clone)?;
    let refusal = |summary: String, because: String| {
        Some(Refusal::new(&rules::CLIENTS_LED, summary).because([because]))
    };
    let own = services
        .iter()
        .find(|service| service.name == set.service_name);
    if !own.is_some_and(|service| service.publishes_not_ready) {
        let summary = format!(
            "the other members of {} would not find a bootstrap pod that is not Ready",
            set.name
        );
        return Ok(refusal(
            summary,
            format!(
                "service/{}: publishNotReadyAddresses is not true",
                set.service_name
            ),
        ));
    }
    let leads =
        |service: &&Service| service.name != set.service_name && service.publishes_not_ready;
    Ok(services.iter().find(leads).and_then(|service| {
        let summary = format!(
            "service/{} also sends clients to pods of {} that are not Ready",
            service.name, set.name
        );
        refusal(
            summary,
            format!("service/{}: publishNotReadyAddresses is true", service.name),
        )
    }))
}

/// The step at which it stops, unless it did so before.
pub(super) fn hold(seen: &Snapshot, memo: &Memo, bootstrap_node: Ordinal) -> Option<Step> {
    if !memo.recovery.holds || memo.recovery.held {
        return None;
    }
    let name = &seen.target.name;
    let pod = bootstrap_name(name, bootstrap_node);
    let say = format!(
        "stop here, with {pod} alone, until you run `kubectl mariadb operation resume {name}`; then the others join. Only the Service {} \
         leads to this pod: the members find each other by it",
        seen.objects.stateful_set.service_name
    );
    Some(Step::new(
        "hold traffic",
        say,
        Action::Hold {
            ordinal: bootstrap_node,
        },
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::fact::Fact;
    use crate::model::kubernetes::Service;
    use crate::model::testing::healthy_galera;

    #[test]
    fn only_the_service_of_the_members_leads_to_a_pod_that_is_not_ready() {
        let mut seen = healthy_galera();
        assert!(matches!(impossible(&seen), Ok(None)));
        let Fact::Known(services) = &mut seen.objects.services else {
            panic!("services")
        };
        let clients = Service {
            name: "db-sql".to_owned(),
            headless: false,
            publishes_not_ready: false,
            ..services[0].clone()
        };
        services.push(clients);
        assert!(matches!(impossible(&seen), Ok(None)));
        let Fact::Known(services) = &mut seen.objects.services else {
            panic!("services")
        };
        services[1].publishes_not_ready = true;
        let refusal = impossible(&seen).unwrap().unwrap();
        assert!(
            refusal.rule == &rules::CLIENTS_LED && refusal.summary.contains("service/db-sql"),
            "{refusal:?}"
        );
        let Fact::Known(services) = &mut seen.objects.services else {
            panic!("services")
        };
        (
            services[0].publishes_not_ready,
            services[1].publishes_not_ready,
        ) = (false, false);
        let refusal = impossible(&seen).unwrap().unwrap();
        assert!(
            refusal.summary.contains("would not find a bootstrap pod"),
            "{refusal:?}"
        );
        seen.objects.services = Fact::Unknown(Why::Forbidden("list services".to_owned()));
        assert!(impossible(&seen).is_err());
    }

    #[test]
    fn it_is_held_once() {
        let seen = healthy_galera();
        let mut memo = Memo::new(&seen);
        assert_eq!(hold(&seen, &memo, Ordinal(1)), None);
        memo.recovery.holds = true;
        let step = hold(&seen, &memo, Ordinal(1)).unwrap();
        assert!(
            step.act
                == Action::Hold {
                    ordinal: Ordinal(1)
                }
                && step.say.contains("db-1-bootstrap alone"),
            "{step:?}"
        );
        memo.recovery.held = true;
        assert_eq!(hold(&seen, &memo, Ordinal(1)), None);
    }
}

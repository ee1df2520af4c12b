//! The API groups that are served, to distinguish a missing kind from a missing permission.

use std::collections::BTreeSet;

use serde::Deserialize;

use model::fact::Fact;
use model::operator::OperatorApiGroup;

use crate::{Api, ApiRequest};

#[derive(Deserialize)]
struct DiscoveredGroups {
    groups: Vec<DiscoveredGroup>,
}

#[derive(Deserialize)]
struct DiscoveredGroup {
    name: String,
}

/// Discovers which API groups of mariadb-operator the API server serves.
pub async fn discover_operator_groups(api: &Api) -> Fact<BTreeSet<OperatorApiGroup>> {
    let api_request = ApiRequest {
        verb: "get",
        api_group_path: "",
        resource: "/apis",
        namespace: None,
        name: None,
    };
    let request = http::Request::get("/apis")
        .body(Vec::new())
        .map_err(kube::core::request::Error::BuildRequest);
    let response = api
        .send_and_parse_json::<DiscoveredGroups>(&api_request, request)
        .await;

    let operator_groups = |discovered: DiscoveredGroups| {
        let is_served = |group: &OperatorApiGroup| {
            discovered
                .groups
                .iter()
                .any(|served| served.name == group.name())
        };
        OperatorApiGroup::ALL
            .into_iter()
            .filter(is_served)
            .collect()
    };
    Fact::from(response.map(operator_groups).map_err(Into::into))
}

//! The API groups that are served, to distinguish a missing kind from a missing permission.

use std::collections::BTreeSet;

use serde::Deserialize;

use crate::model::fact::Fact;
use crate::model::operator::ApiGroup;

use super::{Api, ApiRequest};

#[derive(Deserialize)]
struct DiscoveredGroups {
    groups: Vec<DiscoveredGroup>,
}

#[derive(Deserialize)]
struct DiscoveredGroup {
    name: String,
}

/// The groups of mariadb-operator that are served here.
pub async fn of_operators(api: &Api) -> Fact<BTreeSet<ApiGroup>> {
    let ask = ApiRequest {
        verb: "get",
        group: "",
        resource: "/apis",
        namespace: None,
        name: None,
    };
    let request = http::Request::get("/apis")
        .body(Vec::new())
        .map_err(kube::core::request::Error::BuildRequest);
    let said = api.ask::<DiscoveredGroups>(&ask, request).await;
    let known = |said: DiscoveredGroups| {
        let is_there =
            |group: &ApiGroup| said.groups.iter().any(|served| served.name == group.name());
        ApiGroup::ALL.into_iter().filter(is_there).collect()
    };
    Fact::from(said.map(known).map_err(Into::into))
}

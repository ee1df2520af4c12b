//! The permission that a request requires, as a role would grant it.

use super::Request;

/// A verb on a resource, in a namespace or in the whole API server.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Permission {
    /// The API group; `""` is the core group.
    pub group: String,
    /// The resource with its subresource, such as `pods/exec`.
    pub resource: String,
    pub verb: &'static str,
    pub is_namespaced: bool,
}

impl Permission {
    /// The permission that `request` requires, or `None` for discovery and other requests that
    /// every user may make.
    pub fn required_for(request: &Request) -> Option<Self> {
        let parts: Vec<&str> = request
            .path
            .split('/')
            .filter(|part| !part.is_empty())
            .collect();
        let (group, parts) = match parts.as_slice() {
            ["api", _, rest @ ..] if !rest.is_empty() => ("", rest),
            ["apis", group, _, rest @ ..] if !rest.is_empty() => (*group, rest),
            _ => return None,
        };
        let (is_namespaced, parts) = match parts {
            ["namespaces", _, rest @ ..] if !rest.is_empty() => (true, rest),
            rest => (false, rest),
        };
        let (resource, is_named) = match parts {
            [resource] => ((*resource).to_owned(), false),
            [resource, _] => ((*resource).to_owned(), true),
            [resource, _, part] => (format!("{resource}/{part}"), true),
            _ => return None,
        };

        let is_watch = request
            .query_param("watch")
            .is_some_and(|value| value != "false" && value != "0");
        let verb = match request.method.as_str() {
            "POST" => "create",
            "PUT" => "update",
            "PATCH" => "patch",
            "DELETE" if is_named => "delete",
            "DELETE" => "deletecollection",
            _ if is_watch => "watch",
            _ if is_named => "get",
            _ => "list",
        };

        Some(Self {
            group: group.to_owned(),
            resource,
            verb,
            is_namespaced,
        })
    }

    /// The permission as the API server and the plugin name it: `list statefulsets.apps`.
    pub fn name(&self) -> String {
        let Self {
            verb,
            resource,
            group,
            ..
        } = self;
        if group.is_empty() {
            format!("{verb} {resource}")
        } else {
            format!("{verb} {resource}.{group}")
        }
    }
}

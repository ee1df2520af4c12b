//! The trials of `restore` with dumps.

use bed::testing::shape::{Kind, Shape, Version};

use super::{Body, KEEPS, group};
use crate::dumps;
use crate::groups::Group;

pub(super) fn groups(version: Version) -> Vec<Group> {
    let trials: [(_, _, Body); 4] = [
        ("dumps::rejected", KEEPS, dumps::rejected),
        ("dumps::parts_of_a_backup", KEEPS, dumps::parts_of_a_backup),
        (
            "dumps::as_the_client_loads_them",
            KEEPS,
            dumps::as_the_client_loads_them,
        ),
        ("dumps::under_writers", KEEPS, dumps::under_writers),
    ];
    [
        Shape::new(Kind::Single, version),
        Shape::new(Kind::Galera, version),
        Shape::new(Kind::Replication, version),
        Shape::operator(Kind::Replication, version),
    ]
    .map(|shape| group(shape, &trials))
    .into()
}

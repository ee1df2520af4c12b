use super::*;

const STARTED: ContainerMemory = ContainerMemory {
    limit: 512 * MIB,
    used: 100 * MIB,
    unfilled_pool: 320 * MIB,
    pool_size: 330 * MIB,
    data_on_disk: 30 * MIB,
    dumped_bytes: 30 * MIB,
    largest_possible_row: 16 * MIB,
    logs_changes: false,
    loses_data_with_pod: false,
};

#[test]
fn a_dump_fills_the_buffer_pool_as_far_as_there_is_data() {
    assert!(STARTED.has_ample_room(ClientProgram::Dump));
    let large = ContainerMemory {
        data_on_disk: 900 * MIB,
        ..STARTED
    };
    assert!(!large.has_ample_room(ClientProgram::Dump));
    assert!(large.has_ample_room(ClientProgram::PhysicalCopy));
}

#[test]
fn a_large_statement_needs_a_helper_and_a_huge_one_the_named_limit() {
    let load = |size| ClientProgram::Load {
        largest_statement_bytes: size * MIB,
        total_bytes: 900 * MIB,
    };
    assert!(STARTED.has_ample_room(load(1)));
    assert!(STARTED.ensure_server_survives(load(8), true).is_err());
    assert!(STARTED.ensure_server_survives(load(8), false).is_ok());
    // The load would fit, but not the next backup.
    assert!(STARTED.ensure_server_survives(load(10), false).is_err());

    let limit = STARTED
        .ensure_server_survives(load(60), false)
        .unwrap_err()
        .required;
    assert!(ContainerMemory { limit, ..STARTED }.has_ample_room(load(60)));
}

#[test]
fn no_helper_saves_a_server_without_room_for_its_own_rows() {
    let full = ContainerMemory {
        used: 480 * MIB,
        unfilled_pool: 0,
        ..STARTED
    };
    assert!(
        full.ensure_server_survives(ClientProgram::Dump, false)
            .is_err()
    );
    assert!(
        full.ensure_server_survives(ClientProgram::PhysicalCopy, false)
            .is_ok()
    );
    assert!(
        ContainerMemory {
            largest_possible_row: MIB,
            ..full
        }
        .ensure_server_survives(ClientProgram::Dump, true)
        .is_ok()
    );
}

#[test]
fn a_binary_log_needs_room_for_further_copies_of_a_large_row() {
    let load = ClientProgram::Load {
        largest_statement_bytes: 8 * MIB,
        total_bytes: 900 * MIB,
    };
    let logging = ContainerMemory {
        logs_changes: true,
        ..STARTED
    };
    assert!(STARTED.ensure_server_survives(load, false).is_ok());
    let limit = logging
        .ensure_server_survives(load, false)
        .unwrap_err()
        .required;
    assert!(
        ContainerMemory { limit, ..logging }
            .ensure_server_survives(load, true)
            .is_ok()
    );
}

#[test]
fn a_higher_limit_is_no_advice_for_data_in_the_pod() {
    let full = ContainerMemory {
        used: 497 * MIB,
        loses_data_with_pod: true,
        ..STARTED
    };
    assert!(!full.can_measure_rows());
    assert!(STARTED.ensure_move_fits().is_ok() && full.ensure_move_fits().is_err());
    let message = full
        .ensure_server_survives(ClientProgram::Dump, false)
        .unwrap_err()
        .to_string();
    assert!(message.contains("SET GLOBAL") && !message.contains("raise"));
}

#[test]
fn small_rows_are_refused_only_if_they_fill_the_pool_beyond_the_limit() {
    for (pool, data, fits) in [
        (1024, 600, false),
        (1024, 400, false),
        (1024, 200, true),
        (380, 600, true),
    ] {
        let memory = ContainerMemory {
            pool_size: pool * MIB,
            unfilled_pool: (pool - 10) * MIB,
            data_on_disk: 900 * MIB,
            dumped_bytes: data * MIB,
            largest_possible_row: MIB,
            ..STARTED
        };
        let load = ClientProgram::Load {
            largest_statement_bytes: MIB,
            total_bytes: data * MIB,
        };
        for program in [ClientProgram::Dump, load] {
            assert_eq!(
                memory.ensure_server_survives(program, false).is_ok(),
                fits,
                "{pool} {data} {program:?}"
            );
        }
    }
}

/// Servers were OOMKilled with these figures.
#[test]
fn a_physical_copy_in_the_container_needs_more_than_a_move() {
    for used in [190, 210] {
        let memory = ContainerMemory {
            limit: 256 * MIB,
            used: used * MIB,
            unfilled_pool: 0,
            largest_possible_row: MIB,
            loses_data_with_pod: true,
            ..STARTED
        };
        assert!(
            memory
                .ensure_server_survives(ClientProgram::PhysicalCopy, true)
                .is_err()
        );
        assert!(memory.ensure_move_fits().is_ok());
    }
}

/// `mariadb-dump` failed at a row of 14 MiB with an allowance of 41 MiB.
#[test]
fn a_dump_that_must_complete_has_room_for_three_copies_of_a_row() {
    let with_free = |free: u64| ContainerMemory {
        used: (488 - free) * MIB,
        unfilled_pool: 0,
        largest_possible_row: 14 * MIB,
        ..STARTED
    };
    assert!(with_free(82).dump_allowance() > 46 * MIB);
    assert!(with_free(90).ensure_dump_completes_in_container().is_ok());

    let cramped = with_free(60);
    assert!(
        cramped
            .ensure_server_survives(ClientProgram::Dump, true)
            .is_ok()
    );
    let limit = cramped
        .ensure_dump_completes_in_container()
        .unwrap_err()
        .required;
    assert!(ContainerMemory { limit, ..cramped }.has_ample_room(ClientProgram::Dump));
}

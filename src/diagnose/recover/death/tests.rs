use super::*;
use model::fact::Fact;
use model::testing::healthy_galera;

#[test]
fn only_its_own_local_volume_ties_a_pending_pod_to_a_node_that_is_gone() {
    for (claim, is_local, is_proven) in [(1, true, true), (1, false, false), (0, true, false)] {
        let mut snapshot = healthy_galera();
        let member = snapshot.members.get_mut(&Ordinal::new(1)).unwrap();
        member.pod.as_mut().unwrap().node = None;
        let Fact::Known(claims) = &mut snapshot.objects.claims else {
            panic!("claims")
        };
        claims[claim].is_node_local = Some(is_local);
        claims[claim].selected_node = Some("gone".to_owned());

        assert_eq!(
            find_server_down_proof(&snapshot, Ordinal::new(1)).is_some(),
            is_proven
        );
    }
}

use super::*;

#[test]
fn arrows_say_whether_they_are_a_sequence_or_a_choice() {
    for expected in [
        " status db",
        "first rebuild db-1; then rebuild db-2; see kubectl logs db-1",
        "either operation resume db; or operation abort db; or operation abort db --give-up",
        "first galera grastate db; then operation abort db; then galera bootstrap db-0; or galera bootstrap db-1",
        "first operation abort db --give-up; then upgrade db --image mariadb:11.8",
        "either upgrade db --undo; or operation resume db",
        "either binlog purge db --free 1Gi; or pvc expand db --size 2Gi; see pvc usage db",
        "either restore db --from pvc/old; or kubectl delete pvc old",
        "first kubectl delete pvc a; then kubectl delete pvc b",
        "first kubectl get sts db > saved.yaml; then kubectl replace -f saved.yaml",
        "first sql db --write -e A; then sql db --write -e B; see sql db -e C",
        "see status db; see explain MDB181",
    ] {
        let (words, commands): (Vec<&str>, Vec<&str>) = (expected.split("; "))
            .map(|arrow| arrow.split_once(' ').unwrap())
            .unzip();
        let parse = |line: &&str| match line.strip_prefix("kubectl ") {
            None => NextCommand::plugin(line),
            Some(line) => match line.split_once(" > ") {
                Some((arguments, file)) => NextCommand::kubectl_to_file(arguments, file),
                None => NextCommand::kubectl(line),
            },
        };
        let links = link_commands(&Vec::from_iter(commands.iter().map(parse)));
        let linked = Vec::from_iter(links.into_iter().map(Link::word));
        assert_eq!(linked, words, "{expected}");
    }
}

use super::*;

#[test]
fn a_receiver_accepts_only_the_sender() {
    for (sender, options) in [
        ("10.0.0.12", ",pf=ip4,reuseaddr,range=10.0.0.12/32,"),
        ("fd00::c", ",pf=ip6,reuseaddr,range=[fd00::c]/128,"),
    ] {
        let address = socat_listen_address(sender);
        assert!(address.starts_with("OPENSSL-LISTEN:4444") && address.contains(options));
    }
    assert!(socat_connect_address("fd00::9").starts_with("OPENSSL:[fd00::9]:4444,pf=ip6,"));
}

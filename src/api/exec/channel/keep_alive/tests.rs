use super::*;

#[tokio::test]
async fn an_unused_socket_is_pinged_and_closes_with_its_owner() {
    let (sender, mut peer) = futures::channel::mpsc::unbounded::<Message>();
    let socket = PingedSocket::new(sender, Duration::from_millis(1));
    for _ in 0..2 {
        assert!(peer.next().await.unwrap().is_ping());
    }

    drop(socket);
    assert!(peer.all(async |message| message.is_ping()).await);
}

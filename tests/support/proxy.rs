//! Proxies that forward every connection to one server, whatever host is requested.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};

pub struct FakeProxy {
    pub address: SocketAddr,
    requested_targets: Arc<Mutex<Vec<String>>>,
}

impl FakeProxy {
    /// Starts a proxy that speaks HTTP `CONNECT`.
    pub async fn start_http(upstream: SocketAddr) -> Self {
        Self::start(upstream, false).await
    }

    /// Starts a proxy that speaks SOCKS 5 without authentication.
    pub async fn start_socks(upstream: SocketAddr) -> Self {
        Self::start(upstream, true).await
    }

    async fn start(upstream: SocketAddr, is_socks: bool) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let proxy = Self {
            address: listener.local_addr().unwrap(),
            requested_targets: Arc::default(),
        };

        let requested_targets = Arc::clone(&proxy.requested_targets);
        tokio::spawn(async move {
            while let Ok((mut client, _)) = listener.accept().await {
                let requested_targets = Arc::clone(&requested_targets);
                tokio::spawn(async move {
                    let target = if is_socks {
                        accept_socks_handshake(&mut client).await
                    } else {
                        accept_http_connect(&mut client).await
                    };
                    requested_targets.lock().unwrap().push(target);
                    let mut server = TcpStream::connect(upstream).await.unwrap();
                    // Ends with an error when one side hangs up; both are then gone.
                    let _ = copy_bidirectional(&mut client, &mut server).await;
                });
            }
        });
        proxy
    }

    /// The targets that clients requested, as `HOST:PORT`.
    pub fn requested_targets(&self) -> Vec<String> {
        self.requested_targets.lock().unwrap().clone()
    }
}

async fn accept_http_connect(client: &mut TcpStream) -> String {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(client.read_u8().await.unwrap());
    }
    client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
    let head = String::from_utf8(head).unwrap();
    head.strip_prefix("CONNECT ")
        .unwrap()
        .split(' ')
        .next()
        .unwrap()
        .to_owned()
}

async fn accept_socks_handshake(client: &mut TcpStream) -> String {
    let mut hello = [0; 2];
    client.read_exact(&mut hello).await.unwrap();
    let mut methods = vec![0; hello[1].into()];
    client.read_exact(&mut methods).await.unwrap();
    client.write_all(&[5, 0]).await.unwrap();

    let mut request = [0; 5];
    client.read_exact(&mut request).await.unwrap();
    assert_eq!(request[..4], [5, 1, 0, 3], "the name is left to the proxy");
    let mut name = vec![0; request[4].into()];
    client.read_exact(&mut name).await.unwrap();
    let port = client.read_u16().await.unwrap();

    client
        .write_all(&[5, 0, 0, 1, 0, 0, 0, 0, 0, 0])
        .await
        .unwrap();
    format!("{}:{port}", String::from_utf8(name).unwrap())
}

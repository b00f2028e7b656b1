//! The listener with a protocol that is not HTTP.

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::*;
use crate::tls::Transport;

/// Sends each digit back. Anything else is malformed.
struct Echo;

impl Protocol for Echo {
    async fn serve<S: ClientStream>(
        &self,
        mut stream: S,
        connection: &Arc<Connection>,
        _: &mut watch::Receiver<bool>,
    ) -> Ended {
        while let Ok(byte) = stream.read_u8().await {
            let _request = connection.begin();
            if !byte.is_ascii_digit() {
                return Ended::Malformed;
            }
            stream.write_u8(byte).await.unwrap();
        }
        Ended::Closed
    }
}

#[tokio::test]
async fn any_protocol_is_served_counted_and_drained() {
    let socket = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let (address, metrics) = (socket.local_addr().unwrap(), Arc::<ConnectionMetrics>::default());
    let listener = Arc::new(Listener {
        port: Port {
            protocol: Echo,
            transport: Arc::new(Transport::new(None, &[])),
            trusted_proxies: Vec::new(),
        },
        metrics: metrics.clone(),
        waiting: Arc::default(),
        idle_timeout: Duration::from_secs(600),
    });
    let ((stop, stopped), (_probe, probes)) = (watch::channel(false), AcceptLoopProbe::new());
    let client = async {
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_u8(b'7').await.unwrap();
        assert_eq!((stream.read_u8().await.unwrap(), metrics.connections().0), (b'7', 1));
        stream.write_u8(b'x').await.unwrap();
        stream.read_u8().await.unwrap_err();
        stop.send_replace(true);
    };
    tokio::join!(
        listener.run(
            ClientListeners::new(PortKind::Http, [socket]).unwrap(),
            probes,
            mpsc::channel(1).1,
            stopped
        ),
        client
    );
    assert_eq!((metrics.closed(CloseReason::Malformed), metrics.connections().0), (1, 0));
}

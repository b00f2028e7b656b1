//! A TCP proxy whose connections can get stuck, like those of a faulty service mesh.

use std::net::{Ipv4Addr, SocketAddr};

use tokio::io::{copy, copy_bidirectional, sink};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};

/// Forwards connections to one address. Dropping the proxy closes its port and its connections.
#[derive(Debug)]
pub struct TcpProxy {
    addr: SocketAddr,
    stick: watch::Sender<()>,
    task: JoinHandle<()>,
}

impl TcpProxy {
    /// Listens on a free loopback port.
    ///
    /// # Panics
    /// If there is no free port.
    pub async fn start(target: SocketAddr) -> Self {
        let listener =
            TcpListener::bind(crate::reserve_port(Ipv4Addr::LOCALHOST)).await.expect("the port is reserved");
        let addr = listener.local_addr().expect("it is bound");
        let stick = watch::Sender::new(());
        let sticks = stick.clone();
        let task = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((caller, _)) = listener.accept().await {
                connections.spawn(forward(caller, target, sticks.subscribe()));
            }
        });
        Self { addr, stick, task }
    }

    /// The address to connect to.
    pub fn addr(&self) -> SocketAddr {
        self.addr
    }

    /// Makes the existing connections discard all data while they stay open. New connections work.
    pub fn stick_connections(&self) {
        self.stick.send_replace(());
    }
}

impl Drop for TcpProxy {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn forward(
    mut caller: TcpStream,
    target: SocketAddr,
    mut stuck: watch::Receiver<()>,
) -> std::io::Result<()> {
    let mut server = TcpStream::connect(target).await?;
    caller.set_nodelay(true)?;
    server.set_nodelay(true)?;
    tokio::select! {
        biased;
        _ = stuck.changed() => {}
        result = copy_bidirectional(&mut caller, &mut server) => return result.map(drop),
    }
    let discard = async |mut stream: TcpStream| copy(&mut stream, &mut sink()).await;
    let (from_caller, from_server) = tokio::join!(discard(caller), discard(server));
    from_caller.and(from_server).map(drop)
}

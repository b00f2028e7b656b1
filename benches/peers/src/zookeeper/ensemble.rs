//! ZooKeeper's servers, and the calls that both ways of locking share.

use std::process::Command;
use std::sync::Arc;

use holdfast_bench::{Placement, Settings, TargetError};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use zookeeper_client::{Client, Error};

use crate::placement::select_nodes;

/// The servers that clients talk to.
#[derive(Clone, Debug)]
pub(crate) struct Ensemble(Arc<[String]>);

impl Ensemble {
    /// Selects servers by `placement` from these addresses, such as `127.0.0.1:2181`.
    pub(crate) async fn open(addresses: &[String], placement: Placement) -> Result<Self, TargetError> {
        select_nodes(addresses, placement, leads).await.map(Self)
    }

    pub(super) async fn session(&self, settings: &Settings) -> Result<Client, TargetError> {
        let address = &self.0[settings.number % self.0.len()];
        // The servers grant at most 40 s, whatever is asked for.
        let connector = Client::connector().with_session_timeout(settings.ttl).with_fail_eagerly();
        let unreachable =
            |error: Error| TargetError::Unreachable { address: address.clone(), why: error.to_string() };
        connector.connect(address).await.map_err(unreachable)
    }
}

/// Asks a server with the command `srvr` whether it is the leader.
pub(crate) async fn leads(address: &str) -> Result<bool, TargetError> {
    let asked = async {
        let mut stream = TcpStream::connect(address).await?;
        stream.write_all(b"srvr").await?;
        let mut response = String::new();
        stream.read_to_string(&mut response).await?;
        Ok::<_, std::io::Error>(response)
    };
    let unreachable =
        |error: std::io::Error| TargetError::Unreachable { address: address.into(), why: error.to_string() };
    Ok(asked.await.map_err(unreachable)?.contains("Mode: leader"))
}

/// A JVM that logs errors only.
pub(crate) fn java(class_path: &str, main_class: &str) -> Command {
    let mut command = Command::new("java");
    command.args(["-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp", class_path, main_class]);
    command
}

pub(super) fn failed(error: Error) -> TargetError {
    match error {
        Error::ConnectionLoss | Error::Timeout | Error::SessionExpired | Error::ClientClosed => {
            TargetError::Broken(error.to_string())
        }
        _ => TargetError::Refused(error.to_string()),
    }
}

/// Every request keeps a session alive. This is the cheapest one that also shows that the lock is still held.
pub(super) async fn renew(session: &Client, path: &str) -> Result<(), TargetError> {
    let stat = session.check_stat(path).await.map_err(failed)?;
    stat.map(drop).ok_or_else(|| TargetError::Refused("the node is gone".into()))
}

/// Syncs with the leader first, because a plain read may be stale.
pub(super) async fn read(session: &Client, path: &str) -> Result<(), TargetError> {
    session.sync(path).await.map_err(failed)?;
    session.get_data(path).await.map(drop).map_err(failed)
}

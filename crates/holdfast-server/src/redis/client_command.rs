//! The subcommands of `CLIENT`.

use std::sync::Arc;

use bytes::Bytes;
use holdfast_redis::{Reply, errors, parse_integer};

use super::clients::ClientEntry;
use super::state::{ConnectionState, text, word};

/// The longest name of a client or its library, in bytes.
const NAME_LEN_MAX: usize = 256;

impl ConnectionState<'_> {
    pub(super) async fn client(&mut self, args: &[Bytes]) -> Result<Reply, Reply> {
        match (word(&args[1]).as_str(), &args[2..]) {
            ("id", []) => Ok(Reply::Integer(self.entry.id.cast_signed())),
            ("setname", [name]) => self.set_name(name).map(|()| Reply::OK),
            ("getname", []) => Ok(Some(self.entry.details().name.clone())
                .filter(|name| !name.is_empty())
                .map_or(Reply::Null, text)),
            ("setinfo", [field, value]) => self.set_info(&word(field), value),
            ("no-evict" | "no-touch", [switch]) => match word(switch).as_str() {
                "on" | "off" => Ok(Reply::OK),
                _ => Err(errors::SYNTAX),
            },
            ("info", []) => {
                self.show();
                Ok(Reply::Verbatim(self.entry.line().into()))
            }
            ("list", filters) => self.list_clients(filters).await,
            ("kill", filters @ [_, ..]) => self.kill_clients(filters).await,
            (
                name @ ("id" | "setname" | "getname" | "setinfo" | "no-evict" | "no-touch" | "info" | "kill"),
                _,
            ) => Err(errors::wrong_arity(&format!("client|{name}"))),
            _ => Err(errors::unknown_subcommand("CLIENT", &args[1])),
        }
    }

    /// The name becomes the owner of the locks that this connection takes.
    pub(super) fn set_name(&mut self, name: &[u8]) -> Result<(), Reply> {
        let name = checked_name("Client names", name)?;
        self.caller.set_name(&name);
        self.entry.details().name = name;
        Ok(())
    }

    fn set_info(&self, field: &str, value: &[u8]) -> Result<Reply, Reply> {
        match field {
            "lib-name" => self.entry.details().library = checked_name(field, value)?,
            "lib-ver" => self.entry.details().library_version = checked_name(field, value)?,
            _ => return Err(Reply::error("ERR Unrecognized option: it must be LIB-NAME or LIB-VER")),
        }
        Ok(Reply::OK)
    }

    async fn list_clients(&self, filters: &[Bytes]) -> Result<Reply, Reply> {
        self.redis.admit_admin(&self.caller, "client list").await?;
        self.show();
        let mut clients = self.port.clients.all();
        match filters {
            [] => {}
            [field, ids @ ..] if word(field) == "id" && !ids.is_empty() => {
                let ids = ids.iter().map(|id| id_of(id)).collect::<Result<Vec<_>, _>>()?;
                clients.retain(|client| ids.contains(&client.id));
            }
            [field, value] => retain_matching(&mut clients, &word(field), value)?,
            _ => return Err(errors::SYNTAX),
        }
        Ok(Reply::Verbatim(clients.iter().map(|client| client.line()).collect::<String>().into()))
    }

    async fn kill_clients(&mut self, filters: &[Bytes]) -> Result<Reply, Reply> {
        self.redis.admit_admin(&self.caller, "client kill").await?;
        let mut clients = self.port.clients.all();
        if let [address] = filters {
            retain_matching(&mut clients, "addr", address)?;
            self.kill(&clients);
            return if clients.is_empty() { Err(Reply::error("ERR No such client")) } else { Ok(Reply::OK) };
        }
        let mut skips_self = true;
        for filter in filters.chunks(2) {
            let [field, value] = filter else { return Err(errors::SYNTAX) };
            match (word(field).as_str(), word(value).as_str()) {
                ("skipme", reply @ ("yes" | "no")) => skips_self = reply == "yes",
                (field, _) => retain_matching(&mut clients, field, value)?,
            }
        }
        clients.retain(|client| !skips_self || client.id != self.entry.id);
        self.kill(&clients);
        Ok(Reply::Integer(clients.len().try_into().unwrap_or(i64::MAX)))
    }

    fn kill(&mut self, clients: &[Arc<ClientEntry>]) {
        for client in clients {
            match client.id == self.entry.id {
                true => self.must_close = true,
                false => client.kill(),
            }
        }
    }
}

fn retain_matching(clients: &mut Vec<Arc<ClientEntry>>, field: &str, value: &[u8]) -> Result<(), Reply> {
    match (field, word(value).as_str()) {
        ("id", _) => {
            let id = id_of(value)?;
            clients.retain(|client| client.id == id);
        }
        ("addr", wanted) => {
            clients.retain(|client| client.address.is_some_and(|own| own.to_string() == wanted))
        }
        ("type", "normal") => clients.retain(|client| !client.is_subscriber()),
        ("type", "pubsub") => clients.retain(|client| client.is_subscriber()),
        ("type", "master" | "replica" | "slave") => clients.clear(),
        _ => return Err(errors::SYNTAX),
    }
    Ok(())
}

fn id_of(text: &[u8]) -> Result<u64, Reply> {
    parse_integer(text).and_then(|id| id.try_into().ok()).ok_or(Reply::error("ERR Invalid client ID"))
}

fn checked_name(what: &str, name: &[u8]) -> Result<String, Reply> {
    if name.len() > NAME_LEN_MAX {
        return Err(Reply::refusal(format!("{what} cannot be longer than {NAME_LEN_MAX} bytes.")));
    }
    match name.iter().all(u8::is_ascii_graphic) {
        true => Ok(String::from_utf8_lossy(name).into_owned()),
        false => {
            Err(Reply::error(format!("ERR {what} cannot contain spaces, newlines or special characters.")))
        }
    }
}

//! Decides how a command is run, and answers those that concern only the connection.

use bytes::Bytes;
use holdfast_redis::{ErrorKind, Kind, Reply, errors};
use holdfast_service::redis::Request;

use super::sentinel;
use super::state::{ConnectionState, NO_COMMAND, text, word};

/// How a command is run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Route {
    /// On the keys, together with its neighbours.
    Batch,
    /// Later, by `EXEC`.
    Queue,
    Exec,
    Blocking,
    Subscriptions,
    Connection,
}

impl ConnectionState<'_> {
    /// Fails if the command may not run in the state of this connection.
    pub(super) async fn route(&mut self, request: &Request) -> Result<Route, Reply> {
        let name = request.command.name;
        if self.is_sentinel() && !sentinel::has_command(name) {
            return Err(errors::unknown_command(&request.args[0], &request.args[1..]));
        }
        self.redis.metrics().count_command(request.command);
        if self.is_sentinel() && self.last_command == NO_COMMAND {
            Box::pin(self.check_first_command(name)).await?;
        }
        self.last_command = name;
        self.note_stackexchange_use(request.command);
        let route = match name {
            "exec" => Route::Exec,
            "multi" | "discard" | "watch" | "quit" | "reset" => Route::Connection,
            _ if self.multi.is_some() => Route::Queue,
            "subscribe" | "unsubscribe" | "psubscribe" | "punsubscribe" => Route::Subscriptions,
            "blpop" | "brpop" | "brpoplpush" => Route::Blocking,
            _ if request.needs_keys() => Route::Batch,
            _ => Route::Connection,
        };
        // The service checks each batch by itself.
        let is_checked = route == Route::Batch && self.is_established();
        if !is_checked && !matches!(name, "hello" | "auth" | "quit" | "reset") {
            Box::pin(self.admit(name)).await?;
        }
        if self.is_in_subscribe_mode()
            && route != Route::Subscriptions
            && !matches!(name, "ping" | "quit" | "reset")
        {
            return Err(Reply::error(format!(
                "ERR Can't execute '{name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are \
                 allowed in this context"
            )));
        }
        Ok(route)
    }

    /// The Sentinel port answers everybody, because most clients send their password only to the master.
    pub(super) async fn admit(&mut self, command: &'static str) -> Result<(), Reply> {
        if !self.is_sentinel() {
            self.redis.admit(&self.caller, command).await?;
        } else if !self.redis.is_known(&self.caller) {
            return Ok(());
        }
        self.establish()
    }

    /// Answers a command that reads and writes no key.
    pub(super) async fn answer(&mut self, request: &Request) -> Reply {
        let args = &request.args[..];
        let result = match request.command.name {
            "ping" if self.is_in_subscribe_mode() && args.len() <= 2 => {
                Ok(Reply::Array(vec![text("pong"), Reply::Bulk(args.get(1).cloned().unwrap_or_default())]))
            }
            _ if request.command.kind != Kind::Connection => {
                Ok(self.redis.run_stateless(&mut self.caller, args))
            }
            "hello" => self.hello(args).await,
            "auth" => self.auth(args).await,
            "quit" => {
                self.must_close = true;
                Ok(Reply::OK)
            }
            "reset" => {
                self.reset();
                Ok(Reply::status("RESET"))
            }
            "client" => self.client(args).await,
            "multi" => self.begin_multi(),
            "discard" => self.discard(),
            "watch" => self.watch(args).await,
            "unwatch" => Ok(self.unwatch()),
            "script" => self.script(args).await,
            "pubsub" => self.pubsub(args).await,
            "sentinel" if self.is_sentinel() => self.sentinel(args).await,
            name => self.describe_server(name, args).await,
        };
        result.unwrap_or_else(|error| error)
    }

    async fn script(&self, args: &[Bytes]) -> Result<Reply, Reply> {
        let (redis, caller) = (self.redis, &self.caller);
        match (word(&args[1]).as_str(), &args[2..]) {
            ("load", [script]) => redis.load_script(caller, script).await,
            ("exists", hashes @ [_, ..]) => redis.scripts_exist(caller, hashes).await,
            ("flush", []) => redis.flush_scripts(caller).await,
            ("flush", [mode]) if matches!(word(mode).as_str(), "sync" | "async") => {
                redis.flush_scripts(caller).await
            }
            ("flush", _) => Err(Reply::error("ERR SCRIPT FLUSH only support SYNC|ASYNC option")),
            // A script that runs away is stopped without being asked.
            ("kill", []) => {
                Err(Reply::failure(ErrorKind::Other, "NOTBUSY No scripts in execution right now."))
            }
            (name @ ("load" | "exists" | "kill"), _) => Err(errors::wrong_arity(&format!("script|{name}"))),
            _ => Err(errors::unknown_subcommand("SCRIPT", &args[1])),
        }
    }
}

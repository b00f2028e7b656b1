//! Decides how a command is run, and answers those that concern only the connection.

use bytes::Bytes;
use holdfast_redis::{ErrorKind, Kind, Reply, UNKNOWN_COMMAND, errors, find, lookup};
use holdfast_service::redis::Request;
use holdfast_service::redis::upstream::Router;

use super::sentinel;
use super::state::{ConnectionState, NO_COMMAND, text, word};

/// How a command is run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Route {
    /// Runs on the key space, batched with adjacent commands.
    Batch,
    /// Is queued until `EXEC`.
    Queue,
    Exec,
    Blocking,
    Subscriptions,
    Connection,
}

impl ConnectionState<'_> {
    /// Looks up the command. Unknown commands are accepted while forwarding, because the old Redis may support them.
    pub(super) fn request(&self, args: Vec<Bytes>) -> Result<Request, Reply> {
        match lookup(&args) {
            Ok(command) => Ok(Request { command, args: args.into() }),
            Err(_) if find(&args[0]).is_none() && self.port.upstream.may_forward() => {
                Ok(Request { command: &UNKNOWN_COMMAND, args: args.into() })
            }
            Err(reply) => Err(reply),
        }
    }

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
            _ if Router::blocks_at_upstream(request) => Route::Blocking,
            _ if request.needs_keys() => Route::Batch,
            _ => Route::Connection,
        };
        // The service authorizes each batch itself.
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

    /// Checks the caller. The Sentinel port needs no credentials, because most clients only send their password to the
    /// master.
    pub(super) async fn admit(&mut self, command: &'static str) -> Result<(), Reply> {
        if !self.is_sentinel() {
            self.redis.admit(&self.caller, command).await?;
        } else if !self.redis.is_known(&self.caller) {
            return Ok(());
        }
        self.establish()
    }

    /// Answers a command that reads and writes no key.
    pub(super) async fn handle(&mut self, request: &Request) -> Reply {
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
            "watch" => self.watch(request).await,
            "unwatch" => Ok(self.unwatch()),
            "script" => self.script(request).await,
            "pubsub" | "wait" | "waitaof" if !self.is_sentinel() => self.ask_store(request).await,
            "sentinel" if self.is_sentinel() => self.sentinel(args).await,
            name => self.describe_server(name, args).await,
        };
        result.unwrap_or_else(|error| error)
    }

    /// Handles `PUBSUB`, `WAIT` and `WAITAOF`. While the node is forwarding, these go to the old Redis.
    async fn ask_store(&mut self, request: &Request) -> Result<Reply, Reply> {
        match self.router.forward(&mut self.caller, request).await? {
            Some(reply) => Ok(reply),
            None if request.command.name == "pubsub" => self.pubsub(&request.args).await,
            None => self.describe_server(request.command.name, &request.args).await,
        }
    }

    async fn script(&mut self, request: &Request) -> Result<Reply, Reply> {
        let Self { redis, caller, router, .. } = self;
        let args = &request.args;
        match (word(&args[1]).as_str(), &args[2..]) {
            ("load", [script]) => router.load_script(caller, request, script).await,
            ("exists", hashes @ [_, ..]) => redis.scripts_exist(caller, hashes).await,
            ("flush", []) => redis.flush_scripts(caller).await,
            ("flush", [mode]) if matches!(word(mode).as_str(), "sync" | "async") => {
                redis.flush_scripts(caller).await
            }
            ("flush", _) => Err(Reply::error("ERR SCRIPT FLUSH only support SYNC|ASYNC option")),
            // Runaway scripts are stopped automatically.
            ("kill", []) => {
                Err(Reply::failure(ErrorKind::Other, "NOTBUSY No scripts in execution right now."))
            }
            (name @ ("load" | "exists" | "kill"), _) => Err(errors::wrong_arity(&format!("script|{name}"))),
            _ => Err(errors::unknown_subcommand("SCRIPT", &args[1])),
        }
    }
}

//! `HELLO` and `AUTH`.

use bytes::Bytes;
use holdfast_redis::{ErrorKind, Protocol, Reply, errors, parse_integer};

use super::state::{ConnectionState, text, word};

impl ConnectionState<'_> {
    pub(super) async fn hello(&mut self, args: &[Bytes]) -> Result<Reply, Reply> {
        let protocol = match args.get(1).map(|number| parse_integer(number)) {
            None => self.router.protocol,
            Some(Some(2)) => Protocol::Resp2,
            Some(Some(3)) => Protocol::Resp3,
            Some(Some(_)) => {
                return Err(Reply::failure(ErrorKind::Other, "NOPROTO unsupported protocol version"));
            }
            Some(None) => return Err(Reply::error("ERR Protocol version is not an integer or out of range")),
        };
        let (mut options, mut login, mut name) = (args.get(2..).unwrap_or_default(), None, None);
        while let [option, rest @ ..] = options {
            match (word(option).as_str(), rest) {
                ("auth", [user, password, rest @ ..]) => (login, options) = (Some((user, password)), rest),
                ("setname", [given, rest @ ..]) => (name, options) = (Some(given), rest),
                // Do not echo the option, because it may be a misplaced password.
                _ => return Err(Reply::error("ERR Syntax error in HELLO option")),
            }
        }
        if let Some((user, password)) = login {
            self.authenticate(Some(user), password).await?;
        }
        self.admit("hello").await?;
        if let Some(name) = name {
            self.set_name(name)?;
        }
        self.router.protocol = protocol;
        Ok(self.greeting())
    }

    fn greeting(&self) -> Reply {
        let role = (!self.is_sentinel()).then(|| ("role", text("master")));
        let fields = [
            ("server", text("redis")),
            ("version", text(self.port.upstream.redis_version())),
            ("proto", Reply::Integer(self.protocol_number())),
            ("id", Reply::Integer(self.entry.id.cast_signed())),
            ("mode", text(self.mode())),
        ];
        let fields = fields.into_iter().chain(role).chain([("modules", Reply::Array(Vec::new()))]);
        Reply::Map(fields.map(|(name, value)| (text(name), value)).collect())
    }

    pub(super) async fn auth(&mut self, args: &[Bytes]) -> Result<Reply, Reply> {
        match args {
            [_, password] => self.authenticate(None, password).await?,
            [_, user, password] => self.authenticate(Some(user), password).await?,
            _ => return Err(errors::SYNTAX),
        }
        self.establish()?;
        Ok(Reply::OK)
    }

    /// The password identifies the caller. Only the old Redis looks at the user name.
    async fn authenticate(&mut self, user: Option<&[u8]>, password: &[u8]) -> Result<(), Reply> {
        match self.is_sentinel() {
            true => self.redis.authenticate(&mut self.caller, password).await,
            false => self.router.authenticate(&mut self.caller, user, password).await,
        }
    }
}

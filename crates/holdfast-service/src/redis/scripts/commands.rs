//! `SCRIPT`, and the script of an `EVAL`. Behind a load balancer, a script is loaded at one node and run at another.

use std::sync::Arc;

use bytes::Bytes;
use holdfast_lua::sha1_hex;
use holdfast_redis::{Eval, Reply, Source, errors};

use super::cache::{CachedScript, Known};
use crate::operation::Operation;
use crate::redis::connection::caller::RedisCaller;
use crate::redis::state::RedisService;

const SHA_LEN: usize = 40;

impl RedisService {
    /// Compiles a script, and sends it to all reachable members.
    pub async fn load_script(&self, caller: &RedisCaller, text: &Bytes) -> Result<Reply, Reply> {
        let call = self.admit_as(caller, Operation::Connect, "script load").await?;
        let cached = self.compiled(text, call.caller_name()).await?;
        self.peers.share_script(text).await;
        Ok(Reply::bulk(cached.script.sha().to_owned()))
    }

    /// Says for each hash whether this node or another has its script.
    pub async fn scripts_exist(&self, caller: &RedisCaller, hashes: &[Bytes]) -> Result<Reply, Reply> {
        self.admit(caller, "script exists").await?;
        let hashes: Vec<_> = hashes.iter().map(|sha| sha.to_ascii_lowercase()).collect();
        let mut exist: Vec<_> = hashes.iter().map(|sha| self.scripts.get(sha).is_some()).collect();
        if exist.contains(&false) {
            self.peers.find_scripts(hashes, &mut exist).await;
        }
        Ok(Reply::Array(exist.into_iter().map(|exists| Reply::Integer(exists.into())).collect()))
    }

    /// Clears the script cache on all reachable members.
    pub async fn flush_scripts(&self, caller: &RedisCaller) -> Result<Reply, Reply> {
        self.admit_admin(caller, "script flush").await?;
        self.peers.flush_scripts().await;
        self.scripts.clear();
        Ok(Reply::OK)
    }

    pub(crate) async fn script_of(
        &self,
        args: &[Bytes],
        caller: Option<&str>,
    ) -> Result<(CachedScript, Arc<Eval>), Reply> {
        let eval = Arc::new(Eval::parse(args)?);
        let cached = match &eval.source {
            Source::Text(text) => self.compiled(text, caller).await?,
            Source::Sha(sha) => match self.scripts.get(sha) {
                Some(Known::Compiled(cached)) => cached,
                Some(Known::Text(text)) => self.compiled(&text, caller).await?,
                None if sha.len() != SHA_LEN => return Err(errors::NO_SCRIPT),
                None => {
                    let text = Box::pin(self.peers.fetch_script(sha)).await;
                    self.compiled(&text.ok_or(errors::NO_SCRIPT)?, caller).await?
                }
            },
        };
        if cached.is_acquire_of_spring {
            self.scripts.spring_keys.note_acquire(&eval);
        }
        Ok((cached, eval))
    }

    async fn compiled(&self, text: &Bytes, caller: Option<&str>) -> Result<CachedScript, Reply> {
        match self.scripts.get(sha1_hex(text).as_bytes()) {
            Some(Known::Compiled(cached)) => Ok(cached),
            Some(Known::Text(_)) | None => {
                Ok(self.scripts.add(Box::pin(self.engine.compile(text.clone(), caller)).await?))
            }
        }
    }
}

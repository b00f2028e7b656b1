//! A script's text, hash and bytecode.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use data_encoding::HEXLOWER;
use holdfast_redis::Reply;
use mlua::chunk::Compiler;
use sha1::{Digest, Sha1};

/// The maximum size of a script's source, in bytes.
pub const SCRIPT_BYTES_MAX: usize = 16 * 1_024;

/// A compiled script. Clones share what the engine has learned about its running time.
#[derive(Clone, Debug)]
pub struct Script(Arc<Compiled>);

#[derive(Debug)]
struct Compiled {
    sha: String,
    text: Bytes,
    bytecode: Vec<u8>,
    is_read_only: bool,
    /// Its last run ended within the short budget.
    is_quick: AtomicBool,
}

impl Script {
    /// Compiles on the calling thread, which needs a large stack for deeply nested text.
    pub(crate) fn compile(text: &[u8]) -> Result<Self, Reply> {
        let (is_read_only, body) = split_shebang(text)?;
        // Globals are frozen, so the arguments are locals. The prefix also keeps text from passing as bytecode.
        let source = [b"local KEYS, ARGV = ...; ", body].concat();
        // The optimiser inlines library functions, past the checks of the sandbox.
        let bytecode = Compiler::new().set_optimization_level(0).compile(source).map_err(|error| {
            let message = match error {
                mlua::Error::SyntaxError { message, .. } => message,
                other => other.to_string(),
            };
            Reply::error(format!("ERR Error compiling script (new function): user_script:{message}"))
        })?;
        let (sha, text) = (sha1_hex(text), Bytes::copy_from_slice(text));
        Ok(Self(Arc::new(Compiled { sha, text, bytecode, is_read_only, is_quick: AtomicBool::new(false) })))
    }

    /// The name of the script in `EVALSHA`.
    pub fn sha(&self) -> &str {
        &self.0.sha
    }

    /// The text as the client sent it.
    pub fn text(&self) -> &Bytes {
        &self.0.text
    }

    pub(crate) fn bytecode(&self) -> &[u8] {
        &self.0.bytecode
    }

    pub(crate) fn is_read_only(&self) -> bool {
        self.0.is_read_only
    }

    pub(crate) fn is_quick(&self) -> bool {
        self.0.is_quick.load(Ordering::Relaxed)
    }

    pub(crate) fn set_quick(&self, is_quick: bool) {
        self.0.is_quick.store(is_quick, Ordering::Relaxed);
    }
}

/// The SHA-1 of `bytes`, in lower case.
pub fn sha1_hex(bytes: &[u8]) -> String {
    HEXLOWER.encode(&Sha1::digest(bytes))
}

/// Reads a first line like `#!lua flags=no-writes`. Returns whether it forbids writes, and the text from its line break on.
fn split_shebang(text: &[u8]) -> Result<(bool, &[u8]), Reply> {
    if !text.starts_with(b"#!") {
        return Ok((false, text));
    }
    let end =
        text.iter().position(|byte| *byte == b'\n').ok_or(Reply::error("ERR Invalid script shebang"))?;
    let line = String::from_utf8_lossy(&text[..end]);
    let mut words = line.split_ascii_whitespace();
    if let Some(engine) = words.next().filter(|engine| *engine != "#!lua") {
        return Err(Reply::error(format!("ERR Unexpected engine in script shebang: {engine}")));
    }
    let mut is_read_only = false;
    for word in words {
        let unknown = || Reply::error(format!("ERR Unknown lua shebang option: {word}"));
        for flag in word.strip_prefix("flags=").ok_or_else(unknown)?.split_terminator(',') {
            match flag {
                "no-writes" => is_read_only = true,
                "allow-oom" | "allow-stale" | "no-cluster" | "allow-cross-slot-keys" => {}
                _ => return Err(Reply::error(format!("ERR Unexpected flag in script shebang: {flag}"))),
            }
        }
    }
    Ok((is_read_only, &text[end..]))
}

//! A Luau state that runs scripts with time and memory limits. No state carries over between runs.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use holdfast_redis::{ErrorReply, Eval, Protocol, Reply, ScriptHost};
use mlua::chunk::ChunkMode;
use mlua::{Function, Lua, LuaOptions, LuaString, StdLib, Table, Value, VmState};

use crate::budget::Budget;
use crate::convert;
use crate::library::{self, Context, SharedContext};
use crate::script::Script;

/// The most memory that any run gets, its garbage included.
pub(crate) const MEMORY_BYTES_MAX: usize = 4 * 1_024 * 1_024;
/// More garbage than this is collected between two runs.
const GARBAGE_BYTES_MAX: usize = 512 * 1_024;
/// Limits on the number and size of cached scripts. Their total is far below [`GARBAGE_BYTES_MAX`].
const LOADED_MAX: usize = 8;
const LOADED_BYTECODE_MAX: usize = 4 * 1_024;
/// The name of a script in error messages, as in Redis.
const CHUNK_NAME: &str = "@user_script";

pub(crate) struct Sandbox {
    lua: Lua,
    globals: Table,
    xpcall: Function,
    /// The error handler, which sees the stack of a failure.
    note_line: Function,
    context: SharedContext,
    budget: Rc<RefCell<Budget>>,
    /// The newest first.
    loaded: RefCell<VecDeque<(Script, Function)>>,
    empty_bytes: usize,
}

/// What one run may use.
#[derive(Clone, Copy)]
pub(crate) struct Limits {
    /// Processor time.
    pub(crate) time: Duration,
    pub(crate) memory_bytes: usize,
}

pub(crate) struct Run {
    pub(crate) end: End,
    /// Processor time.
    pub(crate) time: Duration,
}

pub(crate) enum End {
    /// The script returned, or failed by itself.
    Finished(Reply, Box<ScriptHost>),
    OutOfTime,
    OutOfMemory,
}

impl Sandbox {
    pub(crate) fn new() -> mlua::Result<Self> {
        let lua = Lua::new_with(StdLib::TABLE | StdLib::STRING | StdLib::MATH, LuaOptions::default())?;
        let context = SharedContext::default();
        let globals = library::globals(&lua, &context)?;
        let xpcall = lua.globals().get("xpcall")?;
        let note_line = lua.create_function({
            let context = context.clone();
            move |lua, error: Value| {
                context.with(|context| context.failed_line = current_line(lua));
                Ok(error)
            }
        })?;
        let budget = Rc::new(RefCell::new(Budget::start(Duration::MAX)));
        // A spent budget stays spent, so every later interrupt fails too. That gets a script out of `pcall`.
        lua.set_interrupt({
            let budget = budget.clone();
            move |_| match budget.borrow_mut().is_spent() {
                true => Err(mlua::Error::runtime("out of time")),
                false => Ok(VmState::Continue),
            }
        });
        lua.gc_collect()?;
        let empty_bytes = lua.used_memory();
        Ok(Self { lua, globals, xpcall, note_line, context, budget, loaded: RefCell::default(), empty_bytes })
    }

    pub(crate) fn run(&self, script: &Script, eval: &Eval, host: Box<ScriptHost>, limits: Limits) -> Run {
        self.context.begin(Context { host, protocol: Protocol::Resp2, failed_line: None });
        self.budget.replace(Budget::start(limits.time));
        let memory_before = self.lua.used_memory();
        let returned = self.call(script, eval, memory_before + limits.memory_bytes);
        self.limit_memory(0);
        // `unpack` and `redis.call` fail with an ordinary error if their stack cannot grow, which more memory would fix.
        let may_need_more = limits.memory_bytes < MEMORY_BYTES_MAX
            && self.lua.used_memory() > memory_before + limits.memory_bytes / 2;
        let Context { host, protocol, failed_line } = self.context.end();

        let is_spent = self.budget.borrow_mut().is_spent();
        let end = match returned {
            // The draft tells which limit it was.
            _ if host.has_exceeded_limit() => End::Finished(Reply::Null, host),
            _ if is_spent => End::OutOfTime,
            Ok(value) => End::Finished(convert::to_reply(&value, protocol), host),
            Err(error) if may_need_more || is_out_of_memory(&error) => End::OutOfMemory,
            Err(error) => End::Finished(failure(&error, script, failed_line), host),
        };
        let time = self.budget.borrow_mut().used();
        if self.lua.used_memory() > self.empty_bytes + GARBAGE_BYTES_MAX {
            self.lua.gc_collect().expect("no finaliser can fail, and the memory has no limit now");
        }
        Run { end, time }
    }

    /// Sets the limit of memory. Returns what the script returned, or what it threw.
    fn call(&self, script: &Script, eval: &Eval, memory_max: usize) -> Result<Value, Value> {
        let list = |items: &[Bytes]| self.lua.create_sequence_from(items.iter().map(LuaString::wrap));
        let called = self.function_of(script).and_then(|function| {
            // Under a limit, mlua guards each allocation with a call of its own. A command is smaller than the limit.
            let arguments = (function, &self.note_line, list(&eval.keys)?, list(&eval.arguments)?);
            self.limit_memory(memory_max);
            self.xpcall.call(arguments)
        });
        match called {
            Ok((true, value)) => Ok(value),
            Ok((false, error)) => Err(error),
            Err(error) => Err(Value::Error(Box::new(error))),
        }
    }

    /// Loads the script, unless it is among the last ones. A function has no state, because its globals are frozen.
    fn function_of(&self, script: &Script) -> mlua::Result<Function> {
        let mut loaded = self.loaded.borrow_mut();
        if let Some((_, function)) = loaded.iter().find(|(other, _)| other.sha() == script.sha()) {
            return Ok(function.clone());
        }
        let chunk = self.lua.load(script.bytecode()).set_mode(ChunkMode::Binary).set_name(CHUNK_NAME);
        let function = chunk.set_environment(self.globals.clone()).into_function()?;
        if script.bytecode().len() <= LOADED_BYTECODE_MAX {
            loaded.truncate(LOADED_MAX - 1);
            loaded.push_front((script.clone(), function.clone()));
        }
        Ok(function)
    }

    /// 0 lifts the limit.
    fn limit_memory(&self, bytes: usize) {
        self.lua.set_memory_limit(bytes).expect("the state has mlua's allocator");
    }
}

/// The line of the script that runs, below the frames of the library.
fn current_line(lua: &Lua) -> Option<usize> {
    let line_at = |level| {
        lua.inspect_stack(level, |frame| {
            frame.current_line().filter(|_| frame.source().source.as_deref() == Some(CHUNK_NAME))
        })
    };
    (0..8).map_while(line_at).flatten().next()
}

fn is_out_of_memory(error: &Value) -> bool {
    fn is_memory_error(error: &mlua::Error) -> bool {
        match error {
            mlua::Error::CallbackError { cause, .. } => is_memory_error(cause),
            other => matches!(other, mlua::Error::MemoryError(_)),
        }
    }
    match error {
        Value::String(text) => *text == "not enough memory",
        Value::Error(error) => is_memory_error(error),
        _ => false,
    }
}

/// The reply to an error that the script did not catch.
fn failure(error: &Value, script: &Script, line: Option<usize>) -> Reply {
    let mut message = match error {
        Value::Table(table) => match table.raw_get("err") {
            Ok(Value::String(text)) => text.as_bytes().to_vec(),
            _ => b"ERR unknown error".to_vec(),
        },
        Value::String(text) => [b"ERR ", &text.as_bytes()[..]].concat(),
        // Errors from Rust callbacks end with a traceback, so keep only the first line.
        other => format!("ERR {}", other.to_string().unwrap_or_default().lines().next().unwrap_or_default())
            .into_bytes(),
    };
    if let Some(line) = line {
        message.extend(format!(" script: {}, on {CHUNK_NAME}:{line}.", script.sha()).into_bytes());
    }
    Reply::Error(ErrorReply::of_line(message.into()))
}

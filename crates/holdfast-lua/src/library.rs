//! What a script can call: the part that is written in Rust. `library.lua` builds the globals from it.

use std::cell::RefCell;
use std::rc::Rc;

use holdfast_redis::{Protocol, REDIS_VERSION, ScriptHost};
use mlua::chunk::Compiler;
use mlua::{Lua, LuaString, MultiValue, Table, Value};

use crate::script::sha1_hex;
use crate::{convert, json};

/// The maximum number of parts in a `redis.call`. As in Redis, all the results of one `unpack` fit.
const CALL_PARTS_MAX: usize = 8 * 1_024;

/// The state of the run in progress.
pub(crate) struct Context {
    pub(crate) host: Box<ScriptHost>,
    /// What `redis.setresp` chose. It decides the conversions, whatever the client speaks.
    pub(crate) protocol: Protocol,
    pub(crate) failed_line: Option<usize>,
}

/// Lets the functions of the library, which outlive a run, reach the context of the current one.
#[derive(Clone, Default)]
pub(crate) struct SharedContext(Rc<RefCell<Option<Context>>>);

impl SharedContext {
    pub(crate) fn begin(&self, context: Context) {
        self.0.replace(Some(context));
    }

    pub(crate) fn with<T>(&self, work: impl FnOnce(&mut Context) -> T) -> T {
        work(self.0.borrow_mut().as_mut().expect("Lua code runs only during a run"))
    }

    pub(crate) fn end(&self) -> Context {
        self.0.take().expect("a run ends once")
    }
}

/// Builds the frozen table that every script gets as its globals.
pub(crate) fn globals(lua: &Lua, context: &SharedContext) -> mlua::Result<Table> {
    let native = lua.create_table()?;
    native.set("version", REDIS_VERSION)?;
    native.set("command_parts_max", CALL_PARTS_MAX)?;
    native.set("sha1_hex", lua.create_function(|_, text: LuaString| Ok(sha1_hex(&text.as_bytes())))?)?;
    native.set("json_encode", lua.create_function(json::encode)?)?;
    native.set("json_decode", lua.create_function(json::decode)?)?;
    native.set("json_null", Value::NULL)?;

    let shared = context.clone();
    let command = move |lua: &Lua, parts: MultiValue| {
        let command = convert::to_command(&parts);
        let (reply, protocol) = shared.with(|context| {
            (command.map_or_else(|error| error, |command| context.host.call(&command)), context.protocol)
        });
        convert::to_value(lua, reply, protocol)
    };
    native.set("command", lua.create_function(command)?)?;

    let shared = context.clone();
    let set_protocol = move |_: &Lua, version: u8| {
        shared
            .with(|context| context.protocol = if version == 3 { Protocol::Resp3 } else { Protocol::Resp2 });
        Ok(())
    };
    native.set("set_protocol", lua.create_function(set_protocol)?)?;

    // No script reaches the real globals, so the library may call their functions directly.
    lua.globals().set_safeenv(true);
    let compiler = Compiler::new().set_optimization_level(1);
    lua.load(include_str!("library.lua")).set_name("@library").set_compiler(compiler).call(native)
}

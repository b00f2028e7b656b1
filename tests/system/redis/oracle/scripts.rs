//! Random scripts, and fixed ones for the conversions and errors of Lua.

use rand::RngExt;

use super::commands::Generator;

/// Ways to use a command. `@` stands for its arguments, and `out` is the script's reply.
const STATEMENTS: &[&str] = &[
    "out[#out + 1] = redis.call(@)",
    "out[#out + 1] = redis.pcall(@)",
    "out[#out + 1] = redis.pcall(@)",
    "table.insert(out, {pcall(redis.call, @)})",
    "table.insert(out, type(redis.pcall(@)))",
    "if not redis.pcall(@) then return end",
    "if redis.pcall(@) == 1 then table.insert(out, 'one') end",
    "for i = 1, 2 do out[#out + 1] = redis.pcall(@) end",
    "do local r = redis.pcall(@); table.insert(out, type(r) == 'table' and (r.ok or r.err or table.maxn(r))) end",
];

/// An `EVAL` of a few commands, whose arguments come from `ARGV` or are numbers in the text.
pub(super) fn random_eval(generator: &mut Generator) -> Vec<String> {
    let (mut lines, mut arguments) = (vec!["local out = {}".to_owned()], Vec::new());
    if generator.random.random_ratio(1, 8) {
        lines.push("redis.setresp(3)".to_owned());
    }
    for _ in 0..generator.random.random_range(1..5) {
        let mut expressions = Vec::new();
        for part in generator.command() {
            if part.parse::<i32>().is_ok_and(|number| number.to_string() == part) && generator.random.random()
            {
                expressions.push(part);
            } else {
                arguments.push(part);
                expressions.push(format!("ARGV[{}]", arguments.len()));
            }
        }
        lines.push(generator.pick(STATEMENTS).replace('@', &expressions.join(", ")));
    }
    lines.push(generator.pick(&["return out", "return out", "return out[1]"]).to_owned());
    let name = generator.pick(&["EVAL", "EVAL", "EVAL", "EVAL_RO"]);
    [name.to_owned(), lines.join("\n"), "0".to_owned()].into_iter().chain(arguments).collect()
}

/// Each runs with the key `s1` and the arguments `token` and `30000`.
pub(super) const PROBES: &[&str] = &[
    "",
    "return {KEYS, ARGV, #KEYS, ARGV[3] == nil}",
    "return {true, false, 3.99, -3.99, 'a\\0b', {}, {{1}}, type, 5, nil, 7}",
    "return {2^53, 2^62, -2^62}",
    "return {{ok = 'a\\r\\nb'}, {err = 'MINE x'}, {ok = 1}, {err = 'e', ok = 'o', 1}}",
    "return {{double = 1.5}, {double = 2}, {map = {a = 1}}, {set = {a = 1}}, {big_number = '12'}}",
    "return {verbatim_string = {format = 'txt', string = 'hi'}}",
    "return setmetatable({}, {__index = function() return 1 end})",
    "return {redis.status_reply('FINE'), redis.status_reply(), redis.error_reply(1)}",
    "return {redis.error_reply('one'), redis.error_reply('TWO words\\n'), redis.error_reply('-X y')}",
    "return {redis.sha1hex(''), redis.sha1hex(ARGV[1]), redis.sha1hex(12), redis.sha1hex({})}",
    "return redis.sha1hex()",
    "redis.log(redis.LOG_DEBUG, 'a', 1) return {redis.replicate_commands(), _VERSION}",
    "redis.log(9, 'a')",
    "redis.log('a', 'a')",
    "redis.log(1)",
    "redis.setresp(4)",
    "redis.setresp(3) redis.call('set', 's1', 'a') return redis.call('mget', 'absent', 's1')[2]",
    "redis.setresp(3) return {true, false, redis.call('get', 'absent') == nil}",
    "redis.setresp(3) redis.call('hset', 'h1', 'a', 1) return redis.call('hgetall', 'h1')",
    "return {redis.call('hgetall', 'h1'), redis.call('hkeys', 'h1'), redis.call('type', 'h1').ok}",
    "local out = {} for i, n in ipairs({0.1, 1e15, 2^53, 1e18, 1e21, 1e-7, 10 / 2, 1 / 3, 1 / 0, -0}) do\n\
     out[i] = redis.call('echo', n) end return out",
    "return {10 / 2 .. '', 1798331503123 .. '', '5' + 1, tonumber('0x10'), tonumber(' 7 '), -7 % 3}",
    "return {math.max(1, '20'), math.floor(-1.5), tonumber(false) == nil, tostring(nil), table.getn(ARGV)}",
    "return {string.format('%d %s %.0f', 3, 'a', 2^53), ('a:b'):gsub(':', '-'), string.find('a.b', '.', 1, true)}",
    "local t = {3, 1, 2} table.sort(t) local u = {unpack(t)} table.sort(u, function(a, b) return a > b end)\n\
     for word in string.gmatch('x y', '%a') do u[#u + 1] = word end return {t, table.concat(u, ',')}",
    "while true do break; end local now = redis.call('time') return {#now, type(now[1]), now[2] + 0 < 1e6}",
    "return redis.call()",
    "return redis.call('get', {})",
    "return redis.call('set', KEYS[1], nil)",
    "return redis.call('set', KEYS[1], 'v', 'px', 1500.5)",
    "return {redis.pcall('multi'), redis.pcall('eval', '', 0), redis.pcall('subscribe', 'a'), redis.pcall(1)}",
    "redis.call('rpush', 'l1', 'a') return {redis.call('blpop', 'l2', 'l1', 0), redis.call('blpop', 'l1', 0)}",
    "return {redis.pcall('blpop', 'l1', -1), redis.pcall('blpop', 'l1', 'x'), redis.pcall('blpop', 'h1', 1)}",
    "local function take()\n  return redis.call('incr', 'h1') + 1\nend\nlocal n = take()",
    "return {xpcall(function() redis.call('incr', 'h1') end, function(e) return e.err end)}",
    "return {pcall(function() return 1, 2 end)}",
    "return {pcall(error, {1})}",
    "\nerror('mine')",
    "error({err = 'MINE x'})",
    "error({})",
    "error()",
    "assert(ARGV[1] == 'other', 'not mine')",
    "return {cjson.encode({1, 'a/\\\"\\n\\1é', true, {}, {a = cjson.null}}), cjson.encode(nil), cjson.encode({[3] = 1})}",
    "return cjson.encode({0.1, 1 / 3, 1e14, 1e15, 2^53, -1e-7, 1798331503123})",
    "local lock = cjson.decode(' {\"Pull\": {\"Num\": 7}, \"a\": [1.5, null, false, \"\\\\u00e9\"]} ')\n\
     return {lock.Pull.Num, #lock.a, lock.a[1] * 2, lock.a[2] == cjson.null, lock.a[4], cjson.encode(lock.a)}",
    "return {(pcall(cjson.decode, '{')), (pcall(cjson.decode, '')), (pcall(cjson.decode)), cjson.decode('7')}",
    "local t = {} t[1] = t return {(pcall(cjson.encode, t)), (pcall(cjson.encode, type)), (pcall(cjson.encode, 0 / 0))}",
    "return missing",
    "#!lua\nreturn ARGV[1]",
    "#!lua flags=no-writes,allow-stale\nreturn redis.call('del', KEYS[1])",
    "#!lua flags=x\n",
    "#!lua a=b\n",
    "#!python\n",
    "#!lua",
];

-- Replaces keys of the database ARGV[4], if the key KEYS[1] of database 0 still has the token ARGV[3].
-- Each gets its receipt in the hash ARGV[5]. Returns the keys that it has skipped, because their stamp has changed.
if redis.call('get', KEYS[1]) ~= ARGV[3] then
  return redis.error_reply('ERR another hand-back has begun')
end
if ARGV[4] ~= '0' then
  redis.call('select', ARGV[4])
end
local skipped = {}
local at = 6
while at <= #ARGV do
  local key, expected, receipt, command, deadline, count = unpack(ARGV, at, at + 5)
  local last = at + 5 + tonumber(count)
  local _, _, stamp = look(key)
  if stamp == expected then
    -- A full Redis refuses only a script's first write, so that must be one that needs memory.
    redis.call('hset', ARGV[5], key, receipt)
    if command ~= 'SET' then
      redis.call('del', key)
    end
    for first = at + 6, last, 256 do
      redis.call(command, key, unpack(ARGV, first, math.min(first + 255, last)))
    end
    if deadline ~= '' then
      redis.call('pexpireat', key, deadline)
    end
  else
    table.insert(skipped, key)
  end
  at = last + 1
end
return skipped

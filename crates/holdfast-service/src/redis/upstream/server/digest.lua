-- Returns a hash and the TTL of each key. A collection counts by its length, unless it is a small hash.
local lengths = { string = 'strlen', hash = 'hlen', set = 'scard', zset = 'zcard', list = 'llen' }
local result = {}
for at, key in ipairs(KEYS) do
  local kind = redis.call('type', key).ok
  local length = lengths[kind] and redis.call(lengths[kind], key) or 0
  local items = {}
  if kind == 'string' then
    items = { redis.call('getrange', key, 0, 1023) }
  elseif kind == 'hash' and length <= 16 then
    items = redis.call('hgetall', key)
    table.sort(items)
  end
  local hash = redis.sha1hex(kind .. length .. table.concat(items, ' '))
  result[at] = { tonumber(string.sub(hash, 1, 12), 16), redis.call('pttl', key), kind }
end
return result

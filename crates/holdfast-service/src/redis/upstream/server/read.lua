-- Returns the type, the TTL and the content of each key, until the reply has about ARGV[3] bytes.
-- The content is false for an unknown type, a string of more than ARGV[1] bytes, or more than ARGV[2] elements.
local readers = {
  string = { 'strlen', ARGV[1], function(key) return { redis.call('get', key) } end },
  hash = { 'hlen', ARGV[2], function(key) return redis.call('hgetall', key) end },
  set = { 'scard', ARGV[2], function(key) return redis.call('smembers', key) end },
  zset = { 'zcard', ARGV[2], function(key) return redis.call('zrange', key, 0, -1, 'withscores') end },
  list = { 'llen', ARGV[2], function(key) return redis.call('lrange', key, 0, -1) end },
}
local result = {}
local room = tonumber(ARGV[3])
for at, key in ipairs(KEYS) do
  local kind = redis.call('type', key).ok
  local measure, limit, read = unpack(readers[kind] or {})
  local items = measure ~= nil and redis.call(measure, key) <= tonumber(limit) and read(key)
  result[at] = { kind, redis.call('pttl', key), items }
  for _, item in ipairs(items or {}) do
    room = room - #item - 32
  end
  if room < 0 then
    break
  end
end
return result

-- The start of read.lua and write.lua.
local readers = {
  string = { 'strlen', ARGV[1], function(key) return { redis.call('get', key) } end },
  hash = { 'hlen', ARGV[2], function(key) return redis.call('hgetall', key) end },
  set = { 'scard', ARGV[2], function(key) return redis.call('smembers', key) end },
  zset = { 'zcard', ARGV[2], function(key) return redis.call('zrange', key, 0, -1, 'withscores') end },
  list = { 'llen', ARGV[2], function(key) return redis.call('lrange', key, 0, -1) end },
}

-- Returns a key's type, its items, and a stamp that changes with them. The stamp of an absent key is empty.
-- There are no items for an unknown type, a string of more than ARGV[1] bytes, or more than ARGV[2] elements.
local function look(key)
  local kind = redis.call('type', key).ok
  local measure, limit, read = unpack(readers[kind] or {})
  local items = measure ~= nil and redis.call(measure, key) <= tonumber(limit) and read(key) or {}
  return kind, items, kind == 'none' and '' or redis.sha1hex(kind .. table.concat(items, '\0'))
end

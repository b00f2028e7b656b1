-- Returns the type, the TTL, the time, the items and the stamp of each key, until the reply has about ARGV[3] bytes.
local result = {}
local room = tonumber(ARGV[3])
for at, key in ipairs(KEYS) do
  local kind, items, stamp = look(key)
  local time = redis.call('time')
  result[at] = { kind, redis.call('pttl', key), time[1] * 1000 + math.floor(time[2] / 1000), items, stamp }
  for _, item in ipairs(items) do
    room = room - #item - 32
  end
  if room < 0 then
    break
  end
end
return result

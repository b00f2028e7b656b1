-- Runs commands in the database ARGV[2], if the key KEYS[1] of database 0 still has the token ARGV[1].
-- The further arguments are the commands, each after the number of its parts.
if redis.call('get', KEYS[1]) ~= ARGV[1] then
  return redis.error_reply('ERR another hand-back has begun')
end
if ARGV[2] ~= '0' then
  redis.call('select', ARGV[2])
end
local at = 3
while at <= #ARGV do
  local last = at + tonumber(ARGV[at])
  redis.call(unpack(ARGV, at + 1, last))
  at = last + 1
end
return 1

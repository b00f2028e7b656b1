-- Deletes the token KEYS[1] if it is still ARGV[1], and the keys ARGV[2] and ARGV[3] in the databases that follow.
if redis.call('get', KEYS[1]) ~= ARGV[1] then
  return 0
end
redis.call('del', KEYS[1])
for at = 4, #ARGV do
  if ARGV[at] ~= '0' then
    redis.call('select', ARGV[at])
  end
  redis.call('del', ARGV[2], ARGV[3])
end
return 1

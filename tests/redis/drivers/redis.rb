# frozen_string_literal: true

# Drives a home-made lock over Ruby's clients. `Driver` in tests/redis/libraries.py has the protocol.
require 'redis'
require 'securerandom'

IF_OWNED = <<~LUA
  if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
  return redis.call(ARGV[2], KEYS[1], unpack(ARGV, 3))
LUA

variant, addresses, name, ttl = ARGV
servers = addresses.split(',').map { |address| %i[host port].zip(address.split(':')).to_h }
servers.each { |server| server[:port] = server[:port].to_i }
client =
  case variant
  when 'redis' then Redis.new(**servers.first, timeout: 30)
  when 'redis-client' then RedisClient.config(**servers.first, timeout: 30).new_client
  when 'sentinel' then RedisClient.sentinel(name: 'mymaster', sentinels: servers, timeout: 30).new_client
  end
token = SecureRandom.hex
steps = {
  'take' => ['SET', name, token, 'NX', 'EX', ttl],
  'extend' => ['EVAL', IF_OWNED, 1, name, token, 'EXPIRE', ttl],
  'release' => ['EVAL', IF_OWNED, 1, name, token, 'DEL']
}

$stdout.sync = true
$stdin.each_line(chomp: true) do |step|
  puts ['OK', 1].include?(client.call(*steps.fetch(step)))
rescue StandardError => e
  puts e.inspect.dump
end

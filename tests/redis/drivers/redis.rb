# frozen_string_literal: true

# Drives a home-made lock over Ruby's clients. tests/redis/libraries/drivers.py has the protocol.
require 'redis'
require 'securerandom'

IF_OWNED = <<~LUA
  if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end
  return redis.call(ARGV[2], KEYS[1], unpack(ARGV, 3))
LUA

variant, route, addresses, name, ttl, timeout = ARGV
servers = addresses.split(',').map { |address| %i[host port].zip(address.split(':')).to_h }
servers.each { |server| server[:port] = server[:port].to_i }
options = route == 'sentinels' ? { name: 'mymaster', sentinels: servers } : servers.first
options[:timeout] = timeout.to_i
client =
  if variant == 'ruby/redis'
    Redis.new(**options)
  elsif route == 'sentinels'
    RedisClient.sentinel(**options).new_client
  else
    RedisClient.config(**options).new_client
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

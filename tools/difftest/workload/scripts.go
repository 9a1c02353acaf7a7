package workload

const echoScript = "return {KEYS,ARGV}"

// usualScripts are typical application scripts: rate limiters, locks, queues and leaderboards. All
// take the same keys (a sorted set, a hash, a string and a list) and the same arguments (a time, a
// name and an amount).
var usualScripts = []string{
	// A sliding-window rate limiter with a window of 20.
	`local now, limit = tonumber(ARGV[1]), 3
redis.call('zremrangebyscore', KEYS[1], '-inf', now - 20)
local used = redis.call('zcard', KEYS[1])
if used >= limit then
  local first = redis.call('zrange', KEYS[1], 0, 0, 'withscores')
  return {0, used, math.ceil(tonumber(first[2]) + 20 - now)}
end
redis.call('zadd', KEYS[1], now, ARGV[2] .. ':' .. now)
redis.call('pexpire', KEYS[1], 100000000)
return {1, limit - used - 1, 0}`,
	// A token bucket that refills at half a token per time unit.
	`local rate, capacity, now, wanted = 0.5, 10, tonumber(ARGV[1]), tonumber(ARGV[3])
local bucket = redis.call('hmget', KEYS[2], 'tokens', 'at')
local tokens, at = tonumber(bucket[1]) or capacity, tonumber(bucket[2]) or now
tokens = math.min(capacity, tokens + math.max(0, now - at) * rate)
local allowed = tokens >= wanted
if allowed then tokens = tokens - wanted end
redis.call('hset', KEYS[2], 'tokens', tokens, 'at', now)
return {allowed and 1 or 0, tostring(tokens), string.format('%.2f', (wanted - tokens) / rate)}`,
	// A lock with a fencing token.
	`if redis.call('set', KEYS[3], ARGV[2], 'nx', 'px', 100000000) then
  return redis.call('hincrby', KEYS[2], 'fence', 1)
elseif redis.call('get', KEYS[3]) == ARGV[2] then
  return redis.call('pexpire', KEYS[3], 100000000) * -1
end
return false`,
	`if redis.call('get', KEYS[3]) == ARGV[2] then return redis.call('del', KEYS[3]) end return 0`,
	// A job queue with delayed jobs.
	`local id = redis.call('hincrby', KEYS[2], 'id', 1)
local job = cjson.encode({id, ARGV[2], tonumber(ARGV[3])})
redis.call('hset', KEYS[2], 'job:' .. id, cmsgpack.pack({id, ARGV[2], attempts = 0}))
if tonumber(ARGV[3]) > 2 then redis.call('zadd', KEYS[1], ARGV[1] + ARGV[3], job) else redis.call('lpush', KEYS[4], job) end
return job`,
	`local due = redis.call('zrangebyscore', KEYS[1], '-inf', ARGV[1], 'limit', 0, ARGV[3])
for i, job in ipairs(due) do
  if redis.call('zrem', KEYS[1], job) == 1 then redis.call('lpush', KEYS[4], job) end
end
return {#due, redis.call('llen', KEYS[4]), due}`,
	`local job = redis.call('rpop', KEYS[4])
if not job then return {err = 'EMPTY nothing to do'} end
local ok, fields = pcall(cjson.decode, job)
if not ok or type(fields) ~= 'table' then return redis.error_reply('BROKEN ' .. tostring(fields)) end
local packed = redis.call('hget', KEYS[2], 'job:' .. tostring(fields[1]))
local known = packed and cmsgpack.unpack(packed) or {}
redis.call('hdel', KEYS[2], 'job:' .. tostring(fields[1]))
return {fields, known[2] or false, known.attempts}`,
	// A leaderboard that returns a member's neighbors.
	`redis.call('zincrby', KEYS[1], ARGV[3], ARGV[2])
local rank = redis.call('zrevrank', KEYS[1], ARGV[2])
local lines = {}
local near = redis.call('zrevrange', KEYS[1], math.max(0, rank - 1), rank + 1, 'withscores')
for i = 1, #near, 2 do lines[#lines + 1] = ('%s=%d'):format(near[i], near[i + 1]) end
table.sort(lines, function(a, b) return a > b end)
return {rank, table.concat(lines, ' ')}`,
}

// libraries have one function each, because FUNCTION LIST returns functions in no fixed order.
var libraries = []string{
	"#!lua name=one\nredis.register_function('put', function(keys, args) return redis.call('append', keys[1], args[1]) end)",
	"#!lua name=two\nredis.register_function{function_name = 'peek', callback = function(keys) return redis.call('get', keys[1]) end, flags = {'no-writes'}}",
	"#!lua name=three\nreturn 1",
}

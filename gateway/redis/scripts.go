package redis

import (
	goredis "github.com/redis/go-redis/v9"
)

// Keys of clients.
const (
	queue        = "CERBAS-QUEUE"
	readmeQueue  = "CERBAS_QUEUE"
	channelStart = "CERBAS-RESPONSE-"
	packedStart  = "MSGPACK:"
)

// Keys of gateways. An entry is the number of a request, a space, and the request.
const (
	delayedKey  = "CERBAS-KITH-DELAYED"  // sorted set of entries, by the time in milliseconds
	gatewaysKey = "CERBAS-KITH-GATEWAYS" // sorted set of gateways' IDs, by the end of their leases
	lostKey     = "CERBAS-KITH-LOST"     // list of the numbers of requests whose gateway died
	inboxStart  = "CERBAS-KITH-INBOX-"   // with a gateway's ID, the list of numbers that it is about to take
	callsStart  = "CERBAS-KITH-CALLS-"   // with a gateway's ID, the hash of entries that it has taken, and the number of its last batch
)

// Redis runs scripts atomically. If it is out of memory, it refuses commands that need memory,
// unless the script has already written something.
type scripts struct{ take, renew, reply, rights *goredis.Script }

func newScripts() scripts {
	return scripts{
		take:   goredis.NewScript(takeScript),
		renew:  goredis.NewScript(renewScript),
		reply:  goredis.NewScript(replyScript),
		rights: goredis.NewScript(rightsScript),
	}
}

// takeScript returns the number of milliseconds until the next delayed entry (or -1), the number of
// invalid entries that it has dropped from the queue, and up to ARGV[2] entries that are due now.
// It stores the entries in the gateway's calls as ARGV[1]:1, ARGV[1]:2 and so on. ARGV[1] is an
// increasing batch number. If the number is the same as last time, the reply was lost, and the
// script returns the same result. If the number is lower, the command comes late from a broken
// connection, and takes nothing. Entries without a space are requests whose gateway died.
const takeScript = `
local queue, inbox, calls, delayed, lost = unpack(KEYS)
local batch, max = ARGV[1], tonumber(ARGV[2])
local taken, invalid = {}, 0
repeat
	local entry = redis.call('HGET', calls, batch .. ':' .. #taken + 1)
	taken[#taken + 1] = entry or nil
until not entry
if #taken > 0 then return {0, 0, unpack(taken)} end
if tonumber(batch) <= tonumber(string.match(redis.call('HGET', calls, 'batch') or '0', '%d+')) then return {0, 0} end

local function take(entry)
	taken[#taken + 1] = entry
	redis.call('HSET', calls, batch .. ':' .. #taken, entry)
end

-- Removes and returns a request. The key may have either name, and any type.
local function request(number)
	for _, prefix in ipairs({'CERBAS-REQUEST-', 'CERBAS-REQ-'}) do
		local key = prefix .. string.rep('0', 10 - #number) .. number
		local body = redis.pcall('GET', key)
		if body then redis.call('DEL', key) end
		if type(body) == 'string' then return body end
	end
	return ''
end

local function delay(body)
	if not string.find(body, 'elay"', 1, true) and not string.find(body, 'ELAY"', 1, true) then return 0 end
	local ok, decoded = pcall(cjson.decode, body)
	local wait = ok and type(decoded) == 'table' and tonumber(decoded.delay or decoded.Delay or decoded.DELAY) or 0
	return wait < math.huge and wait or 0 -- cjson accepts Infinity, which is not valid JSON: the gateway replies with an error
end

for _ = 1, max do
	local number = redis.call('LPOP', lost)
	if not number then break end
	take(number)
end
local time = redis.call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
for _, entry in ipairs(redis.call('ZRANGEBYSCORE', delayed, '-inf', now, 'LIMIT', 0, max - #taken)) do
	redis.call('ZREM', delayed, entry)
	take(entry)
end
for _ = #taken + 1, max do
	local number = redis.call('LPOP', inbox) or redis.call('LPOP', queue)
	if not number then break end
	if #number >= 20 or not string.match(number, '^%d+$') then -- it has no channel for a reply
		invalid = invalid + 1
	else
		local body = request(number)
		local entry, wait = number .. ' ' .. body, delay(body)
		if wait > 0 then
			redis.call('ZADD', delayed, now + math.min(wait, 1e12), entry)
		else
			take(entry)
		end
	end
end
redis.call('HSET', calls, 'batch', 'batch ' .. batch) -- renewScript takes values that begin with a number for entries
if redis.call('LLEN', inbox) + redis.call('LLEN', queue) > 0 then return {0, invalid, unpack(taken)} end
local next = redis.call('ZRANGE', delayed, 0, 0, 'WITHSCORES')[2]
return {next and math.max(0, math.ceil(next - now)) or -1, invalid, unpack(taken)}
`

// renewScript extends the lease of the gateway ARGV[1] by ARGV[2] milliseconds, and cleans up after
// gateways whose leases have ended: numbers in their inboxes return to the queue, and requests that
// they took are lost. It also keeps the two counters of clients apart, because both use the same
// reply channels.
const renewScript = `
local gateways, queue, lost, counter, readme_counter = unpack(KEYS)
local id, lease, inbox, calls = ARGV[1], ARGV[2], ARGV[3], ARGV[4]
redis.call('ZREM', gateways, '')
local time = redis.call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
local own = redis.call('ZSCORE', gateways, id)
if own and tonumber(own) < now then
	-- Perhaps no gateway could reach Redis: the others get the time to renew theirs, too.
	for _, other in ipairs(redis.call('ZRANGE', gateways, 0, -1)) do redis.call('ZADD', gateways, now + lease, other) end
end
redis.call('ZADD', gateways, now + lease, id)
for _, dead in ipairs(redis.call('ZRANGEBYSCORE', gateways, '-inf', now)) do
	while redis.call('LMOVE', inbox .. dead, queue, 'RIGHT', 'LEFT') do end
	for _, entry in ipairs(redis.call('HVALS', calls .. dead)) do
		local number = string.match(entry, '^%d+')
		if number then redis.call('RPUSH', lost, number) end
	end
	redis.call('DEL', calls .. dead)
	redis.call('ZREM', gateways, dead)
end
local first, second = tonumber(redis.pcall('GET', counter)) or 0, tonumber(redis.pcall('GET', readme_counter)) or 0
if math.abs(first - second) < 5e8 then redis.pcall('INCRBY', readme_counter, first + 1e9 - second) end
`

// replyScript publishes a reply on the channel ARGV[3], as JSON and as MessagePack, and returns the
// number of subscribers to these channels. Subscribers to patterns are not counted: they may not be
// the client. With a subscriber, it removes the call ARGV[1]. Without one, only the number remains,
// so that the client gets at least an error if this gateway dies. If ARGV[2] is "list" or "both",
// it puts the reply into a list of that name, for 30 seconds; with "list", it does nothing else and
// returns 1.
//
// If the call does not exist any more, Redis has lost its data, or other gateways consider this
// gateway dead and reply themselves. Then the script drops the reply and returns -1: the channel
// may belong to another request by now.
const replyScript = `
local call, to, channel, json, packed = unpack(ARGV)
if redis.call('HEXISTS', KEYS[1], call) == 0 then return -1 end
if to ~= 'channel' then
	redis.call('PEXPIRE', channel, 30000) -- a first write, so that RPUSH works without free memory
	redis.call('RPUSH', channel, json)
	redis.call('PEXPIRE', channel, 30000)
	if to == 'list' then
		redis.call('HDEL', KEYS[1], call) -- last, so that the reply can be retried after an error
		return 1
	end
end
redis.call('PUBLISH', channel, json)
redis.call('PUBLISH', 'MSGPACK:' .. channel, packed)
local counts = redis.call('PUBSUB', 'NUMSUB', channel, 'MSGPACK:' .. channel)
local subscribers = counts[2] + counts[4]
if subscribers > 0 then
	redis.pcall('HDEL', KEYS[1], call)
else
	redis.pcall('HSET', KEYS[1], call, string.match(channel, '%d+$'))
end
return subscribers
`

// rightsScript returns the commands of replyScript that the user may not run for the channel
// ARGV[1]. Redis 6.2 cannot check that, and the result is empty.
const rightsScript = `
local channel, denied = ARGV[1], {}
local function check(name, ...)
	if redis.acl_check_cmd and not redis.acl_check_cmd(...) then denied[#denied + 1] = name end
end
check('PUBLISH on the channels CERBAS-RESPONSE-*', 'PUBLISH', channel, '')
check('PUBLISH on the channels MSGPACK:CERBAS-RESPONSE-*', 'PUBLISH', 'MSGPACK:' .. channel, '')
check('PUBSUB NUMSUB', 'PUBSUB', 'NUMSUB', channel)
check('RPUSH on the keys CERBAS-RESPONSE-*', 'RPUSH', channel, '')
check('PEXPIRE on the keys CERBAS-RESPONSE-*', 'PEXPIRE', channel, '1')
return denied
`

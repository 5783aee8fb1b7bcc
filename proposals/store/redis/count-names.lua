-- Returns the number of names; nil for a Redis user that was set up for an older build and may not
-- count.
local large = redis.pcall('ZCARD', stateKey)
return type(large) == 'number' and large + tonumber(call('GET', countKey) or 0)

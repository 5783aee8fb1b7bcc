-- Returns the number of names.
return call('ZCARD', stateKey) + tonumber(call('GET', countKey) or 0)

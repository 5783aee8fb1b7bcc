-- Finds the positions `first` and `last` of the change stream. The released ACL has neither XINFO
-- nor XLEN, and XREVRANGE loads an entry, so a writer stores the last position unless its entry is
-- small. Older builds never do. The stored position is therefore a lower bound.
local stored = call('MGET', lastChangeKey, keptKey)
local lastId = stored[1] or '0-0'
local newest = call('XREVRANGE', changesKey, '+', '(' .. lastId, 'COUNT', '1')[1]
if newest then
  lastId = newest[1]
  -- A write costs an fsync, which only a large entry justifies. It fails while memory is full.
  if #newest[2][2] >= LARGE_CHANGE_BYTES then redis.pcall('SET', lastChangeKey, lastId) end
end
local last = tonumber(string.sub(lastId, 3))
local first = last + 1 - math.max(0, string.match(stored[2] or '0', '%S+'))

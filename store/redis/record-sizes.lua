-- Returns the size of each record in KEYS, or 0 if it is absent. The ACL does not allow STRLEN, and
-- GET would copy megabytes, so the size of a large record is found by bisection, to within 3%.
local EXACT, LARGEST = 1024, 2 ^ 27
local sizes = {}
for i, key in ipairs(KEYS) do
  local low, high = #redis.call('GETRANGE', key, 0, EXACT - 1), LARGEST
  while low >= EXACT and high > 1.03 * low do
    local middle = math.floor(math.sqrt(low * high))
    if redis.call('GETRANGE', key, middle, middle) == '' then high = middle else low = middle end
  end
  sizes[i] = low
end
return sizes

-- Appended to common.lua by the tests in testbed/proxies.

-- A client takes all tokens at any moment between two refills, which come irregularly.
for seed = 1, 20 do
	math.randomseed(seed)
	local now, admitted, least = 0, 0, 0
	local state, rate, burst = begin({}, now), 10 ^ (seed % 4), 1 + seed * 3
	for _ = 1, 1000 do
		local gap = math.random() < 0.01 and 1.5 or 0.01
		local used = math.random() < 0.2 and floor(state.tokens) or 0
		local above = admitted - rate * (now + gap * math.random(0, 1))
		least, admitted, now = min(least, above), admitted + used, now + gap
		assert(above + used - least <= burst + 1e-6, "a window is above the bound")
		advance(state, now, used, now)
		assign(state, { rate = rate, burst = burst, till = now + 2 })
	end
	assert(admitted > 0)
end

local function after(seconds)
	local state = begin({}, 0)
	assign(state, { rate = 10, burst = 15, till = 2 })
	advance(state, seconds, 0, 0)
	return state.tokens
end
assert(after(0) == 0, "an assignment brings no tokens")
assert(after(1) == 10 and after(1.9) == 15, "tokens come from time, up to the burst")
assert(after(2) == 0 and after(9) == 0, "tokens end with their assignment")

local three, polled = nodes_of { host = "a", port = 1, others = { {}, {} } }, { again = 0.25 }
local function yes() return true end
local function no() return false end
assert(after_poll(three, 1, false, yes) == 2 and after_poll(three, 2, false, yes) == 3, "a failed poll goes to the next node")
assert(select(2, after_poll(three, 3, false, yes)) == AGAIN and after_poll(three, 3, false, no) == 1, "a pause follows the last node")
assert(after_poll(three, 2, polled, no) == 2 and after_poll(three, 2, polled, yes) == 1, "polls return to the own node once it responds")

local good = '{"answer":7,"again":0.25,"buckets":[{"budget":"b","class":"c","cost":2,"rate":1e-3,"burst":8,"ttl":2}]}'
local quota = decode(good, 100).quotas["b/c/2"]
assert(quota.rate == 0.0005 and quota.burst == 4 and quota.till == 102)
for _, bad in ipairs { "-1", "null", '"9"', "1e999", "nan", "[]" } do
	assert(not pcall(decode, (good:gsub("1e%-3", bad)), 0), bad)
end
for length = 0, #good - 2 do
	assert(not pcall(decode, good:sub(1, length), 0), "a truncated answer was accepted")
end

for seconds, want in pairs { [1] = "a second", [119] = "119 seconds", [121] = "3 minutes", [7201] = "3 hours", [30 * 86400] = "30 days" } do
	assert(in_words(seconds) == want, seconds .. " s are written as " .. in_words(seconds))
end

print "all checks passed"

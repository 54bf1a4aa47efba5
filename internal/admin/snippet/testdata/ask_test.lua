-- Appended to common.lua and ask.lua by the tests in testbed/proxies. The node is a function, and time is virtual.

local now, polled_at, questions, node = 100, 100, {}, nil
local own = {}
function own.clock() return now end
function own.sleep(seconds) now = now + seconds end
function own.polled_at() return polled_at end
function own.describe() return { client = "", method = "GET", target = "/", host = "", headers = {} } end
function own.fallback() return false end
function own.log() end
own.on_quiet, own.count_asked = own.log, own.log

function own.with_socket(use)
	local lines
	return use {
		send = function(_, text)
			questions[#questions + 1] = text:match "%?(%S+)"
			lines = (node() .. "\nX-Subak-Keep: 0\n\n"):gmatch "(.-)\n"
			return true
		end,
		receive = function() return lines() end,
	}
end

local function admits() return "HTTP/1.1 200 OK" end

local function scene(with, fallback)
	now = now + 100
	polled_at, questions, node = now, {}, with
	local bucket = { budget = "b", class = "c", cost = 1, fallback = fallback or 0 }
	prepare_questions(bucket)
	return bucket
end

for flooded, want in pairs { ["b/c/1"] = 20, ["b/other/1"] = 1000 } do
	local bucket = scene(function() return "HTTP/1.1 429 No\nX-Subak-Flooded: 0.050 " .. flooded end)
	for _ = 1, 1000 do
		assert(ask_for_token(bucket, now, own) ~= PASS)
		now = now + 0.001
	end
	assert(#questions == want, "a flood of " .. flooded .. " took " .. #questions .. " questions")
end

local bucket = scene(function() return now > polled_at + 4 and admits() or error "refused" end)
assert(ask_for_token(bucket, now, own) == PASS, "a request is held during a restart")

bucket = scene(function() error "refused" end, "pass")
assert(ask_for_token(bucket, now, own) == PASS and math.abs(now - polled_at - HOLD) <= 2 * AGAIN, "the fallback follows the hold")
local before = now
assert(ask_for_token(bucket, now, own) == PASS and now == before, "a dead node delays no later request")

bucket = scene(function() now = now + ASK_TIMEOUT; error "timeout" end)
assert(not ask_for_token(bucket, now, own) and #questions == 1, "a question that timed out is not repeated")

bucket = scene(admits)
for _ = 1, OPEN_MAX do assert(enter(bucket.open, own)) end -- their clients leave
assert(ask_for_token(bucket, now, own) == PASS and questions[1] == "timeout=1ms", "beyond the bound, the node decides at once")
now = now + 2 * OPEN_PERIOD
assert(ask_for_token(bucket, now, own) == PASS and questions[2] == "timeout=1500ms", "abandoned requests stop counting")

print "all checks passed"

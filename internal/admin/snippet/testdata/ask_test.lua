-- Appended to common.lua and ask.lua by the tests in testbed/proxies. The node is a function, and time is virtual.

local now, polled_at, questions, node = 100, 100, {}, nil
local own = {}
function own.clock() return now end
function own.sleep(seconds) now = now + seconds end
function own.polled_at() return polled_at end
function own.describe() return { client = "", method = "GET", target = "/", host = "", headers = {} } end
function own.is_shadow() return false end
function own.polling() return 1 end
function own.log() end
own.on_quiet, own.count_asked = own.log, own.log

function own.with_socket(at, use)
	local lines
	return use {
		send = function(_, text)
			questions[#questions + 1] = text:match "%?(%S+)"
			lines = (node(at.name) .. "\nX-Subak-Keep: 0\n\n"):gmatch "(.-)\n"
			return true
		end,
		receive = function() return lines() end,
	}
end

local function admits() return "HTTP/1.1 200 OK" end

local function scene(with, fallback, others)
	own.nodes = nodes_of { host = "own", port = 1, others = others }
	now = now + 100
	polled_at, questions, node = now, {}, with
	local bucket = { budget = "b", class = "c", cost = 1, fallback = fallback }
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

local function two() return { { name = "second" }, { name = "third" } } end
bucket = scene(function(name)
	if name == "own:1" then now = now + ASK_TIMEOUT end
	return name == "third" and admits() or error "failed"
end, nil, two())
assert(ask_for_token(bucket, now, own) == PASS and #questions == 3, "a request goes on to the node that responds")

bucket = scene(function(name) return name == "own:1" and "HTTP/1.1 503 Soon\nX-Subak-Starting: true" or "HTTP/1.1 429 No\nretry-after: 7" end, nil, two())
assert(ask_for_token(bucket, now, own).headers["Retry-After"] == "7" and #questions == 2, "another node decides while the own one starts")

bucket = scene(function() error "refused" end, nil, two())
assert(not ask_for_token(bucket, now, own) and now >= polled_at + HOLD, "without any node, a request is held and then refused")
own.refuses = true
assert(without_node(nil, own) == NO_NODE, "so is one that has no bucket")

local asked = {}
bucket = scene(function(name) asked[name] = (asked[name] or 0) + 1; return name ~= "own:1" and admits() or error "refused" end, nil, two())
for _ = 1, 100 do assert(ask_for_token(bucket, now, own) == PASS) end
assert(asked["own:1"] == 1 and math.abs(asked.second - asked.third) <= 2, "the other nodes take turns")

bucket = scene(function() error "refused" end)
ask_node(own.describe(), false, own)
now, node = now + AGAIN, function() return assert(not ask_node(own.describe(), false, own)) and admits() end
assert(ask_node(own.describe(), false, own) and #questions == 2, "one request at a time tries a node that has failed")

bucket = scene(admits)
for _ = 1, OPEN_MAX do assert(enter(bucket.open, own)) end -- their clients leave
assert(ask_for_token(bucket, now, own) == PASS and questions[1] == "timeout=1ms", "beyond the bound, the node decides at once")
now = now + 2 * OPEN_PERIOD
assert(ask_for_token(bucket, now, own) == PASS and questions[2] == "timeout=1500ms", "abandoned requests stop counting")

for header, value in pairs { ["sec-fetch-mode"] = "cors", ["x-requested-with"] = "XMLHttpRequest", range = "bytes=9-" } do
	local request = { headers = { accept = { "text/html,application/xhtml+xml" } } }
	assert(takes_page(request, own), "a navigation takes a page")
	request.headers[header] = { value }
	assert(not takes_page(request, own), "a request with " .. header .. " would share a navigation's refusal")
end

print "all checks passed"

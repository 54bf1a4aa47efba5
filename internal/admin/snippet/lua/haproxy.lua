-- HAProxy. Lua in a request would halve its throughput, so requests draw numbered tickets
-- from a stick table instead. An ACL lists the numbers that pass, and a task extends that
-- list as tokens are earned. If the task stalls, the tickets run out.

local settings = assert(load("return " .. assert(os.getenv "SUBAK_QUOTAS", "SUBAK_QUOTAS is not set; see subak snippet haproxy")))()
for part = 2, settings.parts or 1 do -- a variable has space for only some hundred buckets
	local more = assert(load("return " .. assert(os.getenv("SUBAK_QUOTAS_" .. part))))()
	table.move(more, 1, #more, #settings.buckets + 1, settings.buckets)
end
local keys = assert(load("return " .. (os.getenv "SUBAK_KEYS" or "nil")))()

-- HAProxy names a list by the file that it was read from, and these two begin empty.
local TICKETS, REFUSALS = "/dev/./null", "/dev/././null"
local SPACING = 10000000000 -- between the ticket numbers of two buckets
local WRAP = 1 << 32 -- HAProxy's counters wrap around at this value
local STARTED = "9999999999" -- in TICKETS once requests no longer wait for a first quota
local TICK = 0.01 -- also the resolution of the clock
-- Buckets in one poll. HAProxy's Lua socket stalls until its timeout whenever a response fills its
-- buffer of 16 kB, and a bucket's quota takes up to 240 bytes.
local BATCH = 60
local IDLE_REFILLS = 100 -- idle buckets that are refilled in one tick; further ones take turns
local RELOAD_MAX = 30 -- seconds in which the tables of the old process may arrive
local WAIT_MAX, WAITING_MAX = 1, 1000 -- seconds and requests, during a reload

-- core.now() leaves out time in which the process was stopped. Files are opened here,
-- before HAProxy changes its root.
local uptime = assert(io.open "/proc/uptime")
uptime:setvbuf "no"
local holder = random_name()

local function clock()
	local text
	repeat -- HAProxy may run another task between the two calls, which then reads to the end
		uptime:seek "set"
		text = uptime:read(64)
	until text
	return tonumber(text:match "^%S+")
end

local function sleep(seconds) core.msleep(floor(seconds * 1000)) end

local function counters(id)
	local entry = core.backends.subak_buckets.stktable:lookup(tostring(id)) or {}
	return (entry.gpc0 or 0) % WRAP, (entry.gpc1 or 0) % WRAP
end

-- since returns how far a counter has moved, or nil if it was reset, as on a reload.
local function since(before, now)
	local moved = (now - before) % WRAP
	return moved < 1 << 26 and moved or nil
end

-- offer makes count tickets valid, starting at number first. It adds the new ranges before it
-- deletes the old ones, so that no request is refused in between.
local function offer(bucket, first, count)
	local ranges = {}
	first = first % WRAP
	while count > 0 do
		local n = min(count, WRAP - first)
		ranges[("%d:%d"):format(bucket.id + first, bucket.id + first + n - 1)] = true
		first, count = 0, count - n
	end
	for range in pairs(ranges) do
		if not bucket.ranges[range] then core.add_acl(TICKETS, range) end
	end
	for range in pairs(bucket.ranges) do
		if not ranges[range] then core.del_acl(TICKETS, range) end
	end
	bucket.ranges = ranges
end

local function set_wait(bucket, id, seconds)
	core.set_map(REFUSALS, tostring(id), ("%d:%s/%s"):format(seconds, bucket.budget, bucket.class))
end

-- set_shadow sets the marker that makes the rules admit tenants over their limits (shadow mode).
local function set_shadow(bucket, shadow)
	if shadow == bucket.shadow then return end
	bucket.shadow = shadow
	local change = shadow and core.add_acl or core.del_acl
	change(TICKETS, tostring(bucket.id + WRAP))
end

local function refill(bucket)
	local state, drawn, failed = bucket.state, counters(bucket.id)
	local requests, refused = since(bucket.drawn, drawn), since(bucket.failed, failed)
	if not (requests and refused) then requests, refused, bucket.behind = min(max(0, drawn - failed), bucket.offered), 0, 0 end
	bucket.drawn, bucket.failed = drawn, failed
	bucket.admitted, bucket.refused = bucket.admitted + requests - refused, bucket.refused + refused
	local now, quota = clock(), bucket.next
	advance(state, bucket, now, requests - refused, now)
	if quota then
		assign(state, quota)
		set_shadow(bucket, quota.shadow)
	end
	-- Another thread may have drawn a valid ticket and not yet have looked it up.
	bucket.behind = requests <= bucket.offered and min(bucket.behind + requests, 10000) or 0
	local offered = max(0, floor(state.tokens))
	bucket.offered, bucket.idle = offered, requests == 0 and offered == bucket.offered
	offer(bucket, drawn + 1 - bucket.behind, bucket.behind + bucket.offered)
	bucket.unclaimed = bucket.offered
	if quota then bucket.next = nil end
	local wait = retry_after(state, bucket)
	if wait ~= bucket.wait then set_wait(bucket, bucket.id, wait) end
	bucket.wait = wait
end

local started, young_till -- the date in milliseconds, and a time of the clock

-- inherited reports whether a stick table entry was inherited in a reload. The old process has
-- already reported the counts of such an entry.
local function inherited(entry)
	return (entry.gpt or 0) ~= 0 and clock() < young_till and (entry.gpt - started) % WRAP > 2 * RELOAD_MAX * 1000
end

-- tenant_counts lists what has changed in the bucket's table of tenants. An entry's first tag is
-- its creation time, which distinguishes it from an expired entry of the same tenant.
local function tenant_counts(bucket)
	local list, entries = {}, core.backends[bucket.table].stktable:dump()
	for key, entry in pairs(entries) do
		local before = bucket.entries[key]
		entry.made = entry.gpt or entry.gpt0
		if not before or before.made ~= entry.made and before.made ~= 0 then
			before = inherited(entry) and entry or {}
		end
		local function moved(field) return since(before[field] or 0, entry[field]) or 0 end
		local counts = { admitted = moved "gpc0", limited = moved "gpc1" }
		-- A request that is still being decided looks refused, and is deducted next time.
		local refused = moved "http_req_cnt" - counts.admitted - counts.limited + (before.owed or 0)
		counts.refused, entry.owed = max(0, refused), min(0, refused)
		if counts.admitted + counts.refused + counts.limited > 0 then
			list[#list + 1] = encode_tenant(key:sub(2, NAME_MAX + 1), counts, bucket.cost)
		end
	end
	bucket.entries = entries
	return list
end

local function report_of(bucket, now, last)
	local over = counters(-bucket.id)
	local counts = { admitted = max(0, bucket.admitted), refused = bucket.refused, limited = since(bucket.over, over) or over }
	bucket.admitted, bucket.refused, bucket.over = bucket.admitted - counts.admitted, bucket.refused - counts.refused, over
	local tenants = {}
	if bucket.usage and (last or now >= bucket.listed + 1) then
		tenants, bucket.listed = tenant_counts(bucket), now
	end
	return encode_bucket(bucket, counts, tenants)
end

-- enforce hands quotas to the task that refills, and returns when they are in force.
local function enforce(quota_of)
	for _, bucket in ipairs(settings.buckets) do bucket.next = quota_of(bucket) end
	for _, bucket in ipairs(settings.buckets) do
		while bucket.next do sleep(TICK / 2) end
	end
end

local socket
local got = {} -- by batch: the number of the latest response that is in force

-- ask_for polls for one batch of buckets, beginning at the index first.
local function ask_for(first, last)
	local question = { holder = holder, got = got[first] or 0, last = last, sent = clock(), buckets = {} }
	question.more = first + BATCH <= #settings.buckets
	for i = first, min(first + BATCH - 1, #settings.buckets) do
		table.insert(question.buckets, report_of(settings.buckets[i], question.sent, last))
	end
	if not socket then
		socket = core.tcp()
		socket:settimeout(TIMEOUT)
		must(socket:connect(settings.host .. ":" .. settings.port))
	end
	return exchange(socket, question, keys)
end

local function ask(last)
	if last then enforce(function() return { rate = 0, burst = 0, till = math.huge } end) end
	local answer, numbers = { quotas = {}, again = math.huge }, {}
	for first = 1, max(#settings.buckets, 1), BATCH do
		local part = ask_for(first, last)
		numbers[first], answer.again, answer.full = part.number, min(answer.again, part.again), answer.full or part.full
		for key, quota in pairs(part.quotas) do answer.quotas[key] = quota end
	end
	enforce(function(bucket)
		local quota = answer.quotas[key_of(bucket)]
		if quota then -- allow for the coarse clock
			quota.burst, quota.till = max(min(quota.burst, 1), quota.burst - quota.rate * TICK), quota.till - 2 * TICK
		end
		return quota
	end)
	got = numbers
	return answer
end

local function finished()
	local info = core.get_info()
	return info.Stopping == 1 and info.CurrConns == 0
end

-- The open connection keeps a process that was replaced alive until it has returned its
-- quotas. Otherwise its successor would have to wait until they run out.
local function keep_asking()
	local report = reporter(settings, core.Warning)
	local date = core.now()
	started, young_till = date.sec * 1000 + date.usec // 1000, clock() + RELOAD_MAX
	while true do
		local last = finished()
		local ok, answer = pcall(ask, last)
		if socket and (last or not ok) then
			pcall(socket.close, socket)
			socket = nil
		end
		if last then return end
		report(ok, answer)
		if not got[1] then enforce(function() return { rate = 0, burst = 0, till = 0 } end) end
		sleep(ok and answer.again or AGAIN)
	end
end

-- can_wait reports whether a bucket's refill may be left out. Its tickets stay valid meanwhile.
local function can_wait(bucket, now)
	local state = bucket.state
	return bucket.idle and not bucket.next and (now + 2 * TICK < state.till or state.at >= state.till)
end

local function keep_refilling()
	local starting, problem = clock() + WAIT_MAX, nil
	local turns, turn = (#settings.buckets + IDLE_REFILLS - 1) // IDLE_REFILLS, 0
	core.add_acl(TICKETS, "0:" .. WRAP) -- requests that no limit applies to
	for _, bucket in ipairs(settings.buckets) do
		begin(bucket.state, clock())
		-- Only snippets from earlier releases set bucket.each.
		if bucket.each then set_wait(bucket, -bucket.id, math.ceil(bucket.cost / bucket.each)) end
	end
	while true do
		local now = clock()
		turn = turn + 1
		for i, bucket in ipairs(settings.buckets) do
			if (i + turn) % turns == 0 or not can_wait(bucket, now) then
				local ok, why = pcall(refill, bucket) -- an error would end the task
				if not ok and why ~= problem then
					problem = why
					core.Alert("subak: " .. tostring(why))
				end
			end
		end
		if starting and clock() >= starting then
			starting = nil
			core.add_acl(TICKETS, STARTED)
		end
		sleep(TICK)
	end
end

for i, bucket in ipairs(settings.buckets) do
	clear(bucket)
	bucket.id, bucket.state, bucket.ranges, bucket.entries = i * SPACING, {}, {}, {}
	bucket.table = bucket.table or "subak_tenants_" .. i
	bucket.drawn, bucket.failed, bucket.over, bucket.listed = 0, 0, 0, 0
	bucket.offered, bucket.behind, bucket.unclaimed = 0, 0, 0
end

local waiting = 0

-- In a reload the new process has no tokens yet, and the old one loses its counters. Their
-- requests wait for a ticket, so that traffic within the limit is not refused.
core.register_action("subak_wait", { "http-req" }, function(txn)
	local bucket = settings.buckets[txn:get_var "txn.subak" // SPACING]
	if not bucket or waiting >= WAITING_MAX then return end
	waiting = waiting + 1
	local deadline = clock() + WAIT_MAX
	if txn.sf:stopping() == "1" then sleep(3 * TICK) end
	while bucket.unclaimed < 1 and clock() < deadline do sleep(TICK) end
	bucket.unclaimed, waiting = bucket.unclaimed - 1, waiting - 1
end)

local idle = {} -- sockets by thread, because only the thread that opened one may use it
local IDLE_MAX = 64

-- with_socket takes an idle socket if there is one. If the node has closed that socket, the
-- call fails immediately and is retried on another.
local function with_socket(thread, use)
	idle[thread] = idle[thread] or {}
	local list, began = idle[thread], clock()
	while true do
		local reused = table.remove(list)
		local link = reused or core.tcp()
		local ok, result = pcall(function()
			if not reused then
				link:settimeout(TIMEOUT)
				must(link:connect(settings.host .. ":" .. settings.port))
			end
			return use(link)
		end)
		if ok and #list < IDLE_MAX then list[#list + 1] = link else pcall(link.close, link) end
		if ok then return result end
		if not reused or clock() > began + TIMEOUT / 2 then error(result, 0) end
	end
end

local function variable_of(header) return "txn.subak_" .. header:lower():gsub("%-", "_") end

core.register_action("subak_ask", { "http-req" }, function(txn)
	local request = { client = txn.sf:src(), method = txn.sf:method(), target = txn.sf:pathq(), headers = {} }
	for name, values in pairs(txn.http:req_get_headers()) do
		request.headers[name] = table.move(values, 0, #values, 1, {})
	end
	request.host = (request.headers.host or {})[1] or ""
	request.scheme = keys.clearance and txn.sf:ssl_fc() == "1" and "https" or "http"
	local thread = txn.sf:thread()
	local own = { clock = clock, log = core.Warning, with_socket = function(use) return with_socket(thread, use) end }
	local decision = decision_for(request, txn:get_var "txn.subak_ask" == "strict", keys, own)
	if not decision then return end
	if decision.status ~= 200 then
		local reply = txn:reply { status = decision.status, body = decision.body }
		for name, value in pairs(decision.headers) do reply:add_header(name, value) end
		return txn:done(reply)
	end
	txn:set_var("txn.subak", 0)
	txn:unset_var "txn.subak_tenant"
	if decision.cookie then txn:set_var("txn.subak_cookie", decision.cookie) end
	for name, value in pairs(decision.headers) do
		txn:set_var(variable_of(name), value, true)
	end
end)

-- subak_tell keeps the tighter of the node's quota fields and the backend's. The snippet then adds the
-- fields whose variables are still set.
core.register_action("subak_tell", { "http-res" }, function(txn)
	local ours, theirs = {}, {}
	for _, family in ipairs { DRAFT_FIELDS, X_FIELDS } do
		for _, name in ipairs(family) do
			local value = txn:get_var(variable_of(name))
			ours[name] = value and { value }
		end
	end
	if not next(ours) then return end
	for name, values in pairs(txn.http:res_get_headers()) do theirs[name] = table.move(values, 0, #values, 1, {}) end
	local replaced = choose_fields(ours, txn.sf:status() + 0, theirs)
	for _, name in ipairs(replaced or {}) do
		if theirs[name] then txn.http:res_del_header(name) end
	end
	for name in pairs(replaced and {} or ours) do txn:unset_var(variable_of(name)) end
end)

core.register_task(keep_refilling)
core.register_task(keep_asking)

-- HAProxy. Lua in a request would halve its throughput, so requests draw numbered tickets
-- from a stick table instead. An ACL lists the numbers that pass, and a task extends that
-- list as tokens are earned. If the task stalls, the tickets run out.
--
-- A request without a valid ticket runs Lua, which asks the node. While the node calls its bucket flooded,
-- the map QUIET has the date until which the rules refuse it instead.
--
-- An idle bucket with a steady quota is suspended: it is neither refilled nor polled for. It has no
-- tickets, so its next request runs Lua, which resumes it.

local settings = assert(load("return " .. assert(os.getenv "SUBAK_QUOTAS", "SUBAK_QUOTAS is not set; see subak snippet haproxy")))()
assert(settings.asking, "subak: the snippet is too old for this module; run subak snippet haproxy again")
for part = 2, settings.parts or 1 do -- a variable has space for only some hundred buckets
	local more = assert(load("return " .. assert(os.getenv("SUBAK_QUOTAS_" .. part))))()
	table.move(more, 1, #more, #settings.buckets + 1, settings.buckets)
end
local keys = assert(load("return " .. (os.getenv "SUBAK_KEYS" or "nil")))()
local nodes, polling = nodes_of(settings), 1 -- the number of the node that assigns the quotas
settings.keys = keys

-- HAProxy names a list by the file that it was read from, and these begin empty.
local TICKETS, REFUSALS, QUIET = "/dev/./null", "/dev/././null", "/dev/././././null"
local SPACING = 10000000000 -- between the ticket numbers of two buckets
local EXEMPT = 1 -- in place of a bucket's number
local WRAP = 1 << 32 -- HAProxy's counters wrap around at this value
local TICK = 0.01 -- also the resolution of the clock
-- Buckets in one poll. HAProxy's Lua socket stalls until its timeout whenever a response fills its
-- buffer of 16 kB, and a bucket's quota takes up to 240 bytes.
local BATCH = 60
-- The same within a session, where a quota may be marked as steady, and the number of quotas that the node
-- may add to its last response.
local SESSION_BATCH, ADDED_MAX = 56, 24
local IDLE_REFILLS = 100 -- idle buckets that are refilled in one tick; further ones take turns
local UNUSED = 1 -- seconds without a request after which a bucket takes turns even while it fills
local IDLE_MAX = 1.2 -- seconds for which a socket for questions is reused; its timeout also runs while it is idle
local RELOAD_MAX = 30 -- seconds in which the tables of the old process may arrive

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

-- set_wait stores the fields of a refusal. The third is the whole RateLimit header, which saves a lookup.
local function set_wait(bucket, seconds)
	local class = bucket.budget .. "/" .. bucket.class
	core.set_map(REFUSALS, tostring(bucket.id), ('%d:%s:"%s";r=0;t=%d:%s'):format(seconds, class, class, seconds, in_words(seconds)))
end

-- HAProxy can interrupt a task between any two Lua instructions. So only the task that refills changes
-- the list of active buckets, and others pass it buckets with table.insert, which is atomic.
local active, resumed, by_key = {}, {}, {}
local any_suspended = false -- among the active buckets
local renewal = { till = 0 } -- the session, and the end of its steady quotas
local started, young_till -- the date in milliseconds, and a time of the clock

-- suspend_if_idle takes two polls. The first only marks the bucket, because a request that has just missed
-- the mark may still draw a ticket. Tenants are listed as long as a reload may bring their old counts.
local function suspend_if_idle(bucket, now)
	local idle = bucket.steady_in ~= nil and is_idle(bucket.state, bucket) and not (bucket.usage and now < young_till)
	if bucket.state.rate > 0 and not bucket.shadow then idle = false end
	bucket.suspended = idle and bucket.marked
	any_suspended = any_suspended or bucket.suspended
	bucket.marked = idle
end

-- take_count returns what requests have added to a field of the bucket since the last call. It does not reset the
-- field, because a request may be interrupted while it adds to it.
local function take_count(bucket, field)
	local total, before = bucket[field], bucket.taken[field] or 0
	bucket.taken[field] = max(total, before)
	return max(total - before, 0)
end

-- refusals_by_rules returns how many of the failed draws were refusals. The others have run Lua, which
-- counts their outcome. The counters are read at different times, so a difference is carried over, and
-- counts only if the rules can have refused anything.
local function refusals_by_rules(bucket, failed, now)
	bucket.unexplained = bucket.unexplained + failed - take_count(bucket, "without_ticket")
	local refused = bucket.was_flooded and max(bucket.unexplained, 0) or 0
	bucket.unexplained, bucket.was_flooded = bucket.unexplained - refused, now < bucket.flooded_till
	return refused
end

local function refill(bucket)
	local state, drawn, failed = bucket.state, counters(bucket.id)
	local requests, refused = since(bucket.drawn, drawn), since(bucket.failed, failed)
	if not (requests and refused) then requests, refused, bucket.behind = min(max(0, drawn - failed), bucket.offered), 0, 0 end
	bucket.drawn, bucket.failed = drawn, failed
	local now, quota = clock(), bucket.next
	local admitted = requests - refused
	bucket.admitted = bucket.admitted + admitted
	bucket.refused = bucket.refused + refusals_by_rules(bucket, refused, now) + take_count(bucket, "refused_in_lua")
	local latest = renewal
	if bucket.steady_in and bucket.steady_in == latest.session then state.till = max(state.till, latest.till) end
	advance(state, now, admitted, now)
	if quota then
		assign(state, quota)
		bucket.shadow, bucket.steady_in, bucket.got = quota.shadow, quota.steady_in, quota.number
		suspend_if_idle(bucket, now)
	end
	-- Another thread may have drawn a valid ticket and not yet have looked it up.
	bucket.behind = requests <= bucket.offered and min(bucket.behind + requests, 10000) or 0
	local offered = max(0, floor(state.tokens))
	if bucket.shadow or bucket.needs_node then offered = 0 end
	if requests > 0 then bucket.used_at = now end
	bucket.offered, bucket.idle = offered, requests == 0 and (offered == bucket.offered or now > bucket.used_at + UNUSED)
	offer(bucket, drawn + 1 - bucket.behind, bucket.behind + bucket.offered)
	if quota then bucket.next = nil end
	local wait = retry_after(state, bucket)
	if wait ~= bucket.wait then set_wait(bucket, wait) end
	bucket.wait = wait
end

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
		local counts = { admitted = moved "gpc0" }
		-- A request that is still being decided looks refused, and is deducted next time.
		local refused = moved "http_req_cnt" - counts.admitted + (before.owed or 0)
		counts.refused, entry.owed = max(0, refused), min(0, refused)
		if counts.admitted + counts.refused > 0 then
			list[#list + 1] = encode_tenant(key:sub(2, NAME_MAX + 1), counts, bucket.cost)
		end
	end
	bucket.entries = entries
	return list
end

local function report_of(bucket, now, last)
	local counts = { admitted = max(0, bucket.admitted), refused = bucket.refused }
	bucket.admitted, bucket.refused = bucket.admitted - counts.admitted, bucket.refused - counts.refused
	local tenants = {}
	if bucket.usage and (last or now >= bucket.listed + 1) then
		tenants, bucket.listed = tenant_counts(bucket), now
	end
	return encode_bucket(bucket, counts, take_count(bucket, "asked"), tenants)
end

-- enforce hands quotas to the task that refills, and returns when they are in force.
local function enforce(quotas)
	for bucket, quota in pairs(quotas) do
		bucket.next = quota
		table.insert(resumed, bucket)
	end
	for bucket in pairs(quotas) do
		while bucket.next do sleep(TICK / 2) end
	end
end

local function enforce_nothing()
	local quotas = {}
	for _, bucket in ipairs(settings.buckets) do quotas[bucket] = { rate = 0, burst = 0, till = math.huge } end
	enforce(quotas)
end

local socket -- for polls
local idle_sockets = {} -- for questions; by node and thread, because only the thread that opened one may use it
local got = {} -- by batch: the number of the latest response that is in force
local session -- that of the next poll, or nil for a full poll
local polled_at = clock()

local restarts_timer

-- prepare_socket precedes each use of a socket. Before 2.8, HAProxy overlooks a response that arrives just as
-- the socket's timer fires, until it fires again, so the timer is restarted. Later versions can crash on that.
local function prepare_socket(link, node, timeout, is_new)
	if restarts_timer == nil then restarts_timer = core.get_info().Version:find "^2%.[67]%D" ~= nil end
	if is_new or restarts_timer then link:settimeout(timeout) end
	if is_new then must(link:connect(node.host .. ":" .. node.port)) end
end

-- ask_for completes a question with one batch of buckets, and sends it.
local function ask_for(question, buckets, first, size)
	question.holder, question.got, question.sent, question.buckets = holder, got[first] or got[1] or 0, clock(), {}
	for i = first, min(first + size - 1, #buckets) do
		table.insert(question.buckets, report_of(buckets[i], question.sent, question.last))
	end
	local is_new = not socket
	socket = socket or core.tcp()
	prepare_socket(socket, nodes[polling], TIMEOUT, is_new)
	return exchange(socket, question, settings)
end

-- ask_in_batches merges the responses to all batches of a poll. Within a session, the last batch leaves
-- space for the quotas that the node adds.
local function ask_in_batches(last)
	local answer = { quotas = {}, numbers = {}, again = math.huge, asked = settings.buckets, session = session }
	local size, count = BATCH, #settings.buckets
	if session then
		local list = active
		answer.asked = table.move(list, 1, #list, 1, {})
		size, count = SESSION_BATCH, #answer.asked + ADDED_MAX
	end
	for first = 1, max(count, 1), size do
		local question = { last = last, more = first + size <= count, session = answer.session or 0 }
		local part = ask_for(question, answer.asked, first, size)
		answer.interrupted = answer.interrupted or (session or first > 1) and part.session ~= answer.session
		answer.session, answer.renewed_till = part.session, part.renewed_till
		answer.numbers[first], answer.again, answer.full = part.number, min(answer.again, part.again), answer.full or part.full
		for key, quota in pairs(part.quotas) do answer.quotas[key] = quota end
	end
	return answer
end

local function ask(last)
	if last then
		session = nil
		enforce_nothing()
	end
	local answer, quotas = ask_in_batches(last), {}
	for key, quota in pairs(answer.quotas) do -- allow for the coarse clock
		quota.burst, quota.till = max(min(quota.burst, 1), quota.burst - quota.rate * TICK), quota.till - 2 * TICK
		if by_key[key] then quotas[by_key[key]] = quota end
	end
	enforce(quotas) -- before the renewal, which must not apply to a bucket whose quota the response replaces
	polled_at = clock()
	got, session = answer.numbers, not answer.interrupted and answer.session or nil
	if session and (answer.renewed_till or session ~= renewal.session) then
		renewal = { session = session, till = (answer.renewed_till or 0) - 2 * TICK }
	end
	return answer
end

local function finished()
	local info = core.get_info()
	return info.Stopping == 1 and info.CurrConns == 0
end

local function own_responds()
	local link = core.tcp()
	local ok = pcall(function()
		prepare_socket(link, nodes[1], PROBE_TIMEOUT, true)
		probe(link, settings)
	end)
	pcall(link.close, link)
	return ok
end

-- The open connection keeps a process that was replaced alive until it has returned its
-- quotas. Otherwise its successor would have to wait until they run out.
local function keep_asking()
	local date = core.now()
	started, young_till = date.sec * 1000 + date.usec // 1000, clock() + RELOAD_MAX
	while true do
		local last = finished()
		local ok, answer = pcall(ask, last)
		local next_node, pause = after_poll(nodes, polling, ok and not last and answer, own_responds)
		if socket and (last or not ok or next_node ~= polling) then
			pcall(socket.close, socket)
			socket, session = nil, nil
		end
		if last then -- only the collector can close the sockets of other threads
			idle_sockets = {}
			collectgarbage()
			return
		end
		report(nodes[polling], ok, answer, core.Warning)
		polling = next_node
		sleep(pause)
	end
end

-- can_wait reports whether a bucket's refill may be left out. Its tickets stay valid meanwhile.
local function can_wait(bucket, now)
	local state = bucket.state
	return bucket.idle and not bucket.next and (now + 2 * TICK < state.till or state.at >= state.till)
end

-- update_active removes the suspended buckets from the active ones, and adds those that were resumed. It
-- resumes all buckets whose quotas the latest renewal does not cover, so that their tickets expire in time.
local function update_active(now, before)
	local latest = renewal
	local expiring = now + 2 * TICK >= latest.till
	local all = #active < #settings.buckets and (expiring or latest.session ~= before.session)
	if not (all or any_suspended or #resumed > 0) then return latest end
	local list = {}
	local function keep(bucket)
		if bucket.suspended and (expiring or bucket.steady_in ~= latest.session) then bucket.suspended = false end
		bucket.listed_active = not bucket.suspended
		list[#list + 1] = bucket.listed_active and bucket or nil
	end
	for _, bucket in ipairs(all and settings.buckets or active) do keep(bucket) end
	while #resumed > 0 do
		local bucket = table.remove(resumed)
		if bucket.requested then bucket.requested, bucket.marked, bucket.used_at = false, false, now end
		bucket.suspended, bucket.idle = false, false
		if not bucket.listed_active then keep(bucket) end
	end
	active, any_suspended = list, false
	return latest
end

local function keep_refilling()
	local problem, turn, applied = nil, 0, renewal
	core.add_acl(TICKETS, "0:" .. WRAP) -- requests that no limit applies to
	for _, bucket in ipairs(settings.buckets) do begin(bucket.state, clock()) end
	while true do
		local now = clock()
		turn, applied = turn + 1, update_active(now, applied)
		local turns = (#active + IDLE_REFILLS - 1) // IDLE_REFILLS
		for i, bucket in ipairs(active) do
			if (i + turn) % turns == 0 or not can_wait(bucket, now) then
				local ok, why = pcall(refill, bucket) -- an error would end the task
				if not ok and why ~= problem then
					problem = why
					core.Alert("subak: " .. tostring(why))
				end
			end
		end
		sleep(TICK)
	end
end

for i, bucket in ipairs(settings.buckets) do
	clear(bucket)
	bucket.id, bucket.state, bucket.ranges, bucket.entries = i * SPACING, {}, {}, {}
	bucket.drawn, bucket.failed, bucket.listed = 0, 0, 0
	bucket.offered, bucket.behind = 0, 0
	bucket.without_ticket, bucket.asked, bucket.refused_in_lua = 0, 0, 0
	bucket.taken, bucket.unexplained = {}, 0
	prepare_questions(bucket)
	bucket.marked, bucket.used_at, by_key[key_of(bucket)] = false, -UNUSED, bucket
end

local function bucket_of(txn) return settings.buckets[txn:get_var "txn.subak" // SPACING] end

local function resume(bucket)
	if bucket.requested then return end
	bucket.requested = true
	table.insert(resumed, bucket)
end

-- take_idle returns the newest socket of a list, unless it may have timed out. It would then still send a
-- question, which the node would charge, but would not receive the decision. The collector closes the
-- sockets that are dropped.
local function take_idle(list, now)
	local entry = table.remove(list)
	while entry and now > entry.since + IDLE_MAX do entry = table.remove(list) end
	return entry and entry.link
end

local keep_from = 0

-- HAProxy collects all garbage after each request that has opened a socket and not closed it. With many
-- requests at once, that would take all of its time, so it keeps only ten new sockets a second.
local function may_keep_new()
	local now = clock()
	if now < keep_from then return false end
	keep_from = now + 0.1
	return true
end

-- with_socket takes an idle socket if there is one. If the node has closed that socket, the
-- call fails immediately and is retried on another. A socket that has failed must be closed at once:
-- HAProxy 2.6 aborts when a timer expires that was restarted after the node had closed the connection.
local function with_socket(node, thread, use)
	local pool = node.name .. " " .. thread
	local list, began = idle_sockets[pool] or {}, clock()
	idle_sockets[pool] = list
	while true do
		local reused = take_idle(list, began)
		local link = reused or core.tcp()
		local ok, result = pcall(function()
			prepare_socket(link, node, ASK_TIMEOUT, not reused)
			return use(link)
		end)
		if ok and (reused or may_keep_new()) then
			table.insert(list, { link = link, since = clock() })
		else
			pcall(link.close, link)
		end
		if ok then return result end
		if not reused or clock() > began + TIMEOUT / 2 then error(result, 0) end
	end
end

local function variable_of(header) return "txn.subak_" .. header:lower():gsub("%-", "_") end

local common = { name = "haproxy", clock = clock, sleep = sleep, log = core.Warning, keys = keys, nodes = nodes, refuses = settings.refuses }
common.__index = common

function common.polled_at() return polled_at end

function common.polling() return polling end

function common.is_shadow(bucket) return bucket.shadow end

local function describe(txn)
	local request = { client = txn.sf:src(), method = txn.sf:method(), target = txn.sf:pathq(), headers = {} }
	for name, values in pairs(txn.http:req_get_headers()) do
		request.headers[name] = table.move(values, 0, #values, 1, {})
	end
	request.host = (request.headers.host or {})[1] or ""
	request.scheme = keys and keys.clearance and txn.sf:ssl_fc() == "1" and "https" or "http"
	return request
end

-- own_of returns the argument `own` for the questions about a request.
local function own_of(txn)
	local own = setmetatable({}, common)
	function own.describe() return describe(txn) end
	function own.with_socket(node, use) return with_socket(node, txn.sf:thread(), use) end
	function own.count_asked(bucket) -- a process that is being replaced cannot use a quota
		if txn.sf:stopping() ~= "1" then bucket.asked = bucket.asked + 1 end
	end
	function own.on_quiet(bucket)
		local left = floor(max(bucket.quiet_till - clock(), 0) * 1000)
		bucket.was_flooded = true
		core.set_map(QUIET, tostring(bucket.id), tostring(txn.f:date(left, "ms")))
	end
	return own
end

-- obey ends a refused request, and exempts an admitted one from the remaining rules of the snippet.
local function obey(txn, decision)
	if decision.status ~= 200 then
		local reply = txn:reply { status = decision.status, body = decision.body }
		for name, value in pairs(decision.headers) do reply:add_header(name, value) end
		return txn:done(reply)
	end
	txn:set_var("txn.subak", 0)
	txn:unset_var "txn.subak_tenant"
	txn:unset_var "txn.subak_lacks"
	if decision.cookie then txn:set_var("txn.subak_cookie", decision.cookie) end
	for name, value in pairs(decision.headers) do
		txn:set_var(variable_of(name), value, true)
	end
end

-- subak_decide runs for a request that has no ticket, or that only the node can decide. The next rule
-- refuses the request unless this action has admitted it, so an error in Lua admits nothing.
core.register_action("subak_decide", { "http-req" }, function(txn)
	local bucket, ask, decision = bucket_of(txn), txn:get_var "txn.subak_ask", PASS
	if ask then
		decision = ask_about_keys(bucket, ask == "strict", txn:get_var "txn.subak" == EXEMPT, own_of(txn))
	elseif bucket then
		bucket.without_ticket = bucket.without_ticket + 1
		resume(bucket)
		decision = ask_for_token(bucket, clock() + TICK, own_of(txn)) -- or the coarse clock would prolong the quiet time
	end
	if not decision then
		bucket.refused_in_lua = bucket.refused_in_lua + 1
	elseif decision ~= PASS or txn:get_var "txn.subak" >= 0 then -- only the node can admit what the rules deny
		return obey(txn, decision)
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

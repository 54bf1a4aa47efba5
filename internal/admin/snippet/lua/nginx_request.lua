-- A request in nginx, as its client sent it. The site may have rewritten it since, or have passed it
-- to a second server behind its cache.

local ffi = require "ffi"
ffi.cdef [[
typedef struct { size_t len; const char *data; } subak_string;
typedef struct { unsigned len:28, valid:1, no_cacheable:1, not_found:1, escape:1; const char *data; } subak_value;
uintptr_t subak_hash_key(const char *data, size_t len) asm("ngx_hash_key");
subak_value *subak_get_variable(void *request, subak_string *name, uintptr_t key) asm("ngx_http_get_variable");
]]

local ngx, var, find, is_internal, C = ngx, ngx.var, ngx.re.find, ngx.req.is_internal, ffi.C
local current_request = require("resty.core.base").get_request

-- uncached returns a function that reads a variable of nginx without fixing its value. nginx keeps the first
-- value that anyone reads for the rest of the request, although real_ip_header in a location changes the
-- client's address later. Lua's ngx.var cannot undo that.
local function uncached(name)
	local text, key = ffi.new("subak_string", #name, name), C.subak_hash_key(name, #name)
	return function()
		local value = C.subak_get_variable(current_request(), text, key)
		if value == nil or value.not_found == 1 then error("subak: nginx has no $" .. name) end
		value.valid = 0
		return ffi.string(value.data, value.len)
	end
end

local remote_addr, binary_remote_addr = uncached "remote_addr", uncached "binary_remote_addr"

local function client_address()
	local bytes = binary_remote_addr()
	return #bytes == 16 and bytes:match "^%z%z%z%z%z%z%z%z%z%z\255\255(....)" or bytes
end

local function unescape(digits) return string.char(tonumber(digits, 16)) end

-- path_of returns what $uri is for a target before any rewrite: decoded, and without empty, . and .. segments.
local function path_of(target)
	local query = target:find("?", 1, true)
	local path = query and target:sub(1, query - 1) or target
	if not (path:find("%", 1, true) or path:find("/.", 1, true) or path:find("//", 1, true)) then return path end
	local segments, is_directory = {}, false
	for segment in path:gsub("%%(%x%x)", unescape):gmatch "/([^/]*)" do
		is_directory = segment == "" or segment == "." or segment == ".."
		if segment == ".." then
			segments[#segments] = nil
		elseif not is_directory then
			segments[#segments + 1] = segment
		end
	end
	if is_directory then segments[#segments + 1] = "" end
	return "/" .. table.concat(segments, "/")
end

-- The server behind a cache has the site's values in variables that begin with subak_.
local function is_behind_cache() return var.subak_scheme ~= nil end

local original = {}

function original.scheme() return var.subak_scheme or var.scheme end

function original.host() return var.subak_host or var.host end

-- A request that nginx could not parse has no target.
function original.request_uri() return var.subak_request_uri or var.request_uri or "" end

function original.raw_path() return original.request_uri():match "^[^?]*" end

function original.uri() return path_of(original.request_uri()) end

function original.args() return original.request_uri():match "%?(.*)" end

function original.http_host()
	local carried = var.subak_http_host
	if carried then return carried ~= "" and carried or nil end
	return var.http_host
end

-- as_sent takes the place of ngx.var in the snippet's rules.
local as_sent = setmetatable({}, {
	__index = function(_, name)
		local read = original[name]
		if read then return read() end
		return var[name]
	end,
})

local header_names -- by variable

-- header returns the value of a header, or a list if there are several. The argument is its variable, such as
-- http_x_team. With underscores_in_headers, that variable also has the values of X_Team, which a client can
-- send beside the X-Team that the site has set.
local function header(variable)
	if variable == "host" then return original.host() end
	if not var[variable] then return nil end
	return rawget(ngx.req.get_headers(0), header_names[variable])
end

-- describe returns the request for a question to the node.
local function describe()
	local headers = {}
	for name, values in pairs(ngx.req.get_headers(0)) do
		headers[name] = type(values) == "table" and values or { values }
	end
	if is_behind_cache() then headers.host, headers["subak-request"] = { original.http_host() }, nil end
	return {
		client = remote_addr(), method = var.request_method or "GET", target = original.request_uri(),
		host = original.host(), scheme = original.scheme(), headers = headers,
	}
end

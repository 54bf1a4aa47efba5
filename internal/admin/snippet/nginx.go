package snippet

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
)

// NginxRules returns the body of the Lua function that classifies a request.
func (p *plan) NginxRules() (lines []string) {
	for _, r := range p.routes {
		line := `return "pass"`
		switch {
		case r.deny:
			line = `return "deny"`
		case r.exempt && p.Asks():
			line = `return "pass", "exempt"`
		case r.bucket == nil:
		case r.tenant == "":
			line = fmt.Sprintf("return %d", r.bucket.Number)
		case r.tenant == byClient:
			line = fmt.Sprintf(`return %d, "client"`, r.bucket.Number)
		default:
			line = fmt.Sprintf("return %d, %q", r.bucket.Number, nginxVariable(r.tenant))
		}
		if condition := luaCondition(r); condition != "" {
			line = "if " + condition + " then " + line + " end"
		}
		lines = append(lines, line)
	}
	return lines
}

func luaCondition(r route) string {
	m := r.match
	var all []string
	if len(m.Method) > 0 {
		all = append(all, luaAny(m.Method, func(method string) string { return fmt.Sprintf("var.request_method == %q", method) }))
		if r.exempt {
			all = append(all, "not "+luaOverridden())
		}
	}
	if m.Path != "" {
		all = append(all, luaPath(r))
	}
	for _, h := range headerPatterns(m) {
		all = append(all, fmt.Sprintf("subak.header_matches(%q, [[%s]])", nginxVariable(h[0]), h[1]))
	}
	if len(m.Network) > 0 {
		all = append(all, luaAny(m.Network, luaNetwork))
	}
	return strings.Join(all, " and ")
}

// luaPath returns the Lua condition for a route's path. For a plain prefix, the usual case, it
// avoids a regular expression.
func luaPath(r route) string {
	matches := "subak.matches(var.uri, [[" + r.pathPattern() + "]])"
	if r.exempt && r.readsPath() {
		return matches + " and not " + luaRespelled
	}
	if prefix, ok := strings.CutSuffix(r.match.Path, "*"); ok && literal(prefix, "/") == prefix && !strings.Contains(prefix, "//") {
		return fmt.Sprintf("var.uri:sub(1, %d):lower() == %q", len(prefix), strings.ToLower(prefix))
	}
	return matches
}

// beforeQuery returns a Lua string literal with a regular expression that searches for pattern only
// in the part of a request target before the query.
func beforeQuery(pattern string) string { return `[[(?i)^[^?]*?(?:` + pattern + `)]]` }

// NginxMalformed returns the pattern of the request targets that nginx rejects with 400.
func (p *plan) NginxMalformed() string { return beforeQuery(malformedPath) }

// NginxValidHost returns the pattern of the hosts that nginx does not reject with 400.
func (*plan) NginxValidHost() string { return "[=[" + validHost + "]=]" }

func luaAny[T any](list []T, condition func(T) string) string {
	if len(list) == 1 {
		return condition(list[0])
	}
	each := make([]string, len(list))
	for i, x := range list {
		each[i] = condition(x)
	}
	return "(" + strings.Join(each, " or ") + ")"
}

func luaNetwork(n netip.Prefix) string {
	var first, last string
	for i, b := range n.Addr().AsSlice() {
		first += fmt.Sprintf(`\%d`, b)
		last += fmt.Sprintf(`\%d`, b|0xff>>min(max(n.Bits()-8*i, 0), 8))
	}
	return `subak.client_between("` + first + `", "` + last + `")`
}

func nginxVariable(header string) string {
	if strings.EqualFold(header, "host") {
		return "host"
	}
	return "http_" + strings.ReplaceAll(strings.ToLower(header), "-", "_")
}

// NginxHeaderNames returns the entries of a Lua table with the name of each header that the rules read,
// by its variable. The variable alone does not tell - from _.
func (p *plan) NginxHeaderNames() (entries []string) {
	for _, r := range p.allRoutes() {
		for _, name := range append(slices.Collect(maps.Keys(r.match.Header)), r.tenant) {
			if name != "" && name != byClient {
				entries = append(entries, fmt.Sprintf("[%q] = %q,", nginxVariable(name), strings.ToLower(name)))
			}
		}
	}
	slices.Sort(entries)
	return slices.Compact(entries)
}

// secondServer is the template data of the server that stands between a site's cache and its origin.
type secondServer struct {
	Name      string
	Clearance bool
	Checks    *checkPlan // nil with quotas
	Zone      string     // begins the names of the zones that count nothing
}

func secondServerFor(data any) secondServer {
	if p, quotas := data.(*plan); quotas {
		return secondServer{Name: p.Name, Clearance: p.Asks() && p.Clearance != nil, Zone: p.Zone()}
	}
	p, _ := data.(*checkPlan)
	return secondServer{Name: p.Name, Clearance: p.Clearance, Checks: p, Zone: p.Zone}
}

// Protocols returns the prefixes of the directives with which that server can pass requests on.
func (secondServer) Protocols() []string { return []string{"proxy", "fastcgi", "uwsgi"} }

func luaString(text string) string {
	return "'" + strings.NewReplacer(`\`, `\\`, `'`, `\'`, "\n", `\n`, "\r", `\r`, "\x00", `\000`).Replace(text) + "'"
}

// NginxModule returns the module's path as a Lua string literal.
func (p *plan) NginxModule() string { return luaString(p.Module) }

// NginxRefusal returns the entries of a Lua table with the headers of a refusal.
func (p *plan) NginxRefusal() []string { return luaHeaders(p.refusalHeaders()) }

func luaHeaders(headers [][2]string) (lines []string) {
	marks := strings.NewReplacer(waitMark, "' .. wait .. '", classMark, "' .. class .. '", originMark, "' .. ngx.var.http_origin .. '")
	for _, h := range headers {
		value := strings.TrimSuffix(strings.TrimPrefix(marks.Replace(luaString(h[1])), "'' .. "), " .. ''")
		lines = append(lines, fmt.Sprintf("[%q] = %s,", h[0], value))
	}
	return lines
}

// BucketMegabytes returns the size of the nginx shared memory zone that the buckets need.
func (p *plan) BucketMegabytes() int {
	const perMegabyte = 400 // a bucket has seven entries, of which only its state may need 512 bytes
	return 1 + len(p.Buckets)/perMegabyte
}

// CountsTenants reports whether any tenants are counted by name.
func (p *plan) CountsTenants() bool {
	return slices.ContainsFunc(p.Buckets, func(b *bucket) bool { return b.usage })
}

// Zone begins the names of the zones that count nothing.
func (*plan) Zone() string { return "subak_none" }

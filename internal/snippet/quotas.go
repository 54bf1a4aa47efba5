package snippet

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/config"
)

// plan is a listener as nginx and HAProxy enforce it.
type plan struct {
	*config.Listener
	Module  string
	Buckets []*bucket
	node    netip.AddrPort
	routes  []route // the first that matches decides; the last matches everything
}

// bucket is the requests of one class that have the same cost. HAProxy counts only by one.
type bucket struct {
	Number        int // from 1
	Cost          int64
	budget, class string
	fallback      string // in Lua
	tenants
}

// tenants is what a proxy does about the tenants of a class. The zero value ignores them.
type tenants struct {
	each  float64 // units per second; 0 for no limit
	burst time.Duration
	keys  int
	usage bool // the node wants their counts by name
}

type route struct {
	match  config.Match
	bucket *bucket // nil: the request passes uncharged, or is denied
	deny   bool
	tenant *config.TenantSource
}

func (b *bucket) name() string { return b.budget + "/" + b.class }

func (w *writer) quotas() (*plan, error) {
	l, at, err := w.listener(func(l *config.Listener) string {
		switch {
		case len(l.Backends) > 0:
			return "quota: {enabled: true} instead of backends"
		case !l.Quota.Enabled:
			return "quota: {enabled: true}"
		}
		return ""
	})
	if err != nil {
		return nil, err
	}
	p := &plan{Listener: l, Module: w.Module, node: at}
	if l.FreePreflights {
		p.routes = append(p.routes, route{match: config.Match{
			Method: []string{"OPTIONS"}, Header: map[string]string{"Origin": "*", "Access-Control-Request-Method": "*"},
		}})
	}
	for _, r := range l.Rules {
		w.addRoute(p, r)
	}
	if l.OnUnknown == config.ToDefault {
		w.addRoute(p, config.ClassRule{Budget: l.Default.Budget, Class: l.Default.Class, Cost: 1})
	} else {
		p.routes = append(p.routes, route{deny: l.OnUnknown == config.Deny})
	}
	if l.RetryJitter > 0 {
		w.ignored("retry_jitter")
	}
	return p, w.setFallbacks(p.Buckets)
}

func (w *writer) ignored(what string) {
	w.warn("%s has no effect where %s decides by itself", what, w.proxy)
}

func (w *writer) addRoute(p *plan, r config.ClassRule) {
	if r.Allow {
		p.routes = append(p.routes, route{match: r.Match})
		return
	}
	at := slices.IndexFunc(p.Buckets, func(b *bucket) bool { return b.budget == r.Budget && b.class == r.Class && b.Cost == r.Cost })
	if at < 0 {
		at = len(p.Buckets)
		p.Buckets = append(p.Buckets, &bucket{Number: at + 1, budget: r.Budget, class: r.Class, Cost: r.Cost})
	}
	to := route{match: r.Match, bucket: p.Buckets[at]}
	budget := slices.IndexFunc(w.cfg.Budgets, func(b config.Budget) bool { return b.Name == r.Budget })
	if t, source := w.tenantsOf(budget, r.Class), cmp.Or(r.Tenant, p.Tenant); t.usage || t.each > 0 && source != nil {
		to.bucket.tenants, to.tenant = t, cmp.Or(source, &config.TenantSource{Client: true})
	}
	if w.proxy == "haproxy" && w.cfg.Budgets[budget].BurstInForce() < 50*time.Millisecond {
		w.warn("budget %s: HAProxy reaches the full rate only with a burst of 50ms or more", r.Budget)
	}
	if cmp.Or(r.Egress, p.Egress) != nil {
		w.ignored("egress")
	}
	if len(r.Charges)+len(p.Charges) > 0 {
		w.ignored("charges")
	}
	p.routes = append(p.routes, to)
}

func (w *writer) tenantsOf(budget int, class string) tenants {
	b := &w.cfg.Budgets[budget]
	k := slices.IndexFunc(b.Classes, func(c config.Class) bool { return c.Name == class })
	given := b.Classes[k].Tenants
	if given == nil {
		return tenants{}
	}
	t := tenants{each: perSecond(given.Each.Amount.Rate), burst: cmp.Or(given.Burst, b.BurstInForce()), keys: given.Keys, usage: given.Fair}
	if given.Fair {
		w.warn("%s/%s: %s counts tenants and applies tenants.each, but no fair sharing, and no weight, limit or allowance of a named tenant", b.Name, class, w.proxy)
	}
	if !given.Each.IsRate && given.Each.Percent > 0 {
		t.each = perSecond(w.base(budget, k)) * float64(given.Each.Percent) / 1e6
		w.warn("%s/%s: a tenant's %v becomes a fixed %s/s in each proxy", b.Name, class, given.Each.Percent, number(t.each))
	}
	return t
}

// base returns the base of a class at this node, or its average if no node is named.
func (w *writer) base(budget, class int) allocator.Rate {
	spec := w.cfg.Specs()[budget]
	if a, err := allocator.New(spec); err == nil {
		for i, n := range w.cfg.Roster() {
			if n.Name == w.cfg.Node.Name && a.Base(class, i) > 0 {
				return a.Base(class, i)
			}
		}
	}
	return spec.Classes[class].Reservation / allocator.Rate(max(1, len(spec.Weights)))
}

// HasTenants reports whether the proxy tells the bucket's tenants apart.
func (b *bucket) HasTenants() bool { return b.each > 0 || b.usage }

// Lua returns the bucket's entry in the settings of a module.
func (b *bucket) Lua() string {
	text := fmt.Sprintf("{ budget = %q, class = %q, cost = %d, fallback = %s", b.budget, b.class, b.Cost, b.fallback)
	if b.each > 0 {
		text += fmt.Sprintf(", each = %s, each_burst = %s", number(b.each), number(b.burst.Seconds()))
	}
	if b.usage {
		text += ", usage = true"
	}
	return text + " }"
}

// Node returns the node's address in the settings of a module.
func (p *plan) Node() string {
	host := p.node.Addr().String()
	if p.node.Addr().Is6() {
		host = "[" + host + "]"
	}
	return fmt.Sprintf("host = %q, port = %d", host, p.node.Port())
}

// Placeholders in the headers of a refusal. No configured value has these bytes.
const (
	waitMark   = "\x01"
	classMark  = "\x02"
	originMark = "\x03"
)

// refusal lists the names and values of a refusal's headers.
func (p *plan) refusal() [][2]string {
	list := [][2]string{{"Retry-After", waitMark}, {"Cache-Control", "no-store"}}
	switch p.Headers {
	case "ietf":
		list = append(list, [2]string{"RateLimit", `"` + classMark + `";r=0;t=` + waitMark})
	case "draft03":
		list = append(list, [2]string{"RateLimit-Remaining", "0"}, [2]string{"RateLimit-Reset", waitMark})
	case "x":
		list = append(list, [2]string{"X-RateLimit-Remaining", "0"}, [2]string{"X-RateLimit-Reset", waitMark})
	}
	for _, name := range slices.Sorted(maps.Keys(p.AddHeaders)) {
		value := p.AddHeaders[name]
		if value == "$http_origin" {
			value = originMark
		}
		list = append(list, [2]string{name, value})
	}
	return list
}

// pcre translates a pattern of a rule; end is what may follow it. The result has no quotes,
// blanks or closing double brackets. Inner parts match at their first occurrence only,
// which keeps a long path from taking polynomial time.
func pcre(flags, pattern, slash, end string) string {
	parts := strings.Split(cmp.Or(pattern, "*"), "*")
	text := "(?" + flags + ")^" + literal(parts[0], slash)
	for i := 1; i < len(parts)-1; i++ {
		text += "(?>.*?" + literal(parts[i], slash) + ")"
	}
	if last := parts[len(parts)-1]; len(parts) > 1 {
		if last == "" {
			return text
		}
		text += ".*" + literal(last, slash)
	}
	return text + end + `\z`
}

func literal(text, slash string) string {
	var out strings.Builder
	for i, c := range []byte(text) {
		switch {
		case c == '/' && slash != "/" && i > 0 && text[i-1] == '/':
		case c == '/':
			out.WriteString(slash)
		case c == '.':
			out.WriteString(`\.`)
		case 'a' <= c|0x20 && c|0x20 <= 'z', '0' <= c && c <= '9', c == '-', c == '_':
			out.WriteByte(c)
		default:
			fmt.Fprintf(&out, `\x%02x`, c)
		}
	}
	return out.String()
}

// pathPattern ignores case, repeated slashes and a trailing one, as many origins do.
func pathPattern(pattern string) string { return pcre("is", pattern, "/++", "/*+") }

func hostPattern(pattern string) string { return pcre("i", pattern, "/", `\.?(:\d*)?`) }

// headerPatterns lists the names and patterns of the headers that a rule matches, Host included.
func headerPatterns(m config.Match) (list [][2]string) {
	if m.Host != "" {
		list = append(list, [2]string{"host", hostPattern(m.Host)})
	}
	for _, name := range slices.Sorted(maps.Keys(m.Header)) {
		pattern := pcre("s", m.Header[name], "/", "")
		if strings.EqualFold(name, "host") {
			pattern = hostPattern(m.Header[name])
		}
		list = append(list, [2]string{strings.ToLower(name), pattern})
	}
	return list
}

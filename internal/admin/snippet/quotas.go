package snippet

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/edge/page"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// plan is the template data with which nginx or HAProxy enforces a listener's rules.
type plan struct {
	*config.Listener
	others
	Module  string
	Buckets []*bucket
	node    netip.AddrPort
	routes  []route // the first matching route applies; the last route matches every request
	refuses bool    // the fallback of a request without a bucket
	// nodeOnly matches at least the requests of the rules that the proxy cannot apply, and those that may get a page or a cookie.
	nodeOnly  []route
	delegated policy.ProxyPlan
	digest    string // digest of delegated

	counters counters // HAProxy's sticky counters
	into     string   // the path of HAProxy's file, if it is known
}

// bucket groups the requests of one class that have the same cost. Each cost needs its own bucket
// because HAProxy can increment a counter only by one.
type bucket struct {
	Number        int // 1-based
	Cost          int64
	budget, class string
	passes        bool // while no node responds
	tenants
}

type route struct {
	match  config.Match
	bucket *bucket // nil: the request passes uncharged, or is denied
	deny   bool
	exempt bool   // matched by an allow rule or by free_preflights
	tenant string // source of the tenant's name: a header name in lower case, byClient, or "" for none
}

const (
	plainLetters = "abcdefghijklmnopqrstuvwxyz0123456789-"
	// byClient takes the place of a header name if tenants are identified by the client's address.
	// It cannot collide with a real header, because it is not a valid header name.
	byClient = "(client)"
	// A tenant name longer than nameMax bytes is truncated to nameKept bytes and suffixed with a
	// hash of the full name. lua/common.lua has the same constants.
	nameMax, nameKept = 128, 64
	// bucketsMax is the number of buckets that a node accepts in one poll.
	bucketsMax = 1 << 14
)

func (b *bucket) name() string { return b.budget + "/" + b.class }

func (w *writer) quotas(l *config.Listener, at netip.AddrPort) (*plan, error) {
	others, err := w.others(l.Name, at.Port())
	if err != nil {
		return nil, err
	}
	p := &plan{
		Listener: l, others: others, Module: w.Module, node: at, refuses: !w.passes[""], nodeOnly: routesWithPages(l),
		counters: counters{tenant: 1, bucket: 2}, into: w.Into.Path,
	}
	p.delegated, p.digest = w.proxyPlan()
	if l.FreePreflights {
		p.routes = append(p.routes, route{exempt: true, match: config.Match{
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
	if len(p.Buckets) > bucketsMax {
		return nil, fmt.Errorf("the rules need %d buckets, one for each class and cost, but a proxy gets quotas for at most %d; use fewer, or use forward-auth", len(p.Buckets), bucketsMax)
	}
	if name := p.droppedHeader(); w.proxy == "nginx" && name != "" {
		return nil, fmt.Errorf("nginx drops the header %s, so its rule would never apply; fix: use a name of letters, digits and dashes", name)
	}
	if p.RetryJitter > 0 {
		w.ignored("retry_jitter")
	}
	if w.proxy == "haproxy" && p.into == "" {
		w.warn("if you copy these rules by hand, HAProxy ignores your own rules with %s; use --into, which chooses free counters", p.trackActions())
	}
	return p, w.setFallbacks(p.Buckets)
}

// routesWithPages matches the requests that may get a cookie or a page, which only the node has.
func routesWithPages(l *config.Listener) []route {
	switch {
	case l.Clearance != nil: // a backend may clear the visitor of any request
		return []route{{}}
	case l.RefusalPage.Requested():
		return []route{
			{match: config.Match{Header: map[string]string{"Sec-Fetch-Mode": "navigate"}}},
			{match: config.Match{Header: map[string]string{"Accept": "text/html*"}}},
		}
	}
	return nil
}

// droppedHeader returns a header that a rule reads and that nginx ignores by default, or "".
func (p *plan) droppedHeader() string {
	for _, r := range p.allRoutes() {
		for _, name := range append(slices.Sorted(maps.Keys(r.match.Header)), r.tenant) {
			if name != byClient && strings.Trim(strings.ToLower(name), plainLetters) != "" {
				return name
			}
		}
	}
	return ""
}

func (p *plan) allRoutes() []route { return slices.Concat(p.routes, p.nodeOnly) }

func (w *writer) ignored(what string) {
	w.warn("%s has no effect where %s decides by itself", what, w.proxy)
}

// needsNode reports whether a match has a condition that only the node can test.
func needsNode(m *config.Match) bool {
	rest := m.Spec()
	// The proxy tests these itself. A model is valid only at a listener with backends.
	rest.Methods, rest.Host, rest.Path, rest.Headers, rest.Networks, rest.Model = nil, "", "", nil, nil, ""
	return !rest.IsEmpty()
}

func (w *writer) addRoute(p *plan, r config.ClassRule) {
	// The proxy leaves out the conditions that it cannot test, and so asks about some more requests. While no
	// node responds, the later rules choose their fallback.
	if needsNode(&r.Match) {
		p.nodeOnly = append(p.nodeOnly, route{match: r.Match})
		return
	}
	if !r.Allow && len(r.Charges)+len(p.Charges) > 0 {
		p.nodeOnly = append(p.nodeOnly, route{match: r.Match})
	}
	if r.Allow || r.Budget == "" {
		p.routes = append(p.routes, route{match: r.Match, exempt: r.Allow})
		return
	}
	at := slices.IndexFunc(p.Buckets, func(b *bucket) bool { return b.budget == r.Budget && b.class == r.Class && b.Cost == r.Cost })
	if at < 0 {
		at = len(p.Buckets)
		p.Buckets = append(p.Buckets, &bucket{Number: at + 1, budget: r.Budget, class: r.Class, Cost: r.Cost})
	}
	to := route{match: r.Match, bucket: p.Buckets[at]}
	budget := slices.IndexFunc(w.cfg.Budgets, func(b config.Budget) bool { return b.Name == r.Budget })
	if t, source := tenantsOf(&w.cfg.Budgets[budget], r.Class), cmp.Or(r.Tenant, p.Tenant); t.usage || t.needsNode && source != nil {
		to.bucket.tenants, to.tenant = t, byClient
		if source != nil && source.Header != "" {
			to.tenant = strings.ToLower(source.Header)
		}
	}
	if w.proxy == "haproxy" && w.cfg.Budgets[budget].BurstInForce() < 50*time.Millisecond {
		w.warn("budget %s: HAProxy reaches the full rate only with a burst of 50ms or more", r.Budget)
	}
	if cmp.Or(r.Egress, p.Egress) != nil {
		w.ignored("egress")
	}
	p.routes = append(p.routes, to)
}

// Lua returns the bucket's fields for the Lua module's settings table.
func (b *bucket) Lua() string {
	fallback := "0"
	if b.passes {
		fallback = `"pass"`
	}
	text := fmt.Sprintf("budget = %q, class = %q, cost = %d, fallback = %s", b.budget, b.class, b.Cost, fallback)
	if b.usage {
		text += ", usage = true"
	}
	if b.needsNode {
		text += ", needs_node = true"
	}
	return text
}

// Node returns the node's address, and the relay's address for each other node, as fields for the Lua module's
// settings table. The field asking declares that the snippet's rules ask the node about a request without a token.
func (p *plan) Node() string {
	host := p.node.Addr().String()
	if p.node.Addr().Is6() {
		host = "[" + host + "]"
	}
	text := fmt.Sprintf("host = %q, port = %d, asking = true, refuses = %t", host, p.node.Port(), p.refuses)
	if len(p.Nodes) == 0 {
		return text
	}
	text += fmt.Sprintf(", key_query = %q, others = { ", p.KeyQuery)
	for _, n := range p.Nodes {
		text += fmt.Sprintf("{ name = %q, host = %q, port = %d }, ", n.Address(), n.Relay.Addr(), n.Relay.Port())
	}
	return text + "}"
}

// Placeholders for the retry delay, the class name and the request's Origin in the response headers
// of a refusal. No configured header value can contain these bytes.
const (
	waitMark   = "\x01"
	classMark  = "\x02"
	originMark = "\x03"

	rateLimitMark = `"` + classMark + `";r=0;t=` + waitMark
)

// Page returns the page for the proxy's own refusal of a browser, or "". A page that the file names comes from the node.
func (p *plan) Page(wait string) string {
	if p.RefusalPage != "" {
		return ""
	}
	return page.Plain(wait)
}

// refusalHeaders lists the names and values of a refusal's headers.
func (p *plan) refusalHeaders() [][2]string {
	list := [][2]string{{"Retry-After", waitMark}, {"Cache-Control", "no-store"}}
	switch p.Headers {
	case "ietf":
		list = append(list, [2]string{"RateLimit", rateLimitMark})
	case "draft03":
		list = append(list, [2]string{"RateLimit-Remaining", "0"}, [2]string{"RateLimit-Reset", waitMark})
	case "x":
		list = append(list, [2]string{"X-RateLimit-Remaining", "0"}, [2]string{"X-RateLimit-Reset", waitMark})
	}
	return p.withAdded(list)
}

func (p *plan) withAdded(list [][2]string) [][2]string {
	for _, name := range slices.Sorted(maps.Keys(p.AddHeaders)) {
		value := p.AddHeaders[name]
		if value == "$http_origin" {
			value = originMark
		}
		list = append(list, [2]string{name, value})
	}
	return list
}

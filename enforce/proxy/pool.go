package proxy

import (
	"log/slog"
	"math"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/route"
)

const (
	// WeightMax is the largest weight of a backend.
	WeightMax = 1_000_000
	slotsMax  = 4096 // the maximum size of the round-robin table

	never time.Duration = math.MaxInt64
)

// Backend is one upstream. Weight 0 means 1.
type Backend struct {
	URL        *url.URL // scheme http, https or h2c
	Weight     int
	SetHeaders *http.Header // see secrets.go
	Name       string       // see BackendID
}

// Address returns the backend's host and port, with the scheme's port as the default.
func (b Backend) Address() string {
	switch {
	case b.URL.Port() != "":
		return b.URL.Host
	case b.URL.Scheme == "https":
		return net.JoinHostPort(b.URL.Hostname(), "443")
	}
	return net.JoinHostPort(b.URL.Hostname(), "80")
}

// pool spreads requests over the backends of one configuration, and tracks their health.
type pool struct {
	Deps
	log               *slog.Logger
	backends          []*backend
	table             []uint16     // smooth weighted round robin, one period
	routes            *route.Table // nil without steering
	closing           sync.Once
	hasBackendHeaders bool // some backend has headers of its own

	// The following fields are shared across Renew with earlier and later pools.
	turn   *atomic.Uint64
	groups *slotGroups
	hosts  map[string]*host // only renew uses the map
}

// backend is an upstream server in one pool. Its addresses, counters and connections are shared
// with the pools of later configurations.
type backend struct {
	id       BackendID
	account  string // Backend.Name
	weight   int
	index    int    // in the pool
	url      string // as configured
	name     string // its host and port
	hostPort string // like name, but with the scheme's default port filled in
	scheme   string
	base     string          // path prefix, escaped, without a slash at its end
	query    string          // the configured URL's query, which is sent before the client's query
	headers  *backendHeaders // nil unless the backend has SetHeaders

	addresses *addressSet
	host      *host
	link      *link
}

// host holds the counters shared by all backends with the same host and port.
type host struct {
	failures atomic.Int64
	seated   int // requests in flight; guarded by concurrency.mu
}

// renew returns the pool of another configuration.
func (p *pool) renew(cfg *Config, log *slog.Logger) *pool {
	next := &pool{Deps: p.Deps, log: log, turn: p.turn, groups: p.groups, hosts: p.hosts}
	if cfg.Steering != nil {
		next.routes = cfg.Steering.Table
	}
	weights := make([]int, len(cfg.Backends))
	for i, c := range cfg.Backends {
		b := p.inherit(c.URL, newBackendHeaders(c.SetHeaders), cfg.ResponseTimeout)
		next.hasBackendHeaders = next.hasBackendHeaders || b.headers != nil
		b.index = i
		weights[i] = max(c.Weight, 1)
		b.account, b.weight = c.Name, weights[i]
		b.id = next.identify(b)
		b.link.users.Add(1)
		next.backends = append(next.backends, b)
	}
	if len(weights) > 0 {
		next.table = roundRobin(weights)
	}
	return next
}

// inherit returns a backend for the next pool, reusing the addresses, health and connections that p
// has for it.
func (p *pool) inherit(u *url.URL, own *backendHeaders, timeout time.Duration) *backend {
	if p.hosts[u.Host] == nil {
		p.hosts[u.Host] = &host{}
	}
	b := &backend{
		url: u.String(), name: u.Host, scheme: wireScheme(u), base: strings.TrimSuffix(u.EscapedPath(), "/"), query: u.RawQuery,
		hostPort: Backend{URL: u}.Address(), addresses: newAddressSet(u, p.Deps), host: p.hosts[u.Host], headers: own,
	}
	key := linkKey{u.Scheme, u.Host, timeout}
	for _, old := range p.backends {
		if old.url == b.url && old.headers.equal(own) { // two API keys at one provider have separate health
			b.addresses = old.addresses
		}
		if old.link.linkKey == key && old.link.open.Err() == nil {
			b.link = old.link
		}
	}
	if b.link == nil {
		b.link = newLink(key, p.Deps)
	}
	return b
}

func wireScheme(u *url.URL) string {
	if u.Scheme == "h2c" {
		return "http"
	}
	return u.Scheme
}

// close releases the pool's connections. A second call closes the connections that have become idle
// since the first.
func (p *pool) close() {
	p.closing.Do(func() {
		for _, b := range p.backends {
			b.link.users.Add(-1)
		}
	})
	for _, b := range p.backends {
		if b.link.users.Load() == 0 {
			b.link.close()
		}
	}
}

// roundRobin returns one period of a smooth weighted round robin, as backend indices. In each step,
// every backend's counter grows by its weight. The backend with the highest counter is chosen, and
// the sum of all weights is subtracted from its counter.
func roundRobin(weights []int) []uint16 {
	g, total := 0, 0
	for _, w := range weights {
		for a := w; a != 0; {
			g, a = a, g%a
		}
		total += w
	}
	scaled := make([]int, len(weights))
	n := 0
	for i, w := range weights {
		scaled[i] = w / g
		if total/g > slotsMax {
			scaled[i] = max(1, int(int64(w)*slotsMax/int64(total)))
		}
		n += scaled[i]
	}
	table := make([]uint16, n)
	have := make([]int, len(weights))
	for s := range table {
		best := 0
		for i := range have {
			have[i] += scaled[i]
			if have[i] > have[best] {
				best = i
			}
		}
		have[best] -= n
		table[s] = uint16(best)
	}
	return table
}

// Group is the backends of one rule. Their health is tracked separately from that of the same URL
// in another group, because a provider may refuse one model and serve another.
type Group struct {
	Name     string // identifies the group across reloads
	Backends []Backend
}

// renewGroups gives next a proxy for each of its groups.
func (p *Proxy) renewGroups(next *Proxy, log *slog.Logger) {
	named := make(map[string]*pool, len(p.groups))
	for i, old := range slices.Backward(p.cfg.Groups) { // the first of equal names wins
		named[old.Name] = p.groups[i].pool
	}
	for _, group := range next.cfg.Groups {
		cfg := next.cfg
		cfg.Backends = group.Backends
		cfg.Groups = nil
		cfg.Steering = nil
		before := named[group.Name]
		if before == nil {
			before = &pool{Deps: p.pool.Deps, turn: new(atomic.Uint64), groups: new(slotGroups), hosts: p.pool.hosts}
		}
		next.groups = append(next.groups, &Proxy{cfg: cfg, pool: before.renew(&cfg, log), sharedState: p.sharedState})
	}
}

// Group returns the proxy for one of Config.Groups. Use it for Order, slots and Prepare only.
func (p *Proxy) Group(i int) *Proxy { return p.groups[i] }

// pools yields the pool of the listener, and those of its groups.
func (p *Proxy) pools(yield func(*pool) bool) {
	for i, more := 0, yield(p.pool); more && i < len(p.groups); i++ {
		more = yield(p.groups[i].pool)
	}
}

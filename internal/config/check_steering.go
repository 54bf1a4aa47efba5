package config

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"

	"github.com/subak-io/subak/allocator/steer"
	"github.com/subak-io/subak/enforce/route"
	"github.com/subak-io/subak/internal/base/yamlfile"
)

const (
	// maxSteered limits the total number of steered backends, because each one enlarges every
	// gossip message.
	maxSteered  = 64
	maxPenalty  = 10 * time.Second
	minInterval = 100 * time.Millisecond
)

// steering validates the steering and probe settings of all listeners, after their budgets have
// been filled in.
func (k frontendChecker) steering() {
	total := 0
	for i := range k.c.Listeners {
		path, l := fmt.Sprintf("listeners[%d]", i), &k.c.Listeners[i]
		k.probe(path+".probe", l)
		if !l.Steering.On() {
			k.unsteered(path, l)
			continue
		}
		switch total += len(l.Backends); {
		case len(l.Backends) == 0 && !k.Bad(path+".backends"):
			k.Fault(path+".steering", "has no backends to choose from", "list backends, each with url and capacity")
		case len(l.Backends) > route.MaxBackends || total > maxSteered:
			k.Fault(path+".backends", fmt.Sprintf("steering takes at most %d backends for a listener and %d for all", route.MaxBackends, maxSteered),
				"list each site's load balancer instead of its servers")
			continue
		}
		for j := range l.Backends {
			k.steeredBackend(fmt.Sprintf("%s.backends[%d]", path, j), l, j)
		}
		if on, ok := yamlfile.ParseBool(l.LoadMetric); ok && !on {
			l.LoadMetric = "off"
		} else if !strings.Contains(l.LoadMetric, ".") { // the backend defines the name after a dot, so its case matters
			l.LoadMetric = strings.ToLower(l.LoadMetric)
		}
		if !l.Metric().Valid() {
			k.Fault(path+".load_metric", fmt.Sprintf("%q is not a utilization in a load report", l.LoadMetric),
				"write auto, off, application_utilization, cpu_utilization, mem_utilization, utilization.NAME or named_metrics.NAME")
		}
		k.sticky(path+".sticky", l.Sticky)
		k.exportWeights(path, l)
	}
}

// unsteered rejects steering fields on a listener without steering. An explicit "steering: off"
// allows them, so that one line can disable steering.
func (k frontendChecker) unsteered(path string, l *Listener) {
	if l.Steering != "" || k.Bad(path+".steering") {
		return
	}
	fields := []string{"sticky", "load_metric", "export_weights"}
	for j := range l.Backends {
		fields = append(fields, fmt.Sprintf("backends[%d].capacity", j), fmt.Sprintf("backends[%d].penalty", j))
	}
	if at := slices.IndexFunc(fields, func(field string) bool { return k.Given(path + "." + field) }); at >= 0 {
		k.Fault(path+"."+fields[at], "has no effect without steering", "add steering: price to the listener, or steering: off to keep it unused")
	}
}

func (k frontendChecker) steeredBackend(path string, l *Listener, j int) {
	const fix = "write the rate at which this backend saturates, such as 800/s"
	b := l.Backends[j]
	switch {
	case k.Bad(path + ".capacity"):
	case b.Capacity == nil && l.ExportWeights != nil:
		k.Fault(path+".capacity", "is missing, and with export_weights the node sees no answers to find it from", fix)
	case b.Capacity == nil:
	case b.Capacity.Unit != Requests || b.Capacity.Rate == 0:
		k.Fault(path+".capacity", fmt.Sprintf("%v is not a rate of requests above 0", b.Capacity), fix)
	}
	between(k.Report, path+".penalty", b.Penalty, 0, maxPenalty, "write a time such as 20ms")
	if b.Name != "" {
		k.name(path+".name", b.Name)
	}
	if k.Bad(path + ".url") {
		return
	}
	if first := slices.IndexFunc(l.Backends, func(o Backend) bool { return o.Address() == b.Address() }); first < j {
		k.Fault(path+".url", fmt.Sprintf("is the address of backends[%d] too, so its capacity would count twice", first), "remove one of the two")
	} else if first := slices.IndexFunc(l.Backends, func(o Backend) bool { return o.Label() == b.Label() }); first < j {
		k.Fault(path+".name", fmt.Sprintf("%q is the name of backends[%d] too", b.Name, first), "give each its own name")
	}
	if way := k.c.findLoop(b, l, map[*Listener]bool{}); way != "" {
		k.Fault(path+".url", "makes a loop of listeners: "+l.Name+way, "write the address of a server that answers the requests")
	}
}

// findLoop returns the chain of listeners through which a backend leads back to start, or "". Loops
// through DNS names or other machines are detected only at run time.
func (c *Config) findLoop(b Backend, start *Listener, seen map[*Listener]bool) string {
	to, err := netip.ParseAddrPort(strings.Replace(b.Address(), "localhost:", "127.0.0.1:", 1))
	if err != nil {
		return ""
	}
	for i := range c.Listeners {
		l := &c.Listeners[i]
		// A listener on all addresses also accepts connections to the loopback address.
		viaLoopback := to.Port() == l.Listen.Port() && to.Addr().IsLoopback() && l.Listen.Addr().IsUnspecified()
		reached := to == l.Listen || viaLoopback
		if !reached || seen[l] {
			continue
		}
		seen[l] = true
		if l == start {
			return " -> " + l.Name
		}
		for _, next := range l.Backends {
			if way := c.findLoop(next, start, seen); way != "" {
				return " -> " + l.Name + way
			}
		}
	}
	return ""
}

func (k frontendChecker) sticky(path string, s *Sticky) {
	if s == nil || *s == (Sticky{Client: true}) {
		return
	}
	// Client alone was accepted above, so here it comes with a header or a cookie.
	namesSeveral := s.Client || s.Header != "" && s.Cookie != ""
	if namesSeveral || !httpguts.ValidHeaderFieldName(s.Header+s.Cookie) {
		k.Fault(path, "does not name exactly one key", "write {header: X-Session-Id}, {cookie: session} or {client: true}")
	}
}

func (k frontendChecker) interval(path string, d, most time.Duration) {
	between(k.Report, path, d, minInterval, most, "remove it to get the default")
}

func (k frontendChecker) exportWeights(listener string, l *Listener) {
	path, e := listener+".export_weights", l.ExportWeights
	if e == nil {
		return
	}
	if *e == (ExportWeights{}) {
		k.Fault(path, "names no proxy", "add envoy, nginx or haproxy")
	}
	if _, exact := k.c.SteeredBudget(l); !exact && k.OK() {
		k.Fault(path, "cannot tell how many requests the proxy sends", "charge this listener to one budget in requests, at cost 1, that no other listener with backends uses")
	}
	if e.Envoy != nil {
		if ext := filepath.Ext(e.Envoy.File); ext != ".json" && ext != ".yaml" {
			k.Fault(path+".envoy.file", "is not the path of a .json or .yaml file", "write the path in the cluster's eds_config")
		}
		if e.Envoy.Cluster == "" {
			k.Fault(path+".envoy.cluster", "is missing", "write the name of Envoy's cluster")
		}
	}
	if e.Nginx != nil {
		if e.Nginx.File == "" {
			k.Fault(path+".nginx.file", "is missing", "write the path that the upstream block includes")
		}
		if r := e.Nginx.Reload; len(r) == 1 && strings.Contains(r[0], " ") {
			k.Fault(path+".nginx.reload", "is not run by a shell", "write a list, such as [nginx, -s, reload]")
		}
		k.interval(path+".nginx.interval", e.Nginx.Interval, time.Hour)
	}
	if e.HAProxy != nil {
		if _, err := netip.ParseAddrPort(e.HAProxy.Socket); err != nil && !filepath.IsAbs(e.HAProxy.Socket) {
			k.Fault(path+".haproxy.socket", "is neither an absolute path nor IP:PORT", "write the address in HAProxy's stats socket line")
		}
		k.name(path+".haproxy.backend", e.HAProxy.Backend)
	}
	for j, b := range l.Backends {
		at := fmt.Sprintf("%s.backends[%d]", listener, j)
		if _, err := netip.ParseAddrPort(b.Address()); err != nil && e.Envoy != nil && !k.Bad(at+".url") {
			k.Fault(at+".url", "has a host name, which Envoy's endpoint discovery does not resolve", "write the IP address")
		}
		if e.Nginx != nil && !k.Bad(at+".url") && strings.Trim(b.Address(), nameLetters+":[]") != "" {
			k.Fault(at+".url", "has characters that would change the meaning of nginx's file", "write an IP address, or a host name of letters, digits, dots and dashes")
		}
		if b.Name == "" && e.HAProxy != nil {
			k.Fault(at+".name", "is missing", "write the name of this server in HAProxy's backend")
		}
	}
}

func (c *Config) warnSteering(l *Listener, warnf func(string, ...any)) {
	if !l.Steering.On() {
		return
	}
	var capacity, limit float64
	for _, b := range l.Backends {
		capacity += cmp.Or(b.PerSecond(), math.Inf(1))
		for i := range c.Listeners {
			if o := &c.Listeners[i]; o != l && b.Capacity != nil && slices.ContainsFunc(o.Backends, func(x Backend) bool { return x.Address() == b.Address() }) {
				warnf("listener %s does not count the requests that listener %s sends to backend %s: send both kinds of requests through one listener, and let its rules choose their budgets", l.Name, o.Name, b.Label())
			}
		}
	}
	for _, name := range l.charged() {
		if b := c.budget(name); b != nil && b.Limit.Unit == Requests {
			limit += units(b.Limit.Rate)
		}
	}
	const rounding = 1 + 1e-6 // a limit that equals the printed rate is low enough
	if most := steer.MaxUtilization * capacity; most*rounding < limit {
		warnf("listener %s: its backends can take %.7g/s (%g%% of their capacity), less than the limit of %.7g/s, and the rest is refused: add capacity or lower the limit",
			l.Name, most, 100*steer.MaxUtilization, limit)
	}
	if slices.ContainsFunc(l.Backends, func(b Backend) bool { return b.Weight != 1 }) {
		warnf("listener %s ignores the weights of its backends while it steers", l.Name)
	}
}

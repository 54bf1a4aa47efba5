package gate

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/charging"
	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/enforce/httpserver"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/internal/base/promseries"
)

// collector collects metric families from the current set of objects of type T, such as gates. The
// first label of each series names the object.
type collector[T any] struct {
	label    string
	things   func() []T
	name     func(T) string
	families []family[T]
}

type family[T any] struct {
	about *promseries.Family
	read  func(T, put)
}

// put emits one series, given its value and the values of all labels after the first.
type put func(value int64, labels ...string)

// add adds a family. It is a counter if its name ends in _total, and else a gauge.
func (c *collector[T]) add(name, help string, read func(T, put), labels ...string) {
	c.families = append(c.families, family[T]{promseries.NewFamily(name, help, append([]string{c.label}, labels...)...), read})
}

// one adds a metric family with a single series per object.
func (c *collector[T]) one(name, help string, read func(T) int64) {
	c.add(name, help, func(thing T, put put) { put(read(thing)) })
}

func (c *collector[T]) Describe(ch chan<- *prometheus.Desc) {
	for _, f := range c.families {
		ch <- f.about.Desc
	}
}

func (c *collector[T]) Collect(ch chan<- prometheus.Metric) {
	scrape := promseries.To(ch)
	for _, thing := range c.things() {
		for _, f := range c.families {
			f.read(thing, func(value int64, labels ...string) {
				scrape.Add(f.about, float64(value), append([]string{c.name(thing)}, labels...)...)
			})
		}
	}
}

// NewCollector returns a collector for the metrics of a process's current gates. The number of
// series is bounded by the configuration: listeners, classes, backends and reasons.
func NewCollector(gates func() []*Gate) prometheus.Collector {
	c := &collector[*Gate]{label: "listener", things: gates, name: func(g *Gate) string { return g.cfg.Name }}
	collectDecisions(c)
	collectProxy(c)
	collectWaits(c)
	collectClearances(c)
	return c
}

func collectDecisions(c *collector[*Gate]) {
	c.add("gate_decisions_total", "Requests decided, by reason; in shadow mode refusals pass.", func(g *Gate, put put) {
		for _, class := range g.biller.Classes() {
			for r := range enforce.Reason(enforce.Reasons) {
				put(class.Decisions.OfReason(uint8(r)), class.Budget, class.Name, r.String())
			}
		}
	}, "budget", "class", "reason")
	c.add("gate_refusals_total", "Requests refused, by the limit that refused them; in shadow mode they pass. A cause appears with its first refusal.", func(g *Gate, put put) {
		for _, class := range g.biller.Classes() {
			class.Decisions.Refusals(func(cause string, n int64) { put(n, class.Budget, class.Name, cause) })
		}
	}, "budget", "class", "cause")
	c.one("gate_unknown_total", "Requests that no rule matched.", func(g *Gate) int64 { return g.counters.unknown.Load() })
	c.one("gate_check_forged_total", "Check requests refused because they describe the request twice.", func(g *Gate) int64 { return g.counters.forged.Load() })
	c.one("gate_malformed_total", "Requests refused because their target or host is malformed.", func(g *Gate) int64 { return g.counters.malformed.Load() })
	c.add("gate_unauthorized_total", "Requests refused with 401 because they had no valid team key.", func(g *Gate, put put) {
		if g.cfg.Teams != nil {
			put(g.counters.unauthorized.Load())
		}
	})
	c.one("gate_preflights_total", "CORS preflights that passed uncharged.", func(g *Gate) int64 { return g.counters.preflights.Load() })
	c.one("gate_egress_waits_total", "Pieces of responses that had to wait for egress.", func(g *Gate) int64 { return g.biller.Waits() })

	measured := func(name, help string, read func(*charging.Outcomes, cost.Outcome) int64) {
		c.add(name, help, func(g *Gate, put put) {
			for budget, outcomes := range g.measured() {
				for o := range cost.Outcome(cost.Outcomes) {
					put(read(outcomes, o), budget, o.String())
				}
			}
		}, "budget", "outcome")
	}
	measured("gate_measured_requests_total", "Completed requests with a measured cost, by how the final cost was determined.", func(all *charging.Outcomes, o cost.Outcome) int64 { return all[o].Requests.Load() })
	measured("gate_measured_units_total", "Final cost of the completed requests with a measured cost, in units of the budget.", func(all *charging.Outcomes, o cost.Outcome) int64 { return all[o].Units.Load() })
}

// measured returns the outcomes of requests with a measured cost, by budget. It returns nil for a
// listener without backends, because forward-auth checks measure nothing.
func (g *Gate) measured() map[string]*charging.Outcomes {
	if len(g.cfg.Backends) == 0 {
		return nil
	}
	return g.biller.Measured()
}

func collectProxy(c *collector[*Gate]) {
	event := func(name, help string, e proxy.Event) {
		c.one(name, help, func(g *Gate) int64 { return g.proxy.Count(e) })
	}
	event("gate_client_gone_total", "Clients that disconnected before the backend responded.", proxy.Gone)
	event("gate_shed_total", "Requests refused with 503 because too many were in flight.", proxy.OverInFlight)
	event("gate_retries_total", "Requests retried at another backend, after a failure to connect or a failed call that allows failover.", proxy.Retried)
	event("gate_resends_total", "Requests sent again because an HTTP/2 backend declared them unprocessed.", proxy.Resent)
	c.one("gate_kept_body_bytes", "Memory of request bodies that are buffered for parsing, waiting or resending; at most 96 MiB.", func(g *Gate) int64 { return g.proxy.KeptBytes() })
	event("gate_bad_bodies_total", "Request bodies that were too large, too slow or malformed.", proxy.BadBody)
	event("gate_loops_total", "Requests refused with 508 because they had passed this listener before.", proxy.Looped)
	event("gate_upgrades_declined_total", "Offers to upgrade, such as to h2c, that were not forwarded: the tunnel would carry uncharged requests.", proxy.Declined)
	c.one("gate_requests_in_flight", "Requests being served, WebSockets included.", func(g *Gate) int64 { return g.proxy.InFlight() })
	c.add("gate_backend_failures_total", "Attempts that got no response from a backend. The request then got a 502 or 504 from this node, or was retried at another backend.", func(g *Gate, put put) {
		for host, n := range g.proxy.Failures() {
			put(n, host)
		}
	}, "backend")
	c.add("gate_responses_cut_total", "Responses that were cut short, by cause.", func(g *Gate, put put) {
		put(g.proxy.Count(proxy.CutByClient), "client")
		put(g.proxy.Count(proxy.CutByBackend), "backend")
		put(g.proxy.Count(proxy.CutByEgress), "egress")
		put(g.proxy.Count(proxy.CutByIdle), "stream_idle")
		if len(g.measured()) > 0 {
			put(g.proxy.Count(proxy.CutByCharge), "charge")
		}
	}, "by")
	c.add("gate_turned_away_total", "Requests refused by concurrency or shed, before any charge.", func(g *Gate, put put) {
		if g.proxy.HasSeats() {
			put(g.proxy.Count(proxy.TenantFull), "per_tenant")
			put(g.proxy.Count(proxy.BackendsFull), "per_backend")
			put(g.proxy.Count(proxy.Overloaded), "shed")
		}
	}, "by")
	c.add("gate_requests_queued", "Requests that wait because of concurrency.", func(g *Gate, put put) {
		if g.proxy.HasSeats() {
			put(g.proxy.Queued())
		}
	})
}

// NewServerCollector returns a collector for the metrics of a process's current servers, of which
// there must be one per listener name.
func NewServerCollector(servers func() []*httpserver.Server) prometheus.Collector {
	c := &collector[*httpserver.Server]{label: "listener", things: servers, name: (*httpserver.Server).Name}
	c.one("gate_connections", "Open client connections.", func(s *httpserver.Server) int64 { return s.Counts().Open })
	c.one("gate_connections_refused_total", "Connections closed at once because there were too many.", func(s *httpserver.Server) int64 { return s.Counts().Refused })
	c.one("gate_client_connections_refused_total", "Connections closed at once because their client had reached limits.connections_per_client.", func(s *httpserver.Server) int64 { return s.Counts().RefusedPerClient })
	c.one("gate_connections_paused", "Connections that are not being read because they exceed limits.refusals. The requests that they hold back are in no counter.", func(s *httpserver.Server) int64 { return s.Counts().Paused })
	c.one("gate_misframed_total", "HTTP/1 connections refused because requests on them could be framed in two ways.", func(s *httpserver.Server) int64 { return s.Counts().Misframed })
	c.one("gate_unfinished_heads_closed_total", "Connections closed because unfinished request heads took too much memory; the oldest goes first.", func(s *httpserver.Server) int64 { return s.Counts().Evicted })
	c.one("gate_proxy_protocol_failures_total", "Connections from proxy_protocol_from that did not begin with a valid header.", func(s *httpserver.Server) int64 { return s.Counts().BadProxyHeaders })
	c.add("gate_tls_handshake_failures_total", "TLS handshakes that failed.", func(s *httpserver.Server, put put) {
		if s.Files() != nil {
			put(s.Counts().FailedHandshakes)
		}
	})
	c.add("gate_tls_reloads_total", "Reloads of changed TLS files, by result. After a refusal the previous files stay in use.", func(s *httpserver.Server, put put) {
		if files := s.Files(); files != nil {
			loaded, refused := files.Counts()
			put(loaded, "loaded")
			put(refused, "refused")
		}
	}, "result")
	c.add("gate_tls_expires_timestamp_seconds", "When the current certificate expires. With tls.dir, when the first name has no valid certificate left.", func(s *httpserver.Server, put put) {
		if files := s.Files(); files != nil {
			put(files.Expires().Unix())
		}
	})
	return c
}

// NewLimitCollector returns a collector for the cumulative counts of the current limiters, in units
// of cost.
func NewLimitCollector(budgets func() Budgets) prometheus.Collector {
	type reading struct { // one snapshot per scrape, so that the counts of a class are consistent
		Budget
		counts []enforce.Counts
	}
	c := &collector[reading]{label: "budget", name: func(r reading) string { return r.Name }}
	c.things = func() (all []reading) {
		for _, b := range budgets() {
			counts := make([]enforce.Counts, len(b.Classes))
			b.Limiter.Counts(counts)
			all = append(all, reading{b, counts})
		}
		return all
	}
	units := func(name, help string, read func(enforce.Counts) int64) {
		c.add(name, help, func(r reading, put put) {
			for k, class := range r.Classes {
				put(read(r.counts[k]), class)
			}
		}, "class")
	}
	units("class_offered_units_total", "Demand: cost admitted and refused, excluding repeats and requests over a tenant's limit.", func(n enforce.Counts) int64 { return n.Offered })
	units("class_admitted_units_total", "Cost admitted.", func(n enforce.Counts) int64 { return n.Admitted })
	units("class_refused_units_total", "Cost refused, or that would have been in shadow mode.", func(n enforce.Counts) int64 { return n.Refused })
	units("class_borrowed_units_total", "Cost admitted on another class's unused tokens.", func(n enforce.Counts) int64 { return n.Borrowed })
	units("class_retried_units_total", "Cost of repeats, and of work that was admitted after waiting.", func(n enforce.Counts) int64 { return n.Retries })
	return c
}

package frontend

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"sync/atomic"

	"github.com/subak-io/subak/enforce/envoy"
	"github.com/subak-io/subak/enforce/envoy/quota"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/base/samesite"
	"github.com/subak-io/subak/internal/config"
)

// planner is a quota service that can be stopped. It outlives servers, because Envoys use
// their quotas even after their connections close.
type planner struct {
	*quota.Service
	lifetime context.Context
	end      context.CancelFunc
	started  bool
}

// run assigns until the node or the service ends.
func (p *planner) run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(p.lifetime, cancel)()
	return p.Run(ctx)
}

// drain stops assigning, and ends the service when all quotas have expired or ctx ends.
func (p *planner) drain(ctx context.Context) (cut bool) {
	defer p.end()
	return p.Drain(ctx) != nil
}

// drainBefore returns a drain that lets the quotas run out first, while the Envoys are still
// connected. p may be nil.
func (p *planner) drainBefore(drain func(context.Context) bool) func(context.Context) bool {
	if p == nil {
		return drain
	}
	return func(ctx context.Context) bool {
		cut := p.drain(ctx)
		return drain(ctx) || cut
	}
}

// planners makes the quota services of a node. Doors.mu guards it, but for notes and fed.
type planners struct {
	deps        Deps
	startConfig *config.Config
	recorder    *quotaRecorder
	// countByName counts the services by the name of their door; bounded by the names that the
	// configuration ever had.
	countByName     map[string]int
	proxies         *planner                      // plans for listeners where no door for Envoys does; or nil
	listenerService atomic.Pointer[quota.Service] // the planner of the listeners
}

func newPlanners(cfg *config.Config, deps Deps) *planners {
	return &planners{deps: deps, startConfig: cfg, recorder: newQuotaRecorder(cfg, deps), countByName: map[string]int{}}
}

// next checks a configuration, and returns the present planner, or a new one if that is nil.
func (ps *planners) next(present *planner, qc quota.Config) (*planner, error) {
	if err := qc.Validate(); err != nil {
		return nil, err
	}
	if spendable, term := qc.Hold(), ps.startConfig.Gossip.Term; spendable > term {
		return nil, fmt.Errorf("quota.ttl: an assignment may be spent for %v, longer than gossip.term, %v; fix: set a shorter ttl or a longer term", spendable, term)
	}
	if present != nil {
		return present, nil
	}
	// Quotas under an earlier name may not have expired, so names go NAME, NAME~2, ...
	if ps.countByName[qc.Name]++; ps.countByName[qc.Name] > 1 {
		qc.Name = fmt.Sprintf("%s~%d", qc.Name, ps.countByName[qc.Name])
	}
	deps := quota.Deps{Limits: ps.deps.Budgets(), Now: ps.deps.Now, Hash: ps.deps.Tenant, Log: ps.deps.Log, Limit: ps.deps.Limit, OnCut: ps.deps.OnCut}
	ps.recorder.connect(qc.Name, &deps)
	s, err := quota.New(qc, deps)
	if err != nil {
		return nil, err
	}
	lifetime, end := context.WithCancel(context.Background())
	return &planner{Service: s, lifetime: lifetime, end: end}, nil
}

// startPlanners runs those that do not run yet.
func startPlanners(start starter, all []*planner) {
	for _, p := range all {
		if !p.started {
			p.started = true
			start(p.run)
		}
	}
}

// forProxies returns the planner of the listeners. nginx and HAProxy get their quotas at a
// listener. All listeners share one planner: that of the node's Envoys if there is one, since
// two planners would each leave room for the other's demand.
func (ps *planners) forProxies(envoys []*frontend[*envoyFrontend]) (*planner, error) {
	for _, d := range envoys {
		if d.kind.quota != nil && !d.kind.cfg.Shadow {
			return d.kind.quota, nil
		}
	}
	if ps.proxies != nil {
		return ps.proxies, nil
	}
	qc, err := ps.proxiesConfig()
	if err == nil {
		ps.proxies, err = ps.next(nil, qc)
	}
	return ps.proxies, err
}

func (ps *planners) proxiesConfig() (quota.Config, error) {
	ttl, errTTL := ps.startConfig.ProxyTTL()
	none, err := envoy.NewMatcher(envoy.Config{OnUnknown: gate.UnknownDeny}) // proxies name their classes
	return quota.Config{Name: "listeners", TTL: ttl, Matcher: none}, errors.Join(errTTL, err)
}

// quotaHandler answers quota.Path at one listener.
type quotaHandler struct {
	service *quota.Service
	peers   []netip.Prefix // empty only on a loopback address
	site    *samesite.Guard
}

// authorize answers a request that does not come from a trusted proxy.
func (d *quotaHandler) authorize(w http.ResponseWriter, r *http.Request) bool {
	from, _ := netip.ParseAddrPort(r.RemoteAddr) // no network contains an invalid address
	peer := from.Addr().Unmap().WithZone("")
	if len(d.peers) > 0 && !slices.ContainsFunc(d.peers, func(p netip.Prefix) bool { return p.Contains(peer) }) {
		w.Header().Set("Connection", "close")
		http.Error(w, peer.String()+" is not in the listener's trusted_peers", http.StatusForbidden)
		return false
	}
	switch { // a browser may run on a trusted peer
	case !d.site.AllowsHost(r.Host):
		http.Error(w, fmt.Sprintf("no quotas under the host %.255q: add the name to admin.hosts and restart the node, or use its IP address", r.Host), http.StatusMisdirectedRequest)
	case d.site.IsCrossOrigin(r):
		http.Error(w, "requests made by another web site are refused", http.StatusForbidden)
	default:
		return true
	}
	return false
}

// renewQuotaHandlers points the listeners to the planner and limiters in force. ds.mu is held.
func (m *Manager) renewQuotaHandlers() {
	if p := m.planners.proxies; p != nil { // even if no listener uses it now: its quotas may still run
		qc, _ := m.planners.proxiesConfig() // p was made from it, so neither call fails
		_ = p.Renew(qc, m.planners.deps.Budgets())
	}
	for _, d := range m.listeners {
		if !d.kind.cfg.Quota.Enabled {
			d.kind.quota.Store(nil)
			continue
		}
		p, err := m.planners.forProxies(m.envoys)
		if err != nil { // gossip.term was raised in the file, but the node was not restarted
			m.deps.Log.Error("listener assigns no quotas", "listener", d.kind.cfg.Name, "err", err)
			continue
		}
		d.kind.quota.Store(&quotaHandler{p.Service, d.kind.cfg.TrustedPeers, samesite.New(m.planners.startConfig.Admin.Hosts, true)})
		m.planners.listenerService.Store(p.Service)
	}
}

// allPlanners lists those of the open doors. ds.mu is held.
func (m *Manager) allPlanners() []*planner {
	var all []*planner
	for _, d := range m.envoys {
		all = append(all, d.kind.quota)
	}
	return slices.DeleteFunc(append(all, m.planners.proxies), func(p *planner) bool { return p == nil })
}

func (m *Manager) quotaServices() (services []*quota.Service) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range m.allPlanners() {
		services = append(services, p.Service)
	}
	return services
}

// AssignsQuotas reports whether any door does.
func (m *Manager) AssignsQuotas() bool { return len(m.quotaServices()) > 0 }

// FeedQuotas brings the proxies' counts up to date for the next sample of demand.
func (m *Manager) FeedQuotas() {
	if s := m.planners.listenerService.Load(); s != nil {
		s.Feed()
	}
}

// SuspendQuotas lets the Envoys keep their quotas if the next life can read them. It must
// come before the node withdraws its demand, which would shrink them.
func (m *Manager) SuspendQuotas() {
	if m.planners.recorder.upToDate() {
		for _, s := range m.quotaServices() {
			s.Suspend()
		}
	}
}

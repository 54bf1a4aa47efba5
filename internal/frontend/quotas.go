package frontend

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/envoy"
	"github.com/subak-io/subak/enforce/envoy/quota"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/base/samesite"
	"github.com/subak-io/subak/internal/config"
)

// planner is a quota service that can be stopped. It outlives the gRPC server that offers it,
// because Envoys keep using their quotas after their connections close.
type planner struct {
	*quota.Service
	lifetime context.Context
	end      context.CancelFunc
	started  bool
}

// run assigns quotas until the node stops or the planner is drained.
func (p *planner) run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(p.lifetime, cancel)()
	return p.Run(ctx)
}

// drain stops assigning quotas, and stops the service when all quotas have expired or ctx ends.
func (p *planner) drain(ctx context.Context) (cut bool) {
	defer p.end()
	return p.Drain(ctx) != nil
}

// drainBefore returns a function that first drains the planner p, while the Envoys are still
// connected, and then calls the given function drain. p may be nil.
func (p *planner) drainBefore(drain func(context.Context) bool) func(context.Context) bool {
	if p == nil {
		return drain
	}
	return func(ctx context.Context) bool {
		cut := p.drain(ctx)
		return drain(ctx) || cut
	}
}

// planners creates the quota services of a node. Manager.mu guards all fields except recorder and
// listenerService.
type planners struct {
	deps        Deps
	startConfig *config.Config
	recorder    *quotaRecorder
	// countByName counts the services created for each frontend name. Its size is bounded by the
	// number of names that were ever configured.
	countByName     map[string]int
	proxies         *planner                      // the HTTP listeners' planner if no Envoy frontend provides one; may be nil
	listenerService atomic.Pointer[quota.Service] // the quota service that the HTTP listeners currently use
}

func newPlanners(cfg *config.Config, deps Deps) *planners {
	return &planners{deps: deps, startConfig: cfg, recorder: newQuotaRecorder(cfg, deps), countByName: map[string]int{}}
}

// next validates qc and returns the planner to use for it: the existing one, present, or a new one
// if present is nil.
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
	// A limiter tracks delegated rate by service name, and the quotas of an earlier service with
	// this name may still be valid. So successive services get distinct names: NAME, NAME~2, and so
	// on.
	if ps.countByName[qc.Name]++; ps.countByName[qc.Name] > 1 {
		qc.Name = fmt.Sprintf("%s~%d", qc.Name, ps.countByName[qc.Name])
	}
	deps := quota.Deps{Limits: ps.deps.chargeable(), Now: ps.deps.Now, Hash: ps.deps.Tenant, Limit: ps.deps.chargeableLimit, OnCut: ps.deps.OnCut, OnFull: ps.deps.OnQuotasFull}
	deps.WholeBursts = ps.deps.WholeBursts
	ps.recorder.connect(qc.Name, &deps)
	s, err := quota.New(qc, deps)
	if err != nil {
		return nil, err
	}
	lifetime, end := context.WithCancel(context.Background())
	return &planner{Service: s, lifetime: lifetime, end: end}, nil
}

// startPlanners starts the planners that are not running yet.
func startPlanners(start starter, all []*planner) {
	for _, p := range all {
		if !p.started {
			p.started = true
			start(p.run)
		}
	}
}

// forProxies returns the planner (quota service) for nginx and HAProxy, which get their quotas at
// an HTTP listener. All listeners share one planner. If an Envoy frontend has a planner, the
// listeners use that one, because two planners would each set capacity aside for the other's
// demand.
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
	none, err := envoy.NewMatcher(envoy.Config{OnUnknown: gate.UnknownDeny}) // needs no rules: these proxies name the class in each request
	return quota.Config{Name: "listeners", TTL: ttl, Matcher: none}, errors.Join(errTTL, err)
}

// quotaHandler serves quota.Path at one HTTP listener.
type quotaHandler struct {
	service   *quota.Service
	peers     []netip.Prefix // trusted networks; empty only if the listener is on a loopback address
	site      *samesite.Guard
	onUnknown gate.Unknown
}

// authorize reports whether r comes from a trusted proxy. If not, it writes an error response.
func (d *quotaHandler) authorize(w http.ResponseWriter, r *http.Request) bool {
	from, _ := netip.ParseAddrPort(r.RemoteAddr) // an invalid address matches no network, so it is refused below
	peer := from.Addr().Unmap().WithZone("")
	if len(d.peers) > 0 && !slices.ContainsFunc(d.peers, func(p netip.Prefix) bool { return p.Contains(peer) }) {
		w.Header().Set("Connection", "close")
		http.Error(w, peer.String()+" is not in the listener's trusted_peers", http.StatusForbidden)
		return false
	}
	switch { // block cross-site requests too, because a browser may run on a trusted peer
	case !d.site.AllowsHost(r.Host):
		http.Error(w, fmt.Sprintf("no quotas under the host %.255q: add the name to admin.hosts and restart the node, or use its IP address", r.Host), http.StatusMisdirectedRequest)
	case d.site.IsCrossOrigin(r):
		http.Error(w, "requests made by another web site are refused", http.StatusForbidden)
	default:
		return true
	}
	return false
}

// renewQuotaHandlers switches the HTTP listeners to the current planner and limiters. The caller
// holds the manager's lock.
func (m *Manager) renewQuotaHandlers() {
	if p := m.planners.proxies; p != nil { // even if no listener uses this planner, its quotas may still be valid
		qc, _ := m.planners.proxiesConfig() // p was created from the same configuration, so neither call fails
		_ = p.Renew(qc, m.planners.deps.chargeable())
	}
	for _, d := range m.listeners {
		if !d.kind.cfg.Quota.Enabled {
			d.kind.quota.Store(nil)
			continue
		}
		p, err := m.planners.forProxies(m.envoys)
		if err != nil { // happens if gossip.term was raised in the file and the node has not been restarted since
			m.deps.Log.Error("listener assigns no quotas", "listener", d.kind.cfg.Name, "err", err)
			continue
		}
		d.kind.quota.Store(&quotaHandler{p.Service, d.kind.cfg.TrustedPeers, samesite.New(m.planners.startConfig.Admin.Hosts, true), d.kind.cfg.OnUnknown.Gate()})
		m.planners.listenerService.Store(p.Service)
	}
}

// allPlanners returns the planners of the open frontends. The caller holds the manager's lock.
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

// AssignsQuotas reports whether any frontend assigns quotas to proxies.
func (m *Manager) AssignsQuotas() bool { return len(m.quotaServices()) > 0 }

// AssignsQuotasAtListeners reports whether a listener serves the quotas of nginx and HAProxy.
func (m *Manager) AssignsQuotasAtListeners() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.ContainsFunc(m.listeners, func(d *frontend[*listener]) bool { return d.kind.cfg.Quota.Enabled })
}

// FeedQuotas adds the proxies' request counts to the limiters, so that the next demand sample
// includes them.
func (m *Manager) FeedQuotas() {
	if s := m.planners.listenerService.Load(); s != nil {
		s.Feed()
	}
}

// SuspendQuotas stops the quota services so that the Envoys keep their quotas across a restart. It
// does nothing unless the quota record on disk is up to date. Call it before the node stops
// reporting demand to its peers, because the node's share, and with it the quotas, would then
// shrink.
func (m *Manager) SuspendQuotas() {
	if m.planners.recorder.upToDate() {
		for _, s := range m.quotaServices() {
			s.Suspend()
		}
	}
}

// recallMax is enough for the two polls in which a proxy gets a quota of zero and acknowledges it.
const recallMax = 600 * time.Millisecond

// RecallQuotas takes the quotas of nginx and HAProxy back while the listeners still decide their requests.
// A stopping node would otherwise have to wait with closed listeners until those quotas have expired.
func (m *Manager) RecallQuotas() {
	m.mu.Lock()
	p := m.planners.proxies
	m.mu.Unlock()
	if p == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), recallMax)
	defer cancel()
	_ = p.Drain(ctx) // Manager.Drain waits for the quotas that remain
}

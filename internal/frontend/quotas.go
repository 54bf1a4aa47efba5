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
	life  context.Context
	end   context.CancelFunc
	begun bool
}

// run assigns until the node or the service ends.
func (p *planner) run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(p.life, cancel)()
	return p.Run(ctx)
}

// drain stops assigning, and ends the service when all quotas have expired or ctx ends.
func (p *planner) drain(ctx context.Context) (cut bool) {
	defer p.end()
	return p.Drain(ctx) != nil
}

// before returns a drain that lets the quotas run out first, while the Envoys are still
// connected. p may be nil.
func (p *planner) before(drain func(context.Context) bool) func(context.Context) bool {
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
	deps    Deps
	started *config.Config
	notes   *notes
	// made counts the services by the name of their door; bounded by the names that the
	// configuration ever had.
	made    map[string]int
	proxies *planner                      // plans for listeners where no door for Envoys does; or nil
	fed     atomic.Pointer[quota.Service] // the planner of the listeners
}

func newPlanners(cfg *config.Config, deps Deps) *planners {
	return &planners{deps: deps, started: cfg, notes: newNotes(cfg, deps), made: map[string]int{}}
}

// next checks a configuration, and returns the present planner, or a new one if that is nil.
func (ps *planners) next(present *planner, qc quota.Config) (*planner, error) {
	if err := qc.Validate(); err != nil {
		return nil, err
	}
	if spendable, term := qc.Hold(), ps.started.Gossip.Term; spendable > term {
		return nil, fmt.Errorf("quota.ttl: an assignment may be spent for %v, longer than gossip.term, %v; fix: set a shorter ttl or a longer term", spendable, term)
	}
	if present != nil {
		return present, nil
	}
	// Quotas under an earlier name may not have expired, so names go NAME, NAME~2, ...
	if ps.made[qc.Name]++; ps.made[qc.Name] > 1 {
		qc.Name = fmt.Sprintf("%s~%d", qc.Name, ps.made[qc.Name])
	}
	deps := quota.Deps{Limits: ps.deps.Budgets(), Now: ps.deps.Now, Hash: ps.deps.Tenant, Log: ps.deps.Log, Limit: ps.deps.Limit, OnCut: ps.deps.OnCut}
	ps.notes.connect(qc.Name, &deps)
	s, err := quota.New(qc, deps)
	if err != nil {
		return nil, err
	}
	life, end := context.WithCancel(context.Background())
	return &planner{Service: s, life: life, end: end}, nil
}

// begin runs those that do not run yet.
func begin(start starter, all []*planner) {
	for _, p := range all {
		if !p.begun {
			p.begun = true
			start(p.run)
		}
	}
}

// forProxies returns the planner of the listeners. nginx and HAProxy get their quotas at a
// listener. All listeners share one planner: that of the node's Envoys if there is one, since
// two planners would each leave room for the other's demand.
func (ps *planners) forProxies(envoys []*door[*envoyDoor]) (*planner, error) {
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
	ttl, errTTL := ps.started.ProxyTTL()
	none, err := envoy.NewMatcher(envoy.Config{OnUnknown: gate.UnknownDeny}) // proxies name their classes
	return quota.Config{Name: "listeners", TTL: ttl, Matcher: none}, errors.Join(errTTL, err)
}

// quotaDoor answers quota.Path at one listener.
type quotaDoor struct {
	service *quota.Service
	peers   []netip.Prefix // empty only on a loopback address
	site    *samesite.Guard
}

// admits answers a request that does not come from a trusted proxy.
func (d *quotaDoor) admits(w http.ResponseWriter, r *http.Request) bool {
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

// renewQuotaDoors points the listeners to the planner and limiters in force. ds.mu is held.
func (ds *Doors) renewQuotaDoors() {
	if p := ds.planners.proxies; p != nil { // even if no listener uses it now: its quotas may still run
		qc, _ := ds.planners.proxiesConfig() // p was made from it, so neither call fails
		_ = p.Renew(qc, ds.planners.deps.Budgets())
	}
	for _, d := range ds.listeners {
		if !d.kind.cfg.Quota.Enabled {
			d.kind.quota.Store(nil)
			continue
		}
		p, err := ds.planners.forProxies(ds.envoys)
		if err != nil { // gossip.term was raised in the file, but the node was not restarted
			ds.deps.Log.Error("listener assigns no quotas", "listener", d.kind.cfg.Name, "err", err)
			continue
		}
		d.kind.quota.Store(&quotaDoor{p.Service, d.kind.cfg.TrustedPeers, samesite.New(ds.planners.started.Admin.Hosts, true)})
		ds.planners.fed.Store(p.Service)
	}
}

// allPlanners lists those of the open doors. ds.mu is held.
func (ds *Doors) allPlanners() []*planner {
	var all []*planner
	for _, d := range ds.envoys {
		all = append(all, d.kind.quota)
	}
	return slices.DeleteFunc(append(all, ds.planners.proxies), func(p *planner) bool { return p == nil })
}

func (ds *Doors) quotaServices() (services []*quota.Service) {
	ds.mu.Lock()
	defer ds.mu.Unlock()
	for _, p := range ds.allPlanners() {
		services = append(services, p.Service)
	}
	return services
}

// AssignQuotas reports whether any door does.
func (ds *Doors) AssignQuotas() bool { return len(ds.quotaServices()) > 0 }

// FeedQuotas brings the proxies' counts up to date for the next sample of demand.
func (ds *Doors) FeedQuotas() {
	if s := ds.planners.fed.Load(); s != nil {
		s.Feed()
	}
}

// SuspendQuotas lets the Envoys keep their quotas if the next life can read them. It must
// come before the node withdraws its demand, which would shrink them.
func (ds *Doors) SuspendQuotas() {
	if ds.planners.notes.upToDate() {
		for _, s := range ds.quotaServices() {
			s.Suspend()
		}
	}
}

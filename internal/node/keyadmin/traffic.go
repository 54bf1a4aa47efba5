package keyadmin

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/model/api"
)

// Each node samples its own request counters, and the node that is asked adds up the samples of
// equal age. So the graph needs no common clock, and is complete when the dashboard is opened.

const (
	trafficMethod  = "keys.traffic"
	trafficStep    = 2 * time.Second
	trafficSamples = int(5 * time.Minute / trafficStep)
)

// trafficByLimit is one node's traffic, by the name of the limit.
type trafficByLimit map[string]api.LimitTraffic

// traffic holds this node's samples, and caches the sum over all nodes.
type traffic struct {
	query   query[struct{}, trafficByLimit]
	sampled atomic.Pointer[trafficByLimit] // copy-on-write

	mu    sync.Mutex // held during a query; guards the fields below
	sum   api.KeyTraffic
	sumAt time.Time
}

func decisionsOf(e *keylimit.Entry) (d api.Decisions) {
	for result := range keylimit.Results {
		n := e.Counts[result].Load()
		if result == keylimit.Admitted {
			d.Admitted = n
		} else {
			d.Refused += n
		}
	}
	d.Queued = e.Queued()
	return d
}

func (t *traffic) sampledOf(name string) (l api.LimitTraffic) {
	if all := t.sampled.Load(); all != nil {
		l = (*all)[name]
	}
	return l
}

// sample records the requests since the last call.
func (t *traffic) sample(limits *keylimit.Limits) {
	if limits == nil {
		return
	}
	next := trafficByLimit{}
	for _, e := range limits.Entries {
		before, total := t.sampledOf(e.Name), decisionsOf(e)
		step := api.Decisions{Admitted: max(0, total.Admitted-before.Total.Admitted), Refused: max(0, total.Refused-before.Total.Refused)}
		step.Queued = max(0, total.Queued-before.Total.Queued)
		next[e.Name] = api.LimitTraffic{Total: total, Recent: append([]api.Decisions{step}, before.Recent[:min(len(before.Recent), trafficSamples-1)]...)}
	}
	t.sampled.Store(&next)
}

func (mgr *Manager) ownTraffic(struct{}) (trafficByLimit, error) {
	own := trafficByLimit{}
	for _, e := range mgr.catalog().entries() {
		own[e.Name] = api.LimitTraffic{Total: decisionsOf(e), Recent: mgr.traffic.sampledOf(e.Name).Recent}
	}
	return own, nil
}

// Traffic implements web.KeyAdmin.
func (mgr *Manager) Traffic(ctx context.Context) api.KeyTraffic {
	t := &mgr.traffic
	t.mu.Lock()
	defer t.mu.Unlock()
	if time.Since(t.sumAt) < topCacheTTL {
		return t.sum
	}
	// The result is shared, so one caller's cancellation must not truncate it.
	nodes, responses := t.query.AskAll(context.WithoutCancel(ctx), mgr.liveNodes(), struct{}{})
	t.sum = api.KeyTraffic{Nodes: len(nodes), Missing: mgr.missingNodes(nodes), StepSeconds: int(trafficStep / time.Second), Limits: []api.LimitTraffic{}}
	for _, e := range mgr.clusterCatalog(ctx, "").entries() {
		t.sum.Limits = append(t.sum.Limits, sumTraffic(e, responses))
	}
	t.sumAt = time.Now()
	return t.sum
}

func sumTraffic(e *keylimit.Entry, responses []trafficByLimit) api.LimitTraffic {
	sum := api.LimitTraffic{Name: e.Name, Plans: slices.Sorted(maps.Keys(e.Plans))}
	for _, response := range responses {
		l := response[e.Name]
		sum.Total.Add(l.Total)
		for age, step := range l.Recent[:min(len(l.Recent), trafficSamples)] {
			if age == len(sum.Recent) {
				sum.Recent = append(sum.Recent, api.Decisions{})
			}
			sum.Recent[age].Add(step)
		}
	}
	return sum
}

//go:build linux

package run

import (
	"cmp"
	"context"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"

	"github.com/subak-io/subak/internal/sim/load"
)

// monitor reports progress until the context loaded ends. It fails if a node crashes or ctx ends.
func (r *session) monitor(ctx, loaded context.Context) (crash error) {
	_ = rig.Every(loaded, 500*time.Millisecond, func() error { // returns when the load ends or a node crashes
		if crash = r.cluster.Crashed(); crash != nil {
			r.record.event("crash", -1, "crash", "%v", crash)
		} else {
			r.opt.Progress(r.progress())
		}
		return crash
	})
	return cmp.Or(crash, context.Cause(ctx))
}

func (r *session) progress() Progress {
	p := Progress{At: r.record.now(), Length: r.length(), Limit: r.limitNow()}
	for _, phase := range r.outline().Phases {
		if phase.From <= p.At {
			p.Phase = phase.Name
		}
	}
	for i := range r.nodes {
		last, ok := r.sampler.Latest(i)
		switch {
		case !r.cluster.Nodes[i].Alive():
			p.Down = append(p.Down, r.name(i))
		case ok && time.Since(last.Got) < 2*time.Second:
			p.Shares += last.Share
		}
	}
	for _, bins := range r.origin.Arrivals(load.Monotonic()-int64(time.Second), time.Second, 1) {
		p.Origin += float64(bins[0])
	}
	return p
}

func (r *session) limitNow() int64 {
	r.record.mu.Lock()
	defer r.record.mu.Unlock()
	return limitAt(int64(r.spec.Limit()), r.record.limits, r.record.now())
}

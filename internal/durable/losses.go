package durable

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"slices"
	"time"
)

// change applies f to the log of gaps. If f reports a change, the log is soon sent to the peers and
// saved.
func (d *Driver) change(f func(now time.Time, log *gapLog) bool) {
	d.update(func(t *tracker) {
		if f(time.Now(), &t.gaps) {
			d.reportAt = time.Time{}
			signal(d.wake)
		}
	})
}

// Report implements [Gaps].
func (d *Driver) Report(g Gap) {
	d.change(func(now time.Time, log *gapLog) bool {
		if g.To.IsZero() {
			g.To = now
		}
		return log.add(g)
	})
}

// Recover implements [Gaps].
func (d *Driver) Recover(id string) {
	d.change(func(now time.Time, log *gapLog) bool { return log.recover(now, id) })
}

// Accepted implements [Gaps].
func (d *Driver) Accepted(id string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	g := d.tracker.gaps.find(id)
	return g != nil && !g.Accepted.Before(g.To)
}

// List implements [Gaps].
func (d *Driver) List(kind string) []Gap {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(d.tracker.gaps), func(g Gap) bool { return g.Closed() || kind != "" && g.Kind != kind })
}

// Missing implements [Gaps].
func (d *Driver) Missing(ctx context.Context) []Gap {
	for {
		live := d.cfg.View().Live
		d.mu.Lock()
		doubts, wait := d.tracker.missing(time.Now(), live)
		gaps := slices.DeleteFunc(slices.Clone(d.tracker.gaps), func(g Gap) bool { return g.Closed() })
		d.mu.Unlock()
		if !wait || ctx.Err() != nil {
			return extendSilent(time.Now(), append(gaps, doubts...))
		}
		select {
		case <-ctx.Done():
		case <-time.After(quickStep):
		}
	}
}

// Accept records that an operator accepts the open gaps with these IDs, or all open gaps if ids is
// empty. It sends the accepted gaps to the peers, saves them, and returns them.
func (d *Driver) Accept(ids []string) (accepted []Gap) {
	d.change(func(now time.Time, log *gapLog) bool {
		for _, g := range slices.Clone(*log) {
			if g.Open(now) && (len(ids) == 0 || slices.Contains(ids, g.ID)) {
				g.Accepted = later(now, g.To)
				log.add(g)
				accepted = append(accepted, *log.find(g.ID))
			}
		}
		return len(accepted) > 0
	})
	for _, name := range d.cfg.View().Live {
		d.sendGaps(name, accepted)
	}
	_ = d.saveManifest(false)
	return accepted
}

// Export implements [Facts] for the log of gaps, whose name in a snapshot is GapLog. A chunk is a JSON list.
func (d *Driver) Export(context.Context, Scope) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		d.mu.Lock()
		gaps := slices.Clone(d.tracker.gaps)
		d.mu.Unlock()
		if len(gaps) > 0 {
			yield(json.Marshal(gaps))
		}
	}
}

// Merge implements [Facts].
func (d *Driver) Merge(_ context.Context, chunk []byte) error {
	var gaps []Gap
	if err := json.Unmarshal(chunk, &gaps); err != nil {
		return fmt.Errorf("read the list of gaps: %w", err)
	}
	d.change(func(_ time.Time, log *gapLog) (changed bool) {
		for _, g := range gaps {
			changed = log.add(g) || changed
		}
		return changed
	})
	return nil
}

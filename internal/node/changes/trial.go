package changes

import (
	"fmt"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/admin/status"
	"github.com/subak-io/subak/internal/admin/web"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/change"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/model/api"
)

// trialDefault is the duration of a canary trial if the request specifies none.
const trialDefault = 10 * time.Second

// trialEvery is the interval between two evaluations of a canary trial.
const trialEvery = 250 * time.Millisecond

// trial is a change that a single canary node tries first. The node that submitted the change
// supervises the trial. If that node disappears, the members abandon the change.
type trial struct {
	epoch     ledger.EpochID
	canary    string
	span      time.Duration // how long the canary must stay healthy
	healthy   int64         // lease clock time since which the canary has been healthy; 0 while it is unhealthy
	unhealthy int64         // time since which the canary has been unhealthy; initially the start of the trial
	due       int64         // time of the next evaluation
	failed    bool          // a failure to end the trial has been logged
}

// trialDuration returns how long the canary of a request must stay healthy.
func trialDuration(r *api.ChangeRequest) (time.Duration, error) {
	switch s := r.CanarySeconds; {
	case s < 0 || s > change.TrialMax.Seconds():
		return 0, fmt.Errorf("%w: canary_seconds is %v; fix: a trial takes up to %v", web.ErrInvalid, s, change.TrialMax)
	case s == 0:
		return trialDefault, nil
	default:
		return time.Duration(s * float64(time.Second)), nil
	}
}

// verdict is the result of evaluating a trial.
type verdict uint8

const (
	undecided verdict = iota
	promoted
	failed
)

// unhealthyMax is how many consecutive loan terms a canary node may be unhealthy before the trial
// fails. The canary may need one term to recall the capacity that it has lent, and may also restart
// during the trial.
const unhealthyMax = 3

// isHealthy reports whether the canary has adopted and acknowledged the epoch, and has sent gossip
// within the last term.
func (t *trial) isHealthy(p *change.Progress, term time.Duration) bool {
	for _, x := range p.Nodes {
		if x.Node == t.canary {
			heardRecently := x.Heard >= 0 && x.Heard < term // Heard is negative if no row has arrived
			responds := x.Self || heardRecently
			return x.Adopted && x.Acked && responds
		}
	}
	return false
}

// evaluate updates the canary's health, and returns whether to promote, fail or continue the trial.
func (t *trial) evaluate(now int64, p *change.Progress, term time.Duration) verdict {
	healthy := t.isHealthy(p, term)
	switch {
	case !healthy && t.unhealthy == 0:
		t.healthy, t.unhealthy = 0, now
	case healthy && t.healthy == 0:
		t.healthy, t.unhealthy = now, 0
	}
	switch {
	case healthy && now-t.healthy >= t.span.Nanoseconds():
		return promoted
	case !healthy && now-t.unhealthy >= unhealthyMax*term.Nanoseconds():
		return failed
	}
	return undecided
}

// describeTrial explains how and when the current trial will end.
func (d *Manager) describeTrial(t loop.Turn, p *change.Progress) string {
	tr, term := d.trial, d.deps.Config.Gossip.Term
	if tr.epoch != p.Trial {
		return "the node that began the trial ends it; if that node has restarted, the change is rolled back; to end it now, run subak change promote or subak change abandon"
	}
	tr.evaluate(t.Now, p, term) // only updates the health in this copy; WatchTrial acts on the verdict
	if tr.healthy == 0 {
		return fmt.Sprintf("it is rolled back in %s unless %s adopts it", status.Seconds(tr.unhealthy+unhealthyMax*term.Nanoseconds()-t.Now), tr.canary)
	}
	return fmt.Sprintf("it goes to all nodes in %s if %s stays healthy", status.Seconds(tr.healthy+tr.span.Nanoseconds()-t.Now), tr.canary)
}

// WatchTrial promotes or abandons the trial that this node supervises, once there is a verdict.
func (d *Manager) WatchTrial(t loop.Turn) {
	if d.trial.canary == "" || t.Now < d.trial.due {
		return
	}
	d.trial.due = t.Now + trialEvery.Nanoseconds()
	p := t.Core.Progress(t.Now)
	if p.Trial != d.trial.epoch {
		d.trial = trial{} // ended by another node
		return
	}
	v := d.trial.evaluate(t.Now, &p, d.deps.Config.Gossip.Term)
	if v == undecided {
		return
	}
	canary := d.trial.canary
	id := d.trial.epoch
	logged := d.trial.failed
	end, err := d.endTrial(t, v == promoted)
	switch {
	case err != nil && !logged:
		d.deps.Log.Error("cannot end the trial of a change, and will retry; you can also run subak change promote or subak change abandon at another node", "epoch", id.String(), "err", err)
		d.trial.failed = true
	case err != nil:
	case v == promoted:
		d.deps.Log.Info("the canary stayed healthy: the change goes to all nodes", "canary", canary, "trial", id.String(), "epoch", end.Epoch)
	default:
		d.deps.Log.Error("the canary did not adopt the change or stopped responding: the change is rolled back", "canary", canary, "trial", id.String(), "epoch", end.Epoch)
	}
}

// EndTrial implements web.Backend.
func (d *Manager) EndTrial(promote bool) (api.Change, error) {
	out, err := loop.Query(d.deps.Calls, func(t loop.Turn) (api.Change, error) { return d.endTrial(t, promote) })
	if err != nil {
		return api.Change{}, changeError(err)
	}
	return out, nil
}

func (d *Manager) endTrial(t loop.Turn, promote bool) (api.Change, error) {
	var id ledger.EpochID
	var err error
	if t.Provisional {
		return api.Change{}, change.ErrNotReady
	}
	if promote {
		id, err = t.Core.Promote(t.Now, loop.WallMillis())
	} else {
		var plan core.Plan
		plan, err = t.Core.Abandon(t.Now, loop.WallMillis())
		id = plan.Epoch
	}
	if err != nil {
		return api.Change{}, err
	}
	d.trial = trial{}
	return d.describe(t, id), nil
}

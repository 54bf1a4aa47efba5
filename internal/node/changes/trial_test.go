package changes

import (
	"errors"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/admin/web"
	"github.com/subak-io/subak/internal/core/change"
	"github.com/subak-io/subak/internal/model/api"
)

func TestTheResultOfATrialDependsOnItsCanary(t *testing.T) {
	const term, span = time.Second, 10 * time.Second
	healthy := change.NodeProgress{Node: "b", Adopted: true, Acked: true, Heard: 100 * time.Millisecond}
	but := func(change func(*change.NodeProgress)) change.NodeProgress { x := healthy; change(&x); return x }
	silent := but(func(x *change.NodeProgress) { x.Heard = term })
	never := but(func(x *change.NodeProgress) { x.Heard = -1 })
	type look struct {
		at   time.Duration // since the trial began
		b    change.NodeProgress
		want verdict
	}
	for name, polls := range map[string][]look{
		"it does well throughout": {{0, healthy, undecided}, {span - 1, healthy, undecided}, {span, healthy, promoted}},
		"it takes its time":       {{0, never, undecided}, {2 * term, healthy, undecided}, {span, healthy, undecided}, {2*term + span, healthy, promoted}},
		"never heard":             {{0, never, undecided}, {3*term - 1, never, undecided}, {3 * term, never, failed}},
		"not taken up":            {{3 * term, but(func(x *change.NodeProgress) { x.Adopted = false }), failed}},
		"not acknowledged":        {{3 * term, but(func(x *change.NodeProgress) { x.Acked = false }), failed}},
		"it falls silent":         {{0, healthy, undecided}, {5 * term, silent, undecided}, {8*term - 1, silent, undecided}, {8 * term, silent, failed}},
		"silent at the very end":  {{0, healthy, undecided}, {span, silent, undecided}, {span + term, healthy, undecided}, {span + term + span, healthy, promoted}},
		"it restarts":             {{0, healthy, undecided}, {span / 2, silent, undecided}, {span/2 + 2*term, healthy, undecided}, {span + 2*term, healthy, undecided}, {span/2 + 2*term + span, healthy, promoted}},
		"it is this node":         {{0, but(func(x *change.NodeProgress) { x.Self, x.Heard = true, 0 }), undecided}, {span, but(func(x *change.NodeProgress) { x.Self, x.Heard = true, time.Hour }), promoted}},
		"another node does well":  {{0, but(func(x *change.NodeProgress) { x.Node = "c" }), undecided}, {3 * term, but(func(x *change.NodeProgress) { x.Node = "c" }), failed}},
	} {
		t.Run(name, func(t *testing.T) {
			began := int64(time.Hour)
			tr := trial{canary: "b", span: span, unhealthy: began}
			for _, l := range polls {
				p := change.Progress{Nodes: []change.NodeProgress{{Node: "a", Self: true, Adopted: true, Acked: true}, l.b}}
				if got := tr.evaluate(began+l.at.Nanoseconds(), &p, term); got != l.want {
					t.Errorf("after %v: %d, want %d", l.at, got, l.want)
				}
			}
		})
	}
}

func TestTheTimeOfATrialIsBounded(t *testing.T) {
	for seconds, want := range map[float64]time.Duration{0: trialDefault, 0.5: 500 * time.Millisecond, 3600: time.Hour, -1: -1, 3601: -1, 1e300: -1} {
		got, err := trialDuration(&api.ChangeRequest{CanarySeconds: seconds})
		if want < 0 && !errors.Is(err, web.ErrInvalid) || want >= 0 && (err != nil || got != want) {
			t.Errorf("%v seconds: %v, %v; want %v", seconds, got, err, want)
		}
	}
}

package demand

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core/pace"
)

func TestEachRuleGivesItsDemandAndItsReason(t *testing.T) {
	const u = allocator.Unit
	// The class has a base of 256/s at the node, and traffic of 40/s.
	alloc, err := allocator.New(allocator.Spec{Budget: 1024 * u, Weights: []int64{1, 3}, Classes: []allocator.ClassSpec{{Name: "c", Reservation: 1024 * u}}})
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		class   class
		leaving bool
		want    decision
	}{
		"traffic":                  {want: decision{40 * u, ReasonTraffic}},
		"waiting":                  {class: class{bursts: bursts{queued: 20 * u, extra: 20 * u}}, want: decision{60 * u, ReasonWaiting}},
		"refill above waiting":     {class: class{bursts: bursts{queued: 20 * u, extra: 30 * u}}, want: decision{70 * u, ReasonRefill}},
		"retries up to the base":   {class: class{repeatRate: 900 * u}, want: decision{256 * u, ReasonRetries}},
		"refusal":                  {class: class{claiming: true}, want: decision{256 * u, ReasonRefusal}},
		"a tie keeps the earlier":  {class: class{repeatRate: 900 * u, claiming: true}, want: decision{256 * u, ReasonRetries}},
		"short queue":              {class: class{queue: queued{rate: 8 * u}}, want: decision{48 * u, ReasonQueue}},
		"long queue":               {class: class{queue: queued{rate: 80 * u}}, want: decision{256 * u, ReasonLongQueue}},
		"long queue of one tenant": {class: class{queue: queued{rate: 80 * u, byTenant: true}}, want: decision{120 * u, ReasonQueue}},
		"starting":                 {class: class{queue: queued{starting: true}}, want: decision{256 * u, ReasonStarting}},
		"full bucket":              {class: class{claiming: true, level: level{decides: true, full: true}}, want: decision{u, ReasonBucketFull}},
		"stocked bucket":           {class: class{level: level{decides: true, stocked: true}}, want: decision{45 * u, ReasonBucketStocked}},
		"filling bucket":           {class: class{level: level{decides: true}}, want: decision{256 * u, ReasonBucketFilling}},
		"debt":                     {class: class{debtRate: 300 * u}, want: decision{300 * u, ReasonDebt}},
		"leaving":                  {class: class{debtRate: 300 * u}, leaving: true, want: decision{0, ReasonLeaving}},
	} {
		m := New(Config{Classes: 1, Limit: 1024 * u, Tick: time.Second}, 1)
		*m.classes[0] = c.class
		m.classes[0].freshRate = 40 * u
		m.Claim(1, alloc, 0, c.leaving)
		if got := (decision{m.Demand[0], m.Reason(0)}); got != c.want {
			t.Errorf("%s: got %d (%v), want %d (%v)", name, got.rate, got.reason, c.want.rate, c.want.reason)
		}
	}
}

func TestANodeWithoutABaseDemandsATinyRateForASharedBucket(t *testing.T) {
	m := New(Config{Classes: 1, Tick: time.Second, Pace: pace.Pace{Kind: pace.SharedBucket}}, 1)
	m.followLevel(0, 0)
	if got, want := m.classes[0].demand, (decision{ledger.DemandGrain, ReasonNoBase}); got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestTheManualAndThePackageCommentListEveryReason(t *testing.T) {
	for file, before := range map[string]string{"doc.go": "//\t", "../../../docs/reference/demand.md": "| `"} {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for r := range ReasonLeaving + 1 {
			if r.Words() == "" || !strings.Contains(string(text), before+r.String()) {
				t.Errorf("the reason %d (%v) has no sentence, or is not in %s", r, r, file)
			}
		}
	}
}

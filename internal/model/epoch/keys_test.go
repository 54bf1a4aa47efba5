package epoch

import (
	"encoding/json"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/policy"
)

func keyed() *Document {
	return &Document{Nodes: []Node{{"a", 1}}, KeyLimits: []policy.Limit{{
		Name: "l", Per: []policy.Source{{From: policy.Client}}, Default: policy.Allowed{Amounts: []policy.Amount{{Units: 5, Period: time.Minute}}},
	}}}
}

func TestADocumentWithoutKeyLimitsDoesNotMentionThem(t *testing.T) {
	text, err := json.Marshal(&Document{KeyLimits: []policy.Limit{}})
	if want := `{"cluster":"","nodes":null,"budgets":null}`; err != nil || string(text) != want {
		t.Errorf("got %s, %v; want %s", text, err, want)
	}
}

func TestKeyLimitsThatCannotBeCountedAreRefused(t *testing.T) {
	if err := keyed().Validate(); err != nil {
		t.Fatal(err)
	}
	for name, spoil := range map[string]func(d *Document, l *policy.Limit){
		"a name twice":   func(d *Document, l *policy.Limit) { d.KeyLimits = append(d.KeyLimits, *l) },
		"no status":      func(_ *Document, l *policy.Limit) { l.CountStatus = []int{4010} },
		"a negative ban": func(_ *Document, l *policy.Limit) { l.Ban = -1 },
		"too concurrent": func(_ *Document, l *policy.Limit) { l.Concurrent = policy.MaxConcurrent + 1 },
		"a later source": func(_ *Document, l *policy.Limit) { l.Per[0].From = "claim" },
		"no units":       func(_ *Document, l *policy.Limit) { l.Default.Amounts[0].Units = 0 },
		"no period":      func(_ *Document, l *policy.Limit) { l.Default.Amounts[0].Period = 0 },
		"a period twice": func(_ *Document, l *policy.Limit) {
			l.Default.Amounts = append(l.Default.Amounts, l.Default.Amounts[0])
		},
		"a key's amount": func(_ *Document, l *policy.Limit) {
			l.Keys = map[string]policy.Allowed{"k": {Amounts: []policy.Amount{{}}}}
		},
		"plans by nothing": func(_ *Document, l *policy.Limit) { l.Plans = map[string]policy.Allowed{"p": {}} },
		"a negative burst": func(_ *Document, l *policy.Limit) { l.Burst = -1 },
		"no network":       func(_ *Document, l *policy.Limit) { l.Match.Networks = []netip.Prefix{{}} },
		"a missing budget": func(_ *Document, l *policy.Limit) { l.CostOf = "gone" },
	} {
		d := keyed()
		spoil(d, &d.KeyLimits[0])
		if err := d.Validate(); err == nil || !strings.Contains(err.Error(), "key limit") {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

// An older release keeps its state only if it can tell that an epoch is too new for it.
func TestAnEpochHasTheOldestFormatThatCanHoldItsKeyLimits(t *testing.T) {
	plain := func(*policy.Limit) {}
	ban := func(l *policy.Limit) { l.Ban = time.Minute }
	prefix := func(l *policy.Limit) { l.IPv4Prefix = 24 }
	conserved := func(l *policy.Limit) { l.Conserved, l.Burst = true, 5 }
	for _, x := range []struct {
		first, second func(*policy.Limit)
		want          byte
	}{{plain, plain, 1}, {ban, plain, 2}, {prefix, ban, 3}, {conserved, prefix, 4}} {
		d := written("#a=5 #b=5")
		x.first(&d.KeyLimits[0])
		x.second(&d.KeyLimits[1])
		if got := root(t, d).Body[0]; got != x.want {
			t.Errorf("%+v has format %d, want %d", d.KeyLimits, got, x.want)
		}
	}
}

//go:build slow

package gate_test

import (
	"net/url"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

func TestRequestsThatCannotGetTheirKeyInTimeAreRefusedAtOnce(t *testing.T) {
	tenIn4s := policy.Amount{Units: 10, Period: 4 * time.Second}
	for name, row := range map[string]struct {
		limit              policy.Limit
		amounts            []policy.Amount
		passes, retryAfter int
	}{
		"window":       {policy.Limit{}, []policy.Amount{tenIn4s}, 30, 12},
		"sliding":      {policy.Limit{Sliding: true}, []policy.Amount{tenIn4s}, 30, 12},
		"strict":       {policy.Limit{Strict: true}, []policy.Amount{tenIn4s}, 30, 12},
		"bucket":       {policy.Limit{Burst: 5}, []policy.Amount{{Units: 1, Period: 3 * time.Second}}, 8, 12},
		"two amounts":  {policy.Limit{}, []policy.Amount{tenIn4s, {Units: 25, Period: time.Minute}}, 25, 60},
		"enough quota": {policy.Limit{}, []policy.Amount{{Units: 10, Period: time.Second}, {Units: 100, Period: time.Minute}}, 100, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				row.limit.Name = "per-key"
				row.limit.Per = []policy.Source{{From: policy.Header, Name: "X-Team"}}
				row.limit.Default.Amounts = row.amounts
				for i, m := range keylimittest.Three(t, 250*time.Microsecond) { // at the node that owns the key, and at the other nodes
					m.Set(keylimit.NewLimits([]policy.Limit{row.limit}, keylimit.Environment{Counter: m.Counter, Wall: time.Now}))
					cfg := gate.Config{Name: "edge", Wait: 10 * time.Second, OnUnknown: gate.UnknownAllow, Backends: to(&url.URL{Scheme: "http", Host: "backend"})}
					g, err := gate.New(cfg, gate.Deps{Keys: &m.Service, Transport: &waitingGate{}, Now: func() int64 { return 0 }})
					if err != nil {
						t.Fatal(err)
					}
					flood(t, g, time.Duration(i%2)*time.Millisecond, row.passes, row.retryAfter)
					counts := m.Limits().Entries[0].Counts
					if admitted, refused := counts[keylimit.Admitted].Load(), counts[keylimit.Refused].Load(); admitted != int64(row.passes) || admitted+refused != 100 {
						t.Errorf("counted %d admitted and %d refused", admitted, refused)
					}
					g.Close()
					time.Sleep(61 * time.Second)
				}
			})
		})
	}
}

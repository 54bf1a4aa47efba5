package keylimit_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce/limit/httplimit"
	"github.com/subak-io/subak/enforce/limit/keylimit"
	keys "github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

func TestRuleLimitRisesLast_AKeyGetsOnlyWhatBothVersionsAllow(t *testing.T) {
	const requests = 40
	type edit func(*policy.Limit)
	same := func(*policy.Limit) {}
	amount := func(n int64) edit { return func(l *policy.Limit) { l.Default = keylimittest.PerMinute(n) } }
	burst := func(n int64) edit { return func(l *policy.Limit) { l.Burst = n } }
	entry := func(a policy.Allowed) edit {
		return func(l *policy.Limit) { l.Keys = map[string]policy.Allowed{"a": a} }
	}
	plan := func(n int64) edit {
		return func(l *policy.Limit) {
			l.PlanBy, l.Plans = policy.Source{From: policy.Header, Name: "X-Plan"}, map[string]policy.Allowed{"pro": keylimittest.PerMinute(n)}
		}
	}
	shadow := func(l *policy.Limit) { l.Shadow = true }
	elsewhere := func(l *policy.Limit) { l.Match.Path = "/other" }
	for name, tt := range map[string]struct {
		before, after edit // edits of a limit of 10 per minute; nil removes the limit
		pending, then int  // admitted while the change is pending, and once it is in force
	}{
		"a higher amount":        {same, amount(25), 10, 15},
		"a lower amount":         {same, amount(4), 4, 0},
		"a higher plan":          {plan(12), plan(30), 12, 18},
		"a new, lower plan":      {same, plan(3), 3, 0},
		"a key's own entry":      {same, entry(keylimittest.PerMinute(30)), 10, 20},
		"an entry below a plan":  {plan(30), func(l *policy.Limit) { plan(30)(l); entry(keylimittest.PerMinute(20))(l) }, 20, 0},
		"an unlimited key":       {same, entry(policy.Allowed{}), 10, requests},
		"a lifted block":         {entry(policy.Allowed{Blocked: true}), same, 0, 10},
		"a new block":            {same, entry(policy.Allowed{Blocked: true}), 0, 0},
		"a higher burst":         {burst(5), burst(8), 5, 3},
		"shadow mode":            {same, shadow, 10, requests},
		"the end of shadow mode": {shadow, same, 10, 0},
		"a narrower match":       {same, elsewhere, 10, requests},
		"a wider match":          {elsewhere, same, 10, 0},
		"a removed limit":        {same, nil, 10, requests},
		"another name":           {same, func(l *policy.Limit) { l.Name, l.Default = "renamed", keylimittest.PerMinute(25) }, 10, 15},
		"another period": {same, func(l *policy.Limit) {
			l.Default = policy.Allowed{Amounts: []policy.Amount{{Units: 25, Period: time.Hour}}}
		}, 10, 15},
	} {
		t.Run(name, func(t *testing.T) {
			version := func(change edit) []policy.Limit {
				if change == nil {
					return nil
				}
				l := keylimittest.Limit(10)
				change(&l)
				return []policy.Limit{l}
			}
			node := keylimittest.New(t, true)
			setting, cfg := keys.Environment{Counter: node.Limits().Counter}, httplimit.Config{Keys: keylimit.New(&node.Service, nil)}
			expect := func(when string, want int) {
				got := 0
				for range requests {
					if get(t, cfg, http.Header{"X-Api-Key": {"a"}, "X-Plan": {"pro"}}).Code == http.StatusOK {
						got++
					}
				}
				if got != want {
					t.Fatalf(`checker "limit" objects at a peak of %d ppm: %s, %d passed, want %d`, 1e6*got/max(1, want), when, got, want)
				}
			}
			limits, outgoing := policy.WhilePending(version(tt.before), version(tt.after))
			node.Set(keys.NewLimits(limits, setting).AddOutgoing(outgoing))
			expect("while the change is pending", tt.pending)
			node.Set(keys.NewLimits(version(tt.after), setting))
			expect("once it is in force", tt.then)
		})
	}
}

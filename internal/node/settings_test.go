package node

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/cluster/snapshot"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/model/epoch"
)

// savedSettings is what snapshots have stored for the configuration of the test. It must not change.
const savedSettings = `{
	"cluster": ["has the time zone UTC", "has the first_day 1"],
	"budget origin": ["counts requests"],
	"key limit api": ["applies bans and timed blocks", "counts requests", "has a fixed window of 1h0m0s", "has an amount per calendar month",
		"has keys of a text and an address (IPv6 /64)", "has no count_status", "is not strict"]}`

func TestEachSettingThatVoidsStoredStateIsNamed(t *testing.T) {
	var saved snapshot.Settings
	if err := json.Unmarshal([]byte(savedSettings), &saved); err != nil {
		t.Fatal(err)
	}
	type (
		doc   = epoch.Document
		limit = policy.Limit
	)
	for want, edit := range map[string]func(*doc, *limit){
		"": func(d *doc, l *limit) { // none of these changes affects stored state
			l.Default.Amounts[0] = policy.Amount{Units: 1, Period: time.Minute}
			l.Default.Amounts[1].Units = 7
			l.Per[0].Name = "X-Other"
			l.Ban = time.Minute
			d.KeyLimits = append(d.KeyLimits, limit{Name: "more"})
		},
		"cluster has the time zone UTC":                                 func(d *doc, _ *limit) { d.Calendar.Zone = "Asia/Tokyo" },
		"cluster has the first_day 1":                                   func(d *doc, _ *limit) { d.Calendar.FirstDay = 15 },
		"budget origin exists":                                          func(d *doc, _ *limit) { d.Budgets[0].Name = "backend" },
		"budget origin counts requests":                                 func(d *doc, _ *limit) { d.Budgets[0].Unit = "tokens/s" },
		"key limit api exists":                                          func(_ *doc, l *limit) { l.Name = "v1" },
		"key limit api counts requests":                                 func(_ *doc, l *limit) { l.Unit = "tokens" },
		"key limit api has no count_status":                             func(_ *doc, l *limit) { l.CountStatus = []int{401} },
		"key limit api has a fixed window of 1h0m0s":                    func(_ *doc, l *limit) { l.Sliding = true },
		"key limit api has an amount per calendar month":                func(_ *doc, l *limit) { l.Plans = nil },
		"key limit api applies bans and timed blocks":                   func(_ *doc, l *limit) { l.Ban = 0 },
		"key limit api applies bans and timed blocks and is not strict": func(_ *doc, l *limit) { l.Ban, l.Strict = 0, true },
		"key limit api has keys of a text and an address (IPv6 /64)":    func(_ *doc, l *limit) { l.IPv6Prefix = 56 },
	} {
		d := &doc{
			Budgets: []epoch.Budget{{Name: "origin", Unit: "/s", Allowances: []epoch.Allowance{{Amount: 100, Per: calendar.Month}}}},
			KeyLimits: []limit{{
				Name: "api", Per: []policy.Source{{From: policy.Header, Name: "X-Key"}, {From: policy.Client}}, Ban: time.Hour,
				Default: policy.Allowed{Amounts: []policy.Amount{{Units: 5, Period: time.Second}, {Units: 100, Period: time.Hour}}},
				Plans:   map[string]policy.Allowed{"gold": {Amounts: []policy.Amount{{Units: 1000, Calendar: calendar.Month}}}},
			}},
		}
		edit(d, &d.KeyLimits[0])
		if got := saved.NotIn(settingsOf(d)); want == "" && got != nil || want != "" && !slices.Equal(got, []string{want}) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

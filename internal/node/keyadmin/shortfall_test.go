package keyadmin

import (
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/model/api"
)

func TestAnExportStatesWhatItsGapsMayHaveLost(t *testing.T) {
	start := time.Date(2031, time.March, 1, 0, 0, 0, 0, time.UTC)
	end := start.AddDate(0, 1, 0)
	at := func(seconds time.Duration) time.Time { return end.Add(seconds * time.Second) }
	crash := func(node string, from, to time.Duration) durable.Gap {
		return durable.Gap{Kind: durable.KeyCounts, Crash: true, Cause: node + " crashed or became unreachable", From: at(from), To: at(to), Expires: durable.Forever}
	}
	for name, c := range map[string]struct {
		flags   replication.MonthFlags
		gaps    []durable.Gap
		missing api.Interval
		reasons []string
	}{
		"a damaged manifest": {
			replication.MonthArchived,
			[]durable.Gap{{ID: "gaps-1", Kind: durable.GapLog, To: at(-9000), Expires: at(-5400)}},
			api.Interval{From: start, To: at(-9000)},
			[]string{"counts may have been lost (gaps-1 in subak loss list)"},
		},
		"crashes before the first save, until the month has ended": {
			0,
			[]durable.Gap{crash("b", -9, 5), crash("a", -8, 5), crash("a", -7, 9)},
			api.Interval{From: at(-9), To: end},
			[]string{"a, b crashed or became unreachable"},
		},
		"an earlier crash does not explain why no count was kept": {
			0,
			[]durable.Gap{crash("a", -90, -80)},
			api.Interval{From: start, To: end},
			[]string{"the cluster has kept no counts of that month", "a crashed or became unreachable"},
		},
	} {
		got := shortfallOf(&monthEvidence{month: keylimit.Month{Start: start, End: end}, flags: c.flags, gaps: c.gaps}, at(100))
		missing, want := api.FormatIntervals(api.MergeIntervals(got.times)), api.FormatIntervals([]api.Interval{c.missing})
		if missing != want || !slices.Equal(got.reasons, c.reasons) {
			t.Errorf("%s: got %s %q, want %s %q", name, missing, got.reasons, want, c.reasons)
		}
	}
}

func TestANodeReportsItsUsageLaterRightAfterAPause(t *testing.T) {
	inCluster(t, nil, func(c *cluster, a, _ *node) {
		delay := func() time.Duration {
			began := time.Now()
			_, _ = a.ownMonth(monthRequest{Report: true}) // the cluster keeps no month, so only the delay matters
			return time.Since(began)
		}
		c.want(delay() < backlogTimeout, true)
		a.pause.Store(true)
		time.Sleep(pauseTime)
		c.want(delay() >= backlogTimeout, true)
	})
}

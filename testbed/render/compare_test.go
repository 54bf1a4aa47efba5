package render

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/contention"
	"github.com/subak-io/subak/internal/sim/load"
	"github.com/subak-io/subak/testbed/evidence"
)

func TestRunsAreSetBesideTheirSimulationByTopology(t *testing.T) {
	got := contentionSections([]evidence.Outcome{simulated("five"), {}, simulated("cities22"), simulated("five")})
	if len(got) != 2 || len(got[0].Table) != 3 || !strings.HasSuffix(got[0].Table[1][1], ", 91.5") || got[0].Table[1][2] != "–, 21.0" {
		t.Errorf("%+v", got)
	}
}

func TestAScoreCountsWhatSomebodyCouldServe(t *testing.T) {
	r := evidence.Run{
		Nodes: []string{"a"}, Classes: []string{"high", "low"}, Limit: 10, Bin: 500 * time.Millisecond, Length: 3 * time.Second,
		Load: load.Report{Streams: []load.StreamReport{
			{Cells: []load.Cell{{Offered: 30, Away: 10, Admitted: 15}}},
			{Cells: []load.Cell{{Offered: 20, Admitted: 5}}},
		}},
		// Demand in the last second is below the limit, so that second does not count toward idle
		// capacity.
		Series: []evidence.Series{{
			Offered:  [][]uint32{{5, 5, 5, 5, 1, 1}, {3, 3, 3, 3, 0, 0}},
			Admitted: [][]uint32{{4, 4, 4, 4, 0, 0}, {0, 0, 0, 0, 0, 0}},
		}},
	}
	got := scoreOf(&r)
	want := contention.Score{High: 75, Legit: -1, Low: 25, Total: 50, Idle: got.Idle, Over: 0}
	if got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	// Demand reaches the limit in the one-second windows that start at 0, 0.5 and 1 s, but not in
	// the window with 9 requests.
	if math.Abs(got.Idle-20) > 1e-9 {
		t.Errorf("%v %% idle, want 20", got.Idle)
	}
	if s := scoreOf(&evidence.Run{}); s.High >= 0 || s.Total >= 0 || s.Idle >= 0 {
		t.Errorf("of nothing: %+v", s)
	}
}

func TestABusyMachineIsReported(t *testing.T) {
	all := campaign(2, 12*time.Second)
	all[3].Run.Busy = []string{"the switch was 40 ms late"}
	table, summary := forms(t, all, someAbout)
	for _, text := range []string{page(t, all, someAbout), table, summary} {
		if !strings.Contains(text, "The machine was too slow for reliable timing in flood.") {
			t.Errorf("not told in %.200s", text)
		}
	}
}

func TestEveryFaultIsAmongTheEvents(t *testing.T) {
	r := synthetic("x", evidence.Subak, 2, 30*time.Second)
	if rows := events(&r)[1:]; len(rows) != len(r.Bands)+len(r.Events) || rows[0][2] != "fault: partition" {
		t.Errorf("%q", rows)
	}
}

package demo

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestAThrottlingOriginLimitsWhatTheReferencesServe(t *testing.T) {
	static, central := []float64{300, 700}, []float64{300, 700}
	if throttleReferences(static, central, 500); !slices.Equal(static, []float64{150, 350}) || !slices.Equal(central, []float64{300, 200}) {
		t.Errorf("got static %v and central %v, want half of each class, and the first class first", static, central)
	}
}

func TestAdaptationIsReportedButDoesNotAffectTheVerdict(t *testing.T) {
	p := fullScript(1000, 1)
	e, last := goodEvidence(&p), len(p.phases)-1
	seen := &e.origin.Phases[last+1]
	w := newWatcher(&p, nil, nil, time.Time{})
	for _, poll := range []FirstHalf{{4 * time.Second, 2500, 590}, {5 * time.Second, 3000, 600}, {10 * time.Second, 5500, 625}} {
		seen.Arrivals, seen.Throttled = []uint64{poll.Arrived}, poll.Throttled
		w.recordFirstHalfLocked(e.origin, p.length()-p.phases[last].length+poll.Length)
	}
	polled, _, _ := w.summary()
	e.watched[last].FirstHalf, e.watched[last].SharesLast = polled[last].FirstHalf, 480
	for i := range e.load.Streams { // simulate nodes that reduced their rate too far
		c := &e.load.Streams[i].Cells[last]
		c.Admitted, c.Refused = 0, c.Offered
	}
	r := conclude(&p, e)
	for _, want := range []string{"500/s. Without adapt it would throttle 50 %", "20.0 % in the first 5.0 s", "served 495/s and throttled 1.0 %", "ended at 480/s"} {
		if !r.OK() || !strings.Contains(table(&r), want) {
			t.Errorf("want %q and a verdict:\n%s\n%s", want, table(&r), r.Verdict)
		}
	}
	if c := r.Phases[last].Classes[confirmed]; c.Ideal != 100 || c.Static < 99 { // a static split sends only 384/s
		t.Errorf("of confirmed, the references serve %+v", c)
	}
	if before := script(1000, 1); p.setup("").Adapt == "" || before.setup("").Adapt != "" {
		t.Error("only the script with that phase needs adapt")
	}
}

package demo

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/load"
)

func TestAThrottlingOriginLimitsWhatTheReferencesServe(t *testing.T) {
	static, central := []float64{300, 700}, []float64{300, 700}
	throttleReferences(static, central, 500)
	if !slices.Equal(static, []float64{150, 350}) || !slices.Equal(central, []float64{300, 200}) {
		t.Errorf("got static %v and central %v, want half of each class, and the first class first", static, central)
	}
}

func TestTheUseOfAThrottlingOriginIsReportedButDoesNotAffectTheVerdict(t *testing.T) {
	p := fullScript(1000, 1)
	e, last := goodEvidence(&p), len(p.phases)-1
	seen := &e.origin.Phases[last+1]
	w := newWatcher(&p, nil, nil, time.Time{})
	for _, poll := range []FirstHalf{{7 * time.Second, 2500, 590}, {8 * time.Second, 3000, 600}, {16 * time.Second, 7000, 640}} {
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
	for _, want := range []string{"500/s. Without adapt it would throttle 50 %", "20.0 % in the first 8.0 s", "served 495/s and throttled 1.0 %", "ended at 480/s"} {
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

func TestTheDemoFailsIfAThrottlingOriginKeepsBreakingPages(t *testing.T) {
	p := fullScript(1000, 1)
	e := goodEvidence(&p)
	for _, s := range e.load.Streams {
		for _, page := range s.Pages {
			if page.Start() >= time.Minute {
				page[0].Outcome = load.Refused
			}
		}
	}
	if r := conclude(&p, e); r.OK() || !strings.Contains(r.Verdict, "pages BROKEN") {
		t.Errorf("got the verdict %q", r.Verdict)
	}
}

func TestTheReferencesLosePagesThatExceedTheOriginsBucket(t *testing.T) {
	p := fullScript(400, 1)
	admit := p.beforeOrigin(func(int, time.Duration) bool { return true })
	for _, c := range []struct {
		at   time.Duration
		want int
	}{{time.Second, 80}, {p.length() - time.Second, 50}} {
		got := 0
		for range 80 {
			if admit(0, c.at) {
				got++
			}
		}
		if got != c.want {
			t.Errorf("at %s: got %d of 80 requests served, want %d", c.at, got, c.want)
		}
	}
}

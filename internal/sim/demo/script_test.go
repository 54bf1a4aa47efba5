package demo

import (
	"math"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/load"
)

func sum(rates []float64) (s float64) {
	for _, r := range rates {
		s += r
	}
	return s
}

func TestTheScriptOffersAFloodAndACrowd(t *testing.T) {
	p := script(1000, 1)
	for i, want := range []struct {
		name                 string
		confirmed, uncleared float64
	}{{"calm", 150, 200}, {"flood", 150, 1700}, {"crowd", 300, 1700}} {
		ph := p.phases[i]
		if ph.name != want.name || math.Abs(sum(ph.rates[confirmed])-want.confirmed) > 1e-6 || math.Abs(sum(ph.rates[uncleared])-want.uncleared) > 1e-6 {
			t.Errorf("phase %d is %+v, want %+v", i, ph, want)
		}
	}
}

func TestTheVisitorsOfferTheRatesOfTheScript(t *testing.T) {
	p := script(1000, 20)
	streams := p.streams(make([]string, len(p.nodes)), 1)
	for i, n := range p.nodes {
		got, want := 0.0, 0.0
		for _, v := range streams[i].Visits {
			got += float64(len(v.Page))
		}
		for _, ph := range p.phases {
			want += ph.rates[confirmed][i] * ph.length.Seconds()
		}
		if math.Abs(got/want-1) > 0.15 {
			t.Errorf("%s: got %.0f requests, want about %.0f", n.name, got, want)
		}
	}
}

func TestTheBoundIsTheDocumentedOne(t *testing.T) {
	p := script(1000, 1)
	// The bound of a 1 s window is 1000/s * (1 s + 1 s of burst), plus one request for each of
	// the 10 token buckets. The second case adds 5 ms of variation in transit time.
	if got := p.bound(time.Second, 0); got != 2010 {
		t.Errorf("bound of 1 s = %d, want 2010", got)
	}
	if got := p.bound(100*time.Millisecond, 5*time.Millisecond); got != 1115 {
		t.Errorf("bound of 100 ms = %d, want 1115", got)
	}
}

func TestTheScriptIsALoadTheGeneratorTakes(t *testing.T) {
	for _, scale := range []float64{0.25, 1.0 / 3, 1, 3} {
		p := script(1000, scale)
		for _, ph := range p.phases {
			if ph.length%seriesBin != 0 || ph.length < 2*time.Second {
				t.Errorf("scale %g: phase %s of %v", scale, ph.name, ph.length)
			}
		}
		cfg := load.Config{Phases: p.loadPhases(), Streams: p.streams([]string{"127.0.0.1:1", "127.0.0.2:1", "127.0.0.3:1", "127.0.0.4:1", "127.0.0.5:1"}, 1)}
		if _, err := load.New(cfg); err != nil {
			t.Error(err)
		}
		if s := cfg.Streams[len(p.nodes)*uncleared+floodAt]; s.Name != "ams/uncleared" || s.URL != "http://127.0.0.1:1/uncleared/item" || s.Rates[1] < 1500 {
			t.Errorf("the flood is %+v", s)
		}
	}
}

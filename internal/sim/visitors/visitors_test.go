package visitors

import (
	"math"
	"reflect"
	"slices"
	"testing"
	"time"
)

func TestVisitsHaveTheRateAndPlacement(t *testing.T) {
	traffic := Traffic{Pages: Typical(), Rate: 300, Nodes: Zipf(3)}
	visits := traffic.Visits(1, time.Hour)
	requests, byNode := 0, make([]float64, 3)
	for _, v := range visits {
		requests += len(v.Page)
		byNode[v.Node]++
	}
	if rate := float64(requests) / 3600; math.Abs(rate-300) > 6 {
		t.Errorf("got %.1f requests/s, want 300", rate)
	}
	if ratio := byNode[0] / byNode[2]; math.Abs(ratio-3) > 0.15 {
		t.Errorf("the first node has %.2f times the visits of the third, want 3", ratio)
	}
	if !reflect.DeepEqual(visits, traffic.Visits(1, time.Hour)) {
		t.Error("the same seed gave other visits")
	}
}

func TestTypicalPagesAreInOrder(t *testing.T) {
	for _, p := range Typical() {
		if !slices.IsSorted(p) || len(p) < 8 || len(p) > 80 {
			t.Errorf("page of %d requests: %v", len(p), p)
		}
	}
}

func TestOneRefusalBreaksAPage(t *testing.T) {
	var tally Tally
	page := Even(10, time.Second)
	whole, broken, unfinished := tally.Begin(page), tally.Begin(page), tally.Begin(page)
	for i := range page {
		whole.End(true, time.Duration(i)*time.Millisecond)
		broken.End(i != 3, 0)
	}
	unfinished.End(true, time.Second)
	if got, want := tally.String(), "1 of 2 pages whole, 95.2 % of 21 requests served, p95 wait 9ms"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

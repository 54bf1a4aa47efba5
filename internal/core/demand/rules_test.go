package demand

import (
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
)

func TestANodeWithTheWholeLimitReportsRetriesBeyondIt(t *testing.T) {
	const limit = 20 * allocator.Unit
	alloc, err := allocator.New(allocator.Spec{Budget: limit, Weights: []int64{1}, Classes: []allocator.ClassSpec{{Name: "c", Reservation: limit}}})
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		fresh, repeats allocator.Rate // requests/s
		want           bool
	}{
		"retries within the limit":               {5, 10, false},
		"only new requests":                      {21, 0, false},
		"a flood of retries":                     {5, 20, true},
		"a flood of which a proxy admits a part": {21, 20, true},
	} {
		m := New(Config{Classes: 1, Limit: limit, Tick: 200 * time.Millisecond}, 0)
		m.classes[0].freshRate, m.classes[0].repeatRate = c.fresh*allocator.Unit, c.repeats*allocator.Unit
		m.Claim(0, alloc, 0, false)
		if got := m.Pressure.Repeats != nil; got != c.want {
			t.Errorf("%s: reports excess retries: got %v, want %v", name, got, c.want)
		}
	}
}

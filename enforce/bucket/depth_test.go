package bucket

import (
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
)

func TestABucketStoresItsBurstOrWhatItsRoleNeeds(t *testing.T) {
	sh := shape{burst: 2 * time.Second, largest: 10}
	for _, tc := range []struct {
		name        string
		rate        allocator.Rate // units a second
		as          role
		depth, kept int64 // units
	}{
		{"the burst, in any role", 100, role{lends: true, deep: true}, 200, 100},
		{"one request", 1, role{}, 10, 5},
		{"a lender keeps one request", 1, role{lends: true}, 20, 10},
		{"and no more if it is deep", 1, role{lends: true, deep: true}, 80, 10},
		{"nothing without a rate", 0, role{lends: true, deep: true}, 0, 0},
		{"but a tenant keeps its stored tokens", 0, role{tenant: true}, 20, 0},
		{"space to order a tenant's keys", 1, role{tenant: true, sorts: true}, 80, 5},
	} {
		ln := sh.line(tc.rate*allocator.Unit, point{}, tc.as)
		if got, want := [2]uint64{ln.cap, ln.kept}, [2]uint64{uint64(tc.depth * Unit), uint64(tc.kept * Unit)}; got != want {
			t.Errorf("%s: stores and keeps %v, want %v", tc.name, got, want)
		}
	}
	if got := (shape{burst: time.Hour, largest: MaxCost}).depth(MaxRate, role{deep: true}); got != capMax {
		t.Errorf("the largest bucket stores %d, want %d", got, uint64(capMax))
	}
}

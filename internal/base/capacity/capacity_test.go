package capacity

import (
	"math"
	"runtime/debug"
	"testing"
)

func TestBoundsFollowMemoryAndDescriptors(t *testing.T) {
	for _, c := range []struct {
		name                       string
		has                        Resources
		requests, plain, encrypted int
	}{
		{"a pod of the chart", Resources{512 << 20, 1 << 20}, 2048, 8192, 4096},
		{"a large machine", Resources{64 << 30, 1 << 20}, 262_144, 1 << 20, 1 << 19},
		{"few descriptors", Resources{64 << 30, 4000}, 1600, 1 << 20, 1 << 19},
		{"a tiny GOMEMLIMIT", Resources{16 << 20, 1 << 20}, 256, 1024, 1024},
		{"no known limits", Resources{math.MaxInt64, math.MaxUint64}, math.MaxInt32 / 2, math.MaxInt32, math.MaxInt32},
	} {
		got, want := [...]int{c.has.Requests(), c.has.Connections(false), c.has.Connections(true)}, [...]int{c.requests, c.plain, c.encrypted}
		if got != want {
			t.Errorf("%s: got %v, want %v", c.name, got, want)
		}
	}
}

func TestMemoryIsTheMachinesUnlessGOMEMLIMITIsLower(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(math.MaxInt64))
	machine := OfProcess().Memory
	if machine < 64<<20 || machine > 1<<50 {
		t.Fatalf("the machine has %d bytes", machine)
	}
	debug.SetMemoryLimit(int64(machine / 2))
	if got := OfProcess().Memory; got != machine/2 {
		t.Errorf("got %d, want %d", got, machine/2)
	}
}

func TestGroupsThatNeverReleaseLeaveSlotsForOthers(t *testing.T) {
	p := NewPool(1800)
	for i, c := range []struct {
		share Share
		want  int
	}{{Half, 900}, {Half, 450}, {Most, 400}, {Most, 45}} {
		var g Group
		got := 0
		for ; p.HasRoom(&g, c.share); got++ {
			p.Take(&g, 1)
		}
		if got != c.want {
			t.Errorf("group %d: got %d slots, want %d", i, got, c.want)
		}
	}
}

package capacity

import (
	"math"
	"runtime/debug"
	"testing"

	"github.com/KimMachineGun/automemlimit/memlimit"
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

func TestTheHeapIsLimitedByTheCgroupUnlessGOMEMLIMITIsSet(t *testing.T) {
	const pod, byUser = 100 << 20, 80 << 20
	limited := func() (uint64, error) { return pod, nil }
	unlimited := func() (uint64, error) { return 0, memlimit.ErrNoLimit }
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	for _, c := range []struct {
		name, variable string
		cgroup         memlimit.Provider
		before, want   int64
		memory         uint64 // from which the bounds follow
	}{
		{"a pod", "", limited, math.MaxInt64, 90 << 20, pod},
		{"a pod with GOMEMLIMIT", "80MiB", limited, byUser, byUser, byUser},
		{"a pod that turns it off", "off", limited, math.MaxInt64, math.MaxInt64, pod},
		{"no cgroup", "", unlimited, byUser, byUser, byUser},
	} {
		debug.SetMemoryLimit(c.before)
		limitHeap(c.variable, c.cgroup)
		if got := debug.SetMemoryLimit(-1); got != c.want {
			t.Errorf("%s: got the limit %d, want %d", c.name, got, c.want)
		}
		if got := within(c.cgroup).Memory; got != c.memory {
			t.Errorf("%s: got bounds for %d bytes, want %d", c.name, got, c.memory)
		}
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

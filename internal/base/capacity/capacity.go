// Package capacity derives the default bounds on requests in flight and on connections from the
// memory and the file descriptors that the process may use, and Go's memory limit from its cgroup.
// Sizes are in bytes.
//
// Everything is safe for concurrent use.
package capacity

import (
	"math"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"github.com/subak-io/subak/internal/base/fdlimit"
)

const (
	// RequestBytes is the memory that is set aside for a request in flight. A request that waits for
	// its backend uses about a third of it. The rest covers TLS on both sides, the buffer of a
	// streamed response, and garbage.
	RequestBytes = 128 << 10
	// connectionBytes is the memory of the process for each connection that a listener accepts. An
	// idle connection uses a quarter of it or less. TLS and HTTP/2 double both figures.
	connectionBytes = 64 << 10
	// The bounds never fall below these, because a small GOMEMLIMIT may only be meant to tune the
	// garbage collector. Package fdlimit still protects a process that has very few descriptors.
	requestsMin, connectionsMin = 256, 1024
)

// Resources are what a process may use.
type Resources struct{ Memory, Descriptors uint64 }

// OfProcess returns the current limits of this process. Its memory is the least of its cgroup's
// limit, GOMEMLIMIT and the machine's memory.
func OfProcess() Resources { return within(memlimit.FromCgroup) }

func within(cgroup memlimit.Provider) Resources {
	r := Resources{Memory: uint64(debug.SetMemoryLimit(-1)), Descriptors: fdlimit.Limit()}
	if bytes, err := cgroup(); err == nil && r.Memory == heapLimit(bytes) {
		r.Memory = math.MaxInt64 // LimitHeap has set it, and must not lower the bounds
	}
	for _, limit := range []memlimit.Provider{cgroup, memlimit.FromSystem} {
		if bytes, err := limit(); err == nil && bytes > 0 { // an error means that there is no such limit, or that it is hidden
			r.Memory = min(r.Memory, bytes)
		}
	}
	return r
}

// LimitHeap makes the garbage collector keep the process below its cgroup's memory limit, if there is
// one. goMemLimit is the value of GOMEMLIMIT, which takes precedence.
func LimitHeap(goMemLimit string) { limitHeap(goMemLimit, memlimit.FromCgroup) }

func limitHeap(goMemLimit string, cgroup memlimit.Provider) {
	if bytes, err := cgroup(); goMemLimit == "" && err == nil && bytes > 0 {
		debug.SetMemoryLimit(int64(heapLimit(bytes)))
	}
}

// heapLimit leaves a tenth for what the cgroup counts and Go does not, such as the program's code and
// the buffers of sockets.
func heapLimit(cgroupBytes uint64) uint64 { return min(cgroupBytes-cgroupBytes/10, math.MaxInt64) }

// Requests returns how many requests the process may forward at once. They get half of the memory,
// and four fifths of the descriptors, of which each needs two.
func (r Resources) Requests() int {
	return int(max(min(r.Memory/2/RequestBytes, r.Descriptors/5*2, math.MaxInt32/2), requestsMin))
}

// Connections returns how many connections a listener may keep open.
func (r Resources) Connections(tls bool) int {
	n := r.Memory / connectionBytes
	if tls {
		n /= 2
	}
	return int(max(min(n, math.MaxInt32), connectionsMin))
}

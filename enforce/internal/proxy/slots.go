package proxy

import (
	"fmt"
	"math"
	"net/http"
	"time"

	"github.com/subak-io/subak/internal/base/capacity"
)

// Every forwarded request holds slots of Deps.Slots, which all listeners of a node share. Unless
// Config.InFlight is set, those slots bound the memory and descriptors that a stalled backend can
// tie up. The requests of one class to one set of backends form a group of that pool.

const (
	// rankedGroups is the number of classes that have a group of their own. Lower classes share the
	// last one.
	rankedGroups = 8
	// A request takes a further slot for each headBytesPerSlot of its head, which is in memory
	// several times over.
	headBytesPerSlot = capacity.RequestBytes / 8
	// Heads are measured only while more than one slot in weighAbove is taken. The few requests
	// below that mark cannot exhaust the memory.
	weighAbove = 32
	// fullFaultFor is how long Faults reports that a request found no slot.
	fullFaultFor = 30 * time.Second
)

// slotGroups has the groups of one set of backends, by the rank of their class.
type slotGroups [rankedGroups]capacity.Group

func (g *slotGroups) of(class int) *capacity.Group { return &g[min(class, rankedGroups-1)] }

// CheckSlots returns a Problem if the node has no room for another request to p's backends. class is
// the rank of the request's class, with 0 the highest priority.
func (p *Proxy) CheckSlots(class int) *Problem {
	share := capacity.Half
	if class == 0 {
		share = capacity.Most
	}
	if p.cfg.InFlight > 0 || p.pool.Slots.HasRoom(p.pool.groups.of(class), share) {
		return nil
	}
	return p.overInFlight()
}

// inFlightMax bounds all requests between Arrive and Depart, also those that hold no slot yet
// because their bodies are still arriving.
func (p *Proxy) inFlightMax() int64 {
	if p.cfg.InFlight > 0 {
		return int64(p.cfg.InFlight)
	}
	return int64(p.pool.Slots.Size()) + int64(p.cfg.Concurrency.Queue)
}

// overInFlight counts a request that is refused because too many are in flight.
func (p *Proxy) overInFlight() *Problem {
	if p.counts[OverInFlight].Add(1); p.cfg.InFlight == 0 {
		p.fullUntil.Store(p.pool.Now() + int64(fullFaultFor))
	}
	return errInFlight
}

// slotFaults reports that the default bound has refused requests, because the operator has not
// chosen that bound and may not know it.
func (p *Proxy) slotFaults() []string {
	if until := p.fullUntil.Load(); until == 0 || p.pool.Now() >= until {
		return nil
	}
	return []string{fmt.Sprintf("requests get 503 because too many are in flight: this node's memory and file descriptors allow about %d; "+
		"fix: check whether a backend has stalled; otherwise give the node more of both, or set limits.in_flight", p.pool.Slots.Size())}
}

// heldSlots are the slots of one exchange.
type heldSlots struct{ class, n uint16 }

func (p *pool) takeSlots(r *http.Request, class int) heldSlots {
	n := 1
	if p.Slots.Taken() > p.Slots.Size()/weighAbove {
		n = min(n+HeadBytes(r)/headBytesPerSlot, math.MaxUint16)
	}
	p.Slots.Take(p.groups.of(class), n)
	return heldSlots{uint16(min(class, rankedGroups-1)), uint16(n)}
}

func (p *pool) releaseSlots(held heldSlots) {
	p.Slots.Release(p.groups.of(int(held.class)), int(held.n))
}

// HeadBytes returns the size of a request's head, with the overhead for each field that HTTP/2
// counts.
func HeadBytes(r *http.Request) int {
	const fieldBytes = 32
	n := len(r.Method) + len(r.RequestURI) + len(r.Host)
	for name, values := range r.Header {
		for _, v := range values {
			n += len(name) + len(v) + fieldBytes
		}
	}
	return n
}

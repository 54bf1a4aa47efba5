package proxy

import (
	"cmp"
	"math"
	"net/http"
	"time"

	"github.com/subak-io/subak/internal/base/capacity"
	"github.com/subak-io/subak/internal/base/fault"
)

// Every forwarded request holds slots of Deps.Slots, which all listeners of a node share. Unless
// Config.InFlight is set, those slots bound the memory and descriptors that a stalled backend can
// tie up. The requests of one class to one set of backends form a group of that pool.
//
// The domains of a CDN share their backends, and so their group. The same rule therefore applies again
// within it: a domain gets another slot only while it holds fewer than its group can still take.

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

// slotGroups counts the slots of one set of backends.
type slotGroups struct {
	byRank  [rankedGroups]capacity.Group
	domains capacity.Holders
}

func (g *slotGroups) of(class int) *capacity.Group { return &g.byRank[min(class, rankedGroups-1)] }

func shareOf(class int) capacity.Share {
	if class == 0 {
		return capacity.Most
	}
	return capacity.Half
}

// CheckSlots returns a Problem if the node has no room for another request to p's backends. class is
// the rank of the request's class, with 0 the highest priority.
func (p *Proxy) CheckSlots(class int) *Problem {
	if p.cfg.InFlight > 0 || p.pool.Slots.HasRoom(p.pool.groups.of(class), shareOf(class)) {
		return nil
	}
	return p.overInFlight()
}

// DomainHasRoom reports whether a domain may start another request to p's backends. The request must
// have arrived, and have passed CheckSlots.
func (p *Proxy) DomainHasRoom(class int, domain uint64) bool {
	share := p.domainShare(class)
	// The first test spares a flood the lock of its domain.
	return int64(p.pool.Slots.Taken()) < share || p.pool.groups.domains.Held(domain) < share
}

// domainShare returns the number of slots from which a domain gets no more.
func (p *Proxy) domainShare(class int) int64 {
	room := p.pool.Slots.Room(p.pool.groups.of(class), shareOf(class))
	if p.cfg.InFlight > 0 {
		room = int64(p.cfg.InFlight) - p.InFlight() + 1 // the request itself has been counted
	}
	return max(room, 1)
}

// fullDomain is a domain that has recently found no slot.
type fullDomain struct {
	name  string
	until int64 // when Faults stops reporting it
}

// RefuseDomain counts a request whose domain has no room. name is empty if the client has chosen
// it. The Problem closes the connection, because the domain's visitors would otherwise accumulate until
// they have all of the listener's connections. That does not apply to one that a proxy shares among domains.
func (p *Proxy) RefuseDomain(name []byte, viaProxy bool) *Problem {
	p.counts[OverInFlight].Add(1)
	until := p.pool.Now() + int64(fullFaultFor)
	if last := p.fullDomain.Load(); last == nil || until-last.until > int64(time.Second) {
		p.fullDomain.Store(&fullDomain{cmp.Or(string(name), "an unlisted host"), until})
	}
	problem := *errDomainFull
	problem.Last = !viaProxy
	return &problem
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
	p.counts[OverInFlight].Add(1)
	if p.cfg.InFlight == 0 {
		p.fullUntil.Store(p.pool.Now() + int64(fullFaultFor))
	}
	return errInFlight
}

// slotFaults reports that a bound has refused requests which the operator has not chosen, and may
// not know.
func (p *Proxy) slotFaults() (faults []fault.Fault) {
	if until := p.fullUntil.Load(); until != 0 && p.pool.Now() < until {
		faults = append(faults, fault.New("requests get 503 because too many are in flight: this node's memory and file descriptors allow about %d", p.pool.Slots.Size()).
			WithFix("check whether a backend has stalled; otherwise give the node more of both, or set limits.in_flight").WithID("in flight"))
	}
	if d := p.fullDomain.Load(); d != nil && p.pool.Now() < d.until {
		faults = append(faults, fault.New("requests for %s get 503 because it has its full share of the requests in flight", d.name).
			WithFix("check whether its origin has stalled; otherwise raise limits.in_flight"))
	}
	return faults
}

// Slots are the slots of one request. The zero value holds none.
type Slots struct {
	pool     *pool
	domain   uint64
	class, n uint16
}

// TakeSlots takes the slots of a request that has no domain, and has passed CheckSlots.
func (p *Proxy) TakeSlots(r *http.Request, class int) Slots {
	n := 1
	if p.pool.Slots.Taken() > p.pool.Slots.Size()/weighAbove {
		n = min(n+HeadBytes(r)/headBytesPerSlot, math.MaxUint16)
	}
	p.pool.Slots.Take(p.pool.groups.of(class), n)
	return Slots{pool: p.pool, class: uint16(min(class, rankedGroups-1)), n: uint16(n)}
}

// TakeDomainSlots takes the slots of a request if its domain has room, and otherwise none. It does both
// under the domain's lock, because a whole burst could pass a separate check before any of it is counted.
func (p *Proxy) TakeDomainSlots(r *http.Request, class int, domain uint64) (s Slots) {
	p.pool.groups.domains.Update(domain, func(held int64) int64 {
		if held < p.domainShare(class) {
			s = p.TakeSlots(r, class)
			s.domain = domain
		}
		return held + int64(s.n)
	})
	return s
}

// Held reports whether s holds any slots.
func (s *Slots) Held() bool { return s.pool != nil }

// Release frees the slots, if s holds any.
func (s *Slots) Release() {
	if !s.Held() {
		return
	}
	s.pool.Slots.Release(s.pool.groups.of(int(s.class)), int(s.n))
	if s.domain != 0 {
		s.pool.groups.domains.Update(s.domain, func(held int64) int64 { return held - int64(s.n) })
	}
	*s = Slots{}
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

package steering

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/subak-io/subak/allocator/steer"
	"github.com/subak-io/subak/enforce/route"
	"github.com/subak-io/subak/internal/adapt"
	"github.com/subak-io/subak/internal/base/varint"
)

// Package adapt estimates each backend's capacity. While a backend appears to be queueing, rows
// carry an extension field with four bytes for the listener, three for the backend, and the node's
// [adapt.Report].

const (
	// A backend counts as queueing once its delay reaches longQueue times its delay at half load.
	longQueue = 20
	// The ceiling is the upper bound on a backend's estimated capacity. Without a configured
	// capacity, it is defaultCeilingFactor times the budget's limit, so that the backend counts as
	// lightly loaded until it queues. If the listener has no budget either, it is the constant
	// unlimited.
	defaultCeilingFactor, unlimited = 4, 1e6
	// A capacity estimate is at least minRate per second, or minFraction of the ceiling if that is
	// less.
	minRate, minFraction = 1, 0.02
	// minCapacity is the lowest capacity estimate that is accepted from a peer, as a fraction of
	// the backend's maximum capacity (its ceiling).
	minCapacity = 0.25
	// maxAdaptRate keeps rates within the integer range of package adapt.
	maxAdaptRate = 1e9
	// Once the row's extension field has trackedMax bytes, no further capacity report is added. The
	// remaining backends are reported in later rows.
	trackedMax = 512
	// For countsFor after a peer's capacity report, the peer's traffic to that backend is assumed
	// to be included in this node's capacity estimate.
	countsFor = time.Second
)

// ceiling returns the upper bound on the capacity of backend j.
func (p *pool) ceiling(j int) float64 {
	switch {
	case p.Backends[j].Capacity > 0:
		return p.Backends[j].Capacity
	case p.budget != nil && p.budget.Doc.Spec.Budget > 0:
		return defaultCeilingFactor * perSecond(p.budget.Doc.Spec.Budget)
	}
	return unlimited
}

func (p *pool) newTracker(now int64, j int) *adapt.Tracker {
	return adapt.NewTracker(now, xxhash.Sum64String(fmt.Sprint(p.node.Name, p.node.Ledger.Incarnation(), now, j)))
}

// settings returns the capacity estimator's settings for backend j. The limit in these settings is
// the highest rate that the nodes would send, which is a little below the backend's capacity.
func (p *pool) settings(j int) adapt.Settings {
	maxAdmitted := steer.MaxUtilization * p.ceiling(j)
	return adapt.Settings{Limit: millionths(p.part * maxAdmitted), Written: millionths(maxAdmitted), Min: max(1, millionths(min(minRate/maxAdmitted, minFraction)))}
}

// estimatedFraction returns the estimated capacity of backend j, as a fraction of its ceiling.
func (p *pool) estimatedFraction(j int) float64 {
	return float64(p.meters[j].capacity.Factor(p.settings(j))) / adapt.One
}

func (p *pool) track(now int64, j int, elapsed float64, s *route.Sample) {
	m, reportedLoad := &p.meters[j], 0.0
	for i := range p.peers {
		if x := &p.peers[i]; x.standing == reporting && (x.id == p.node.ID || x.counts[j].active(now)) {
			reportedLoad += x.load[j]
		}
	}
	m.capacity.Tick(now, adapt.Tally{
		Length: duration(elapsed), Sent: int64(s.Sent), Answered: int64(s.Answered), Timed: int64(s.Timed), Least: s.Least, Sum: s.Sum,
		Load: millionths(p.load[j]), Reported: millionths(reportedLoad), Slack: duration(longQueue * m.queue.delay(p.ceiling(j))),
	}, p.settings(j))
}

func (s *Set) appendTracked(now int64, dst []byte) []byte {
	type backend struct {
		*pool
		j int
	}
	var busy []backend
	for _, p := range s.pools {
		for j := range p.meters {
			if p.meters[j].capacity.Busy(now) {
				busy = append(busy, backend{p, j})
			}
		}
	}
	for end, left := len(dst)+trackedMax, len(busy); left > 0 && len(dst) < end; left-- {
		s.turn = (s.turn + 1) % len(busy)
		b := busy[s.turn]
		dst = append(binary.BigEndian.AppendUint32(dst, b.layout.id), b.layout.backends[b.j][:]...)
		dst = b.meters[b.j].capacity.Report().Append(dst)
	}
	return dst
}

// readTracked processes a peer's capacity reports about this listener's backends.
func (p *pool) readTracked(now int64, x *peer, part []byte) {
	for len(part) > 0 {
		r := varint.Reader{Rest: part}
		listener, backend := uint32(r.Fixed(4)), r.Fixed(3)
		report, rest, ok := adapt.Parse(r.Rest)
		if !ok {
			p.node.CountDrop("adapt-malformed")
			return
		}
		j := slices.Index(p.layout.backends, [3]byte{byte(backend >> 16), byte(backend >> 8), byte(backend)})
		if listener == p.layout.id && j >= 0 && p.meters[j].capacity.Receive(now, uint64(x.id), report) {
			x.counts[j].raise(now, countsFor)
		}
		part = rest
	}
}

func millionths(x float64) int64             { return int64(min(x, maxAdaptRate) * adapt.One) }
func duration(seconds float64) time.Duration { return time.Duration(seconds * float64(time.Second)) }

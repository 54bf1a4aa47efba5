//go:build linux

package run

import (
	"time"

	"github.com/subak-io/subak/testbed/evidence"
)

// maxResponseAge is how long after its last response a node still counts as up.
const maxResponseAge = time.Second

// Series returns each node's samples in bins that begin at start. It leaves Offered, Admitted,
// Refused and Errors empty, since those come from the load generator. Each bin takes the last
// sample before its end. A node is up in a bin if, at the bin's end, it is running, is not paused,
// and has responded within the last second (or two status intervals, if that is longer).
func (s *Sampler) Series(start time.Time, bin time.Duration, bins, classes int) (all []evidence.Series) {
	for _, n := range s.nodes {
		series := blank(bins, classes)
		n.fill(&series, start, bin, max(maxResponseAge, 2*s.pace.Status), n.RanAt)
		all = append(all, series)
	}
	return all
}

func (n *sampledNode) fill(s *evidence.Series, start time.Time, bin, stale time.Duration, ran func(time.Time) bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	var p, u, m int // samples of each kind consumed so far
	for b := range s.Up {
		end := start.Add(time.Duration(b+1) * bin)
		for p < len(n.points) && !n.points[p].At.After(end) {
			p++
		}
		for u < len(n.usage) && !n.usage[u].at.After(end) {
			u++
		}
		for m < len(n.traffic) && !n.traffic[m].at.After(end) {
			m++
		}
		if p > 0 {
			last := &n.points[p-1]
			enter(s, b, last, ran(end) && !last.Got.Before(end.Add(-stale)))
		}
		if u > 0 {
			s.RSS[b], s.CPU[b] = n.usage[u-1].rss, n.usage[u-1].cpu
		}
		if m > 0 {
			s.GossipSent[b], s.GossipReceived[b] = n.traffic[m-1].sent, n.traffic[m-1].received
		}
	}
	for name, k := range n.counters {
		if k.of != nil {
			s.Counters[name] = k.earlier + k.now
		}
	}
}

// blank returns the series of a node that never ran.
func blank(bins, classes int) evidence.Series {
	s := evidence.Series{
		Up: make([]uint8, bins), Ready: make([]uint8, bins), Share: make([]float64, bins), Target: make([]float64, bins),
		Ceiling: make([]float64, bins),
		Demand:  make([][]float64, classes), Live: make([]int, bins), Digest: make([]string, bins), Epoch: make([]uint64, bins),
		GossipSent: make([]int64, bins), GossipReceived: make([]int64, bins), RSS: make([]int64, bins), CPU: make([]int64, bins),
		Counters: map[string]float64{},
	}
	for k := range s.Demand {
		s.Demand[k] = make([]float64, bins)
	}
	return s
}

func enter(s *evidence.Series, b int, p *Point, up bool) {
	s.Share[b] = p.Share
	s.Target[b] = p.Target
	s.Ceiling[b] = p.Ceiling
	s.Live[b] = p.Live
	s.Epoch[b] = p.Epoch
	for k := range s.Demand {
		if k < len(p.Demand) {
			s.Demand[k][b] = p.Demand[k]
		}
	}
	if !up {
		return
	}
	s.Up[b], s.Digest[b] = 1, p.Digest
	if p.Ready {
		s.Ready[b] = 1
	}
}

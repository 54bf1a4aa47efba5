package steering

import (
	"math"
	"time"

	"github.com/subak-io/subak/enforce/route"
)

// A sticky key must reach the same backend through every node. Measured latencies never agree
// between nodes, so they must not decide among replicas: the healthy backends that are about
// equally near. Those share their keys by their configured capacities, which all nodes know.

const (
	// sameRegion is how much further than the nearest backend a replica may be. Zones of a region
	// are a few milliseconds apart.
	sameRegion = 20 * time.Millisecond
	// A backend is strained from this reported utilization on, or if it has answered nothing for
	// strainedSilence and ten times its usual latency.
	strainedUtilization, strainedSilence = 0.9, 2 * time.Second
	// strainLasts keeps keys from moving back as soon as their leaving has helped.
	strainLasts = 10 * time.Second
)

// findReplicas judges distance by probes, because the time of an answer depends on the request.
func (p *pool) findReplicas(now int64) (replicas route.Set) {
	if !p.Sticky {
		return 0
	}
	distance, nearest := p.scratch, math.Inf(1)
	for j, b := range p.Backends {
		m := &p.meters[j]
		if m.isStrained(now) {
			m.strained.raise(now, strainLasts)
		}
		if distance[j] = math.Inf(1); m.Usable() && !m.strained.active(now) {
			distance[j] = m.probes.minimum() + b.Penalty.Seconds()
		}
		nearest = min(nearest, distance[j])
	}
	for j, d := range distance {
		if d < nearest+sameRegion.Seconds() {
			replicas |= 1 << j
		}
	}
	return replicas
}

func (m *meter) isStrained(now int64) bool {
	silence := time.Duration(now - m.stuckSince).Seconds()
	return m.overloaded > 0 || m.lowered || m.errors > manyErrors ||
		m.reported.active(now) && m.utilization >= strainedUtilization ||
		silence > strainedSilence.Seconds()+10*m.responses.minimum()
}

// levelLatencies gives all replicas the least of their latencies, so that the market plans, and
// allots, what their keys will bring.
func (p *pool) levelLatencies() {
	minLatency := math.Inf(1)
	for j, latency := range p.own.latency {
		if p.replicas.Has(j) {
			minLatency = min(minLatency, latency)
		}
	}
	for j := range p.own.latency {
		if p.replicas.Has(j) {
			p.own.latency[j] = minLatency
		}
	}
}

// levelled returns the weights in force: the replicas' part is divided by their capacities.
func (p *pool) levelled() []float64 {
	weights := p.weights
	if weights == nil && p.Sticky && !p.Exported {
		weights = p.plan.Split
	}
	if weights == nil {
		return nil
	}
	var part, capacity float64
	for j, share := range p.shares {
		if p.replicas.Has(j) {
			part, capacity = part+weights[j], capacity+share
		}
	}
	p.inForce = append(p.inForce[:0], weights...)
	for j, share := range p.shares {
		if p.replicas.Has(j) {
			p.inForce[j] = part * share / capacity
		}
	}
	return p.inForce
}

package steering

import (
	"math"
	"time"

	"github.com/subak-io/subak/enforce/route"
)

// A sticky key must reach the same backend through every node. Measured latencies differ between
// nodes, so they must not decide among replicas, which are the healthy backends at about the same
// distance. Replicas divide their keys by configured capacity, which is the same at all nodes.

const (
	// sameRegion is how much more latency than the nearest backend a backend may have and still
	// share the sticky keys. Zones of a region are a few milliseconds apart.
	sameRegion = 20 * time.Millisecond
	// A backend is strained if its reported utilization is at least strainedUtilization, or if it
	// has not responded for strainedSilence plus ten times its usual latency.
	strainedUtilization, strainedSilence = 0.9, 2 * time.Second
	// strainLasts is how long a backend stays marked as strained (close to overload), so that
	// sticky keys do not move back as soon as its load drops.
	strainLasts = 10 * time.Second
)

// findReplicas returns the healthy backends that are about as near as the nearest one. It measures
// distance by probes, because the latency of a real response depends on the request.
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
		distance[j] = math.Inf(1)
		if m.Usable() && !m.strained.active(now) {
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
	reportsHighLoad := m.reported.active(now) && m.utilization >= strainedUtilization
	unresponsive := silence > strainedSilence.Seconds()+10*m.responses.minimum()
	return m.overloaded > 0 || m.lowered || m.errors > manyErrors || reportsHighLoad || unresponsive
}

// levelLatencies gives all replicas (the healthy backends at about the same distance) the lowest
// latency among them. Sticky keys are spread over replicas regardless of latency, so the solver
// must treat them as equally near to predict their load.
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

// levelled returns the routing weights to put in force. It takes the combined weight of the
// replicas (the healthy backends at about the same distance), and divides it among them in
// proportion to their configured capacities.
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

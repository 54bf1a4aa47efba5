package tenants

// Moving averages decay too slowly for a tenant that switches nodes: its weight would stay at a
// node that it has stopped using. So a node reports when a tenant's requests have stopped, and that
// demand is then attributed to the nodes that the tenant still uses.

// presence distinguishes a tenant that has left this node from one that sends in batches.
type presence struct {
	silence float64 // seconds since the last reading with requests
	missed  float64 // requests that were expected in that time
	pause   float64 // seconds between its batches; 0 if it sends none
}

func (p *presence) wait(seconds, perSecond float64) {
	p.silence += seconds
	p.missed += seconds * perSecond
}

// resume records that the tenant's requests have arrived again. If the gap lasted no longer than
// about the bucket's burst duration, the tenant is treated as sending in batches rather than as
// having left the node, because the bucket stores its share during such a gap.
func (p *presence) resume(burst float64, wasSilent bool) {
	if wasSilent {
		if p.pause = p.silence; p.pause > pauseBursts*burst {
			p.pause = 0
		}
	}
	p.silence, p.missed = 0, 0
}

func (x *tenant) stopped() bool {
	// A tenant that is already moving between nodes needs only half the evidence.
	tooManyMissed := x.missed >= silentRequests || x.moving > 0 && x.missed >= silentRequests/2
	return tooManyMissed && x.silence > pauseMargin*x.pause // longer than a pause between its batches
}

// move is a tenant's demand at the nodes that it has left, divided by its demand at the other
// nodes. It is 0 if the tenant has left no node, or all nodes.
type move float64

func (x *tenant) move() move {
	var left, staying float64
	add := func(requested float64, silent bool) {
		if silent {
			left += requested
		} else {
			staying += requested
		}
	}
	add(x.requested, x.silent)
	for _, r := range x.reports {
		add(r.requested, r.silent)
	}
	if staying == 0 {
		return 0
	}
	return move(left / staying)
}

// demand returns the tenant's effective demand at one node, after the demand at nodes that it has
// left is redistributed.
func (m move) demand(requested float64, silent bool) float64 {
	if silent && m > 0 {
		return 0
	}
	return requested * float64(1+m)
}

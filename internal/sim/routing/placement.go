package routing

import (
	"fmt"

	"gonum.org/v1/gonum/floats"

	"github.com/subak-io/subak/allocator/steer"
)

// Placement is the optimal assignment of a network's mean demand to its backends.
type Placement struct {
	Demand    float64         `json:"demand"`
	Admitted  float64         `json:"admitted"`
	Latency   float64         `json:"latency_seconds"`
	Backends  []BackendLoad   `json:"backends"`
	Locations []LocationSplit `json:"locations"`
}

// BackendLoad is one backend of a Placement.
type BackendLoad struct {
	Name     string  `json:"name"`
	Capacity float64 `json:"capacity"`
	Load     float64 `json:"load"`
	Delay    float64 `json:"delay_seconds"`
	Price    float64 `json:"price_seconds"`
}

// LocationSplit is one location of a Placement. Flow is in the order of the backends.
type LocationSplit struct {
	Name     string    `json:"name"`
	Admitted float64   `json:"admitted"`
	Latency  float64   `json:"latency_seconds"`
	Flow     []float64 `json:"flow"`
}

// Place computes the optimal routing of a network's mean demand. It first drops any demand beyond
// what the backends may admit.
func Place(n *Network) (*Placement, error) {
	p := n.Problem()
	out := &Placement{Demand: n.Demand(), Admitted: min(n.Demand(), steer.Admissible(p.Backends))}
	floats.Scale(out.Admitted/out.Demand, p.Rate)
	best, err := p.Optimum()
	if err != nil {
		return nil, err
	}
	out.Latency = p.MeanDelay(best.Flow)
	for j, load := range p.Loads(best.Flow) {
		b := n.Backends[j]
		if load > steer.Knee*b.Capacity {
			return nil, fmt.Errorf("backend %s would be at %.0f %% of its capacity, because its locations have no usable route to the others; fix: add routes or capacity",
				b.Name, 100*load/b.Capacity)
		}
		out.Backends = append(out.Backends, BackendLoad{b.Name, b.Capacity, load, b.Delay(load), b.Price(load)})
	}
	for i, latency := range p.SourceDelays(best.Flow) {
		out.Locations = append(out.Locations, LocationSplit{n.Locations[i].Name, p.Rate[i], latency, best.Flow[i]})
	}
	return out, nil
}

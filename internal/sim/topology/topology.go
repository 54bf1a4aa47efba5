// Package topology defines node locations and the network delays between them, for the emulated
// network, the simulators and the contention scenarios.
//
// # Model
//
// A [Place] is one point of presence. A [Topology] is a list of places and the one-way delay
// between each pair. The delays are computed from coordinates by [Delay], or read from a table of
// measured round trips by [FromCSV].
//
// Coordinates are degrees north and east, and distances are kilometres. Delays are one-way unless a
// name says RTT. Weights have no unit: a place's base share is the budget times its weight divided
// by the sum of all weights.
//
// # Invariants
//
// A topology has 2 to [MaxPlaces] places with distinct names and weights of at least 1. OneWay is
// square, zero on the diagonal, and between 1 µs and half of [MaxRTT] elsewhere. The built-in
// topologies have the same delays on every CPU, because results are rounded to a microsecond, which
// is far coarser than floating-point differences between CPUs.
//
// All functions are safe for concurrent use, and all but [Find], which may read a file, are pure. A
// Topology must not be modified while other goroutines read it.
package topology

import (
	"math"
	"slices"
	"time"
)

// Regions of the built-in places. A CSV may name others.
const (
	Europe       = "europe"
	NorthAmerica = "north-america"
	SouthAmerica = "south-america"
	Asia         = "asia"
	Oceania      = "oceania"
)

// MaxPlaces and MaxRTT bound what a CSV may hold.
const (
	MaxPlaces = 64
	MaxRTT    = 10 * time.Second
)

// Place is where a node is.
type Place struct {
	Name        string
	North, East float64       // degrees
	Weight      int64         // at least 1
	Offset      time.Duration // of local standard time from UTC, -12 h to +14 h
	Region      string        // part of the world; empty for unknown
}

// Topology is a set of places and how far apart they are.
type Topology struct {
	Name   string
	Places []Place
	// OneWay is the delay from place i to place j as OneWay[i][j].
	OneWay [][]time.Duration
	// Warnings point out values in the file that may be mistakes.
	Warnings []string `json:"-"`
}

// Kilometres is the great-circle distance (haversine, mean radius of the Earth),
// 0 to about 20,015.
func Kilometres(a, b Place) float64 {
	const radius, degree = 6371, math.Pi / 180
	half := func(x float64) float64 { s := math.Sin(x / 2); return s * s }
	h := half((a.North-b.North)*degree) + math.Cos(a.North*degree)*math.Cos(b.North*degree)*half((a.East-b.East)*degree)
	return 2 * radius * math.Asin(math.Sqrt(min(1, h)))
}

// Delay is the one-way time between two places: 200 km per ms in fibre, over 1.5 times the
// great-circle distance, plus 1 ms for the last mile.
func Delay(a, b Place) time.Duration {
	us := math.Round(Kilometres(a, b) * 1.5 / 200 * 1000)
	return time.Duration(us)*time.Microsecond + time.Millisecond
}

// fromCoordinates returns a topology whose delays are computed by [Delay].
func fromCoordinates(name string, places []Place) Topology {
	t := Topology{Name: name, Places: places, OneWay: square(len(places))}
	for i, a := range places {
		for j, b := range places {
			if i != j {
				t.OneWay[i][j] = Delay(a, b)
			}
		}
	}
	return t
}

func square(n int) [][]time.Duration {
	m := make([][]time.Duration, n)
	for i := range m {
		m[i] = make([]time.Duration, n)
	}
	return m
}

// MaxRTT is the round trip of the two places that are farthest apart.
func (t Topology) MaxRTT() (rtt time.Duration) {
	for i := range t.OneWay {
		for j := range t.OneWay[i] {
			rtt = max(rtt, t.OneWay[i][j]+t.OneWay[j][i])
		}
	}
	return rtt
}

// Index returns the position of the named place, or -1 if there is none.
func (t Topology) Index(name string) int { return slices.Index(t.Names(), name) }

// Names returns the names of the places, in order.
func (t Topology) Names() []string {
	names := make([]string, len(t.Places))
	for i := range names {
		names[i] = t.Places[i].Name
	}
	return names
}

// Weights returns the weights of the places, in order.
func (t Topology) Weights() []int64 {
	weights := make([]int64, len(t.Places))
	for i := range weights {
		weights[i] = t.Places[i].Weight
	}
	return weights
}

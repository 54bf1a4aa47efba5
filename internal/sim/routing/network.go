package routing

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"

	"github.com/subak-io/subak/allocator/steer"
	"github.com/subak-io/subak/internal/base/csvfile"
	"github.com/subak-io/subak/internal/base/yamlfile"
	"github.com/subak-io/subak/internal/sim/topology"
)

const (
	// DefaultLoad is the total demand as a fraction of the backends' capacity, if the input
	// specifies no demand.
	DefaultLoad = 0.7
	// DefaultService is the time that an idle backend takes for a request.
	DefaultService = 0.010
	// localRTT is the round-trip time between a location and a backend at the same place, in
	// seconds. A topology does not specify that time.
	localRTT = 0.001
)

// Location is a source of traffic.
type Location struct {
	Name   string
	Demand float64
	// UTC is the offset of the location's local time from UTC, in hours.
	UTC float64
	// RTT is the round-trip time to each of Network.Places, or +Inf if there is no route.
	RTT []float64
}

// Backend is an origin at a place.
type Backend struct {
	Name, Place string
	steer.Backend
}

// Network describes the locations that send traffic, the backends, and the routes between them. It
// is built in, read from a user's files, or derived by a what-if [Change]. Rates are requests per
// second and times are seconds.
type Network struct {
	Locations []Location
	// Places are where backends can be.
	Places   []string
	Backends []Backend
	// weighted is set while the locations' demands are relative weights, not yet scaled to rates.
	weighted bool
	// even is set if all demands are equal because the input had no demand column.
	even bool
}

// FromTopology returns a network without backends, in which every place is a location.
func FromTopology(t topology.Topology) *Network {
	n := &Network{Places: t.Names(), weighted: true}
	for i, p := range t.Places {
		l := Location{Name: p.Name, Demand: float64(p.Weight), UTC: p.Offset.Hours()}
		for _, oneWay := range t.OneWay[i] {
			l.RTT = append(l.RTT, 2*oneWay.Seconds())
		}
		l.RTT[i] = math.Inf(1)
		l.RTT[i] = min(localRTT, slices.Min(l.RTT))
		n.Locations = append(n.Locations, l)
	}
	return n
}

// Cities is the built-in network: 22 cities and five backends.
func Cities() *Network {
	n := FromTopology(topology.Cities22())
	n.Backends = []Backend{backendAt("iad", 30_000), backendAt("fra", 20_000), backendAt("sjc", 20_000), backendAt("sin", 15_000), backendAt("nrt", 15_000)}
	n.scaleDemand(DefaultLoad * n.Capacity())
	return n
}

// LargeNetwork has 15 locations around each of the 22 cities, backends in 20 of them, and a load of 0.6.
func LargeNetwork() *Network {
	random, cities := rand.New(rand.NewPCG(330, 20)), topology.Cities22()
	n := &Network{Places: cities.Names()}
	for _, name := range n.Places[:20] {
		n.Backends = append(n.Backends, backendAt(name, float64(25_000+1000*random.IntN(51))))
	}
	for _, city := range cities.Places {
		for k := range 15 {
			spot := topology.Place{North: city.North + 4*random.NormFloat64(), East: city.East + 6*random.NormFloat64()}
			l := Location{Name: fmt.Sprint(city.Name, k+1), Demand: float64(city.Weight) * math.Exp(random.NormFloat64()), UTC: city.Offset.Hours()}
			for _, to := range cities.Places {
				l.RTT = append(l.RTT, 2*topology.Delay(spot, to).Seconds())
			}
			n.Locations = append(n.Locations, l)
		}
	}
	n.scaleDemand(0.6 * n.Capacity())
	return n
}

func backendAt(place string, capacity float64) Backend {
	return Backend{place, place, steer.Backend{Capacity: capacity, Base: DefaultService, Queue: steer.DefaultQueue}}
}

// Capacity returns the total capacity of the backends, in requests/s.
func (n *Network) Capacity() (sum float64) {
	for _, b := range n.Backends {
		sum += b.Capacity
	}
	return sum
}

// Demand returns the total demand of the locations, in requests/s.
func (n *Network) Demand() (sum float64) {
	for _, l := range n.Locations {
		sum += l.Demand
	}
	return sum
}

func (n *Network) scaleDemand(total float64) {
	factor := total / n.Demand()
	for i := range n.Locations {
		n.Locations[i].Demand *= factor
	}
	n.weighted = false
}

// Problem returns the network as input for the solvers of package steer. The caller may modify the
// result.
func (n *Network) Problem() *steer.Problem {
	p := &steer.Problem{Delay: steer.Matrix(len(n.Locations), len(n.Backends))}
	for _, l := range n.Locations {
		p.Rate = append(p.Rate, l.Demand)
	}
	for j, b := range n.Backends {
		p.Backends = append(p.Backends, b.Backend)
		place := slices.Index(n.Places, b.Place)
		for i, l := range n.Locations {
			p.Delay[i][j] = l.RTT[place]
		}
	}
	return p
}

// check returns an error if the network cannot be simulated.
func (n *Network) check() error {
	if len(n.Backends) == 0 || len(n.Backends) > MaxBackends {
		return fmt.Errorf("there are %d backends with capacity; fix: keep 1 to %d", len(n.Backends), MaxBackends)
	}
	if !(n.Demand() > 0) {
		return yamlfile.Wrong("no location has any demand", "give one a demand above 0")
	}
	for i, routes := range n.Problem().Delay {
		if math.IsInf(slices.Min(routes), 1) {
			return fmt.Errorf("%s has no route to any backend; fix: give it a round trip to one", n.Locations[i].Name)
		}
	}
	return nil
}

// LocationNames returns the names of the locations, in order.
func (n *Network) LocationNames() (names []string) {
	for _, l := range n.Locations {
		names = append(names, l.Name)
	}
	return names
}

// BackendNames returns the names of the backends, in order.
func (n *Network) BackendNames() (names []string) {
	for _, b := range n.Backends {
		names = append(names, b.Name)
	}
	return names
}

// find returns the position of a name that a user wrote.
func find(kind, name string, names []string) (int, error) {
	if i := csvfile.NewIndex(names).Find(name); i >= 0 {
		return i, nil
	}
	return 0, yamlfile.Wrong(fmt.Sprintf("there is no %s %s", kind, csvfile.Quote(name)), yamlfile.Suggestion(name, names))
}

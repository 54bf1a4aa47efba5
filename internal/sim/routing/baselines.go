package routing

import (
	"math"
	"math/rand/v2"

	"gonum.org/v1/gonum/floats"

	"github.com/subak-io/subak/allocator/steer"
)

// weighted is a router that splits each location's traffic by weights.
type weighted struct {
	weights [][]float64
	update  func(t int, flow, weights [][]float64)
}

func (w *world) matrix() [][]float64 {
	return steer.Matrix(len(w.ticks[0].Rate), len(w.ticks[0].Backends))
}

func (r weighted) observe(t int, flow [][]float64) { r.update(t, flow, r.weights) }

func (r weighted) route(i int, rate float64, into []float64) {
	floats.ScaleTo(into, rate/floats.Sum(r.weights[i]), r.weights[i])
}

// hosts returns each backend's fraction of the total capacity that location i can reach.
func (m tickState) hosts(i int) []float64 {
	hosts := capacities(m.Problem)
	for j, d := range m.Delay[i] {
		if math.IsInf(d, 1) {
			hosts[j] = 0
		}
	}
	floats.Scale(1/floats.Sum(hosts), hosts)
	return hosts
}

func nearest(w *world) router {
	return weighted{w.matrix(), func(t int, _, weights [][]float64) {
		for i, row := range weights {
			clear(row)
			row[floats.MinIdx(w.ticks[t].measured[i])] = 1
		}
	}}
}

func static(w *world) router {
	return weighted{w.matrix(), func(t int, _, weights [][]float64) {
		for i := range weights {
			weights[i] = w.ticks[t].hosts(i)
		}
	}}
}

// waterfall models a central controller that fills backends, shortest routes first, until their
// utilization reaches the parameter full. If the demand does not fit, all backends are overfilled
// equally. The controller's load reports are as stale as a node's gossip rows, and its decisions
// take effect immediately.
func waterfall(full float64) func(*world) router {
	return func(w *world) router {
		newest, random := make([]int, len(w.ticks[0].Rate)), rand.New(rand.NewPCG(w.seed, 2))
		return weighted{w.matrix(), func(t int, _, weights [][]float64) {
			w.receiveRows(t, newest, random)
			left, spare := make([]float64, len(weights)), capacities(w.ticks[t].Problem)
			for i, tick := range newest {
				left[i] = w.ticks[tick].Rate[i]
			}
			floats.Scale(max(full, floats.Sum(left)/floats.Sum(spare)), spare)
			n := len(spare)
			for _, k := range ascending(len(left)*n, func(k int) float64 { return w.ticks[newest[k/n]].measured[k/n][k%n] }) {
				i, j := k/n, k%n
				weights[i][j] = min(left[i], spare[j])
				left[i] -= weights[i][j]
				spare[j] -= weights[i][j]
			}
			// Spread any unassigned demand over the backends in proportion to their capacity, since
			// a location may have no route to those with spare capacity. The tiny constant keeps
			// the weights of a location without demand from all being zero.
			for i, row := range weights {
				floats.AddScaled(row, left[i]+1e-12, w.ticks[t].hosts(i))
			}
		}}
	}
}

// loadAware is Envoy's load_aware_locality policy with the nearest backend as the local
// locality. Utilization arrives with every response, and proxies update at different ticks.
func loadAware(threshold float64, period int, smoothing float64) func(*world) router {
	return func(w *world) router {
		seen := w.matrix()
		return weighted{w.matrix(), func(t int, flow, weights [][]float64) {
			m := w.ticks[t]
			now, alpha := utilizations(m.Problem, flow), 1-math.Exp(-float64(period)*Tick/smoothing)
			for i := range weights {
				if t == 0 {
					copy(seen[i], now)
				} else if (t+i)%period != 0 {
					continue
				}
				for j, u := range now {
					seen[i][j] += alpha * (min(u, 1) - seen[i][j])
				}
				weights[i] = localityWeights(m.hosts(i), seen[i], floats.MinIdx(w.ticks[0].Delay[i]), threshold)
			}
		}}
	}
}

// localityWeights returns the backend weights of Envoy's load-aware policy. While the local
// backend's utilization is at most threshold above the mean of the others, it gets all traffic
// except for 3 % of probes. Otherwise traffic is split by spare capacity.
func localityWeights(hosts, utilization []float64, local int, threshold float64) []float64 {
	const probes = 0.03
	weights, remote := make([]float64, len(hosts)), 1-hosts[local]
	for j, u := range utilization {
		weights[j] = hosts[j] * max(0, 1-u)
	}
	if remote < 1e-12 || floats.Sum(weights) == 0 {
		return hosts
	}
	if others := (floats.Dot(hosts, utilization) - hosts[local]*utilization[local]) / remote; utilization[local] <= others+threshold {
		floats.ScaleTo(weights, probes/remote, hosts)
		weights[local] = 1 - probes
	}
	return weights
}

// leastLatency models power-of-two-choices balancing: each request draws two hosts and goes to the
// one with the lower product of smoothed latency and requests in flight. This method reacts to
// every request, so unlike the others it is simulated in short rounds within each tick.
func leastLatency(decay float64) func(*world) router {
	const rounds, hostsEach = 10, 10
	return func(w *world) router {
		smoothed := w.matrix()
		inFlight := w.matrix()
		recent := w.ticks[0].ByCapacity()
		random := rand.New(rand.NewPCG(w.seed, 3))
		return weighted{w.matrix(), func(t int, _, weights [][]float64) {
			m := w.ticks[t+1]
			for round := range rounds {
				atBackend := backendDelays(m.Problem, recent)
				alpha := max(1-math.Exp(-Tick/rounds/decay), 1/float64(t*rounds+round+1))
				for i, row := range weights {
					if round == 0 {
						clear(row)
					}
					hosts, worse := m.hosts(i), 1.0
					for _, j := range ascending(len(row), func(j int) float64 {
						if hosts[j] == 0 {
							return math.Inf(1)
						}
						return smoothed[i][j] * (1 + inFlight[i][j]/(hosts[j]*hostsEach*float64(len(row))))
					}) {
						// won is the probability that backend j has the better of two random hosts:
						// both hosts are at j or at worse backends, but not both at worse ones.
						won, latency := hosts[j]*(2*worse-hosts[j]), m.Delay[i][j]+atBackend[j]
						worse -= hosts[j]
						row[j] += won
						recent[i][j] += (won*m.Rate[i] - recent[i][j]) / 3
						smoothed[i][j] += alpha * (w.measure(latency, random) - smoothed[i][j])
						inFlight[i][j] += min(1, Tick/rounds/latency) * (won*m.Rate[i]*latency - inFlight[i][j])
					}
				}
			}
		}}
	}
}

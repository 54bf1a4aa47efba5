package steering

import (
	"math"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/model/api"
)

const (
	// A backend raises an alarm below lowCapacity of its configured capacity, and after
	// longOverload seconds above its capacity.
	lowCapacity, longOverload = 0.8, 3
	longSilence               = 30 * time.Second
	millis                    = 1000
)

// Status describes the steered listeners. withNodes adds each node's load and latency to each
// backend.
func (s *Set) Status(now int64, withNodes bool) (all []api.SteeredListener) {
	for _, p := range s.pools {
		if p.plan == nil {
			continue
		}
		l := api.SteeredListener{
			Name: p.Name, Method: p.Method.String(), Rate: p.own.rate, Admissible: p.admissible(), Reachable: p.part,
			SpreadMillis: millis * p.plan.Spread, Refused: p.refused,
		}
		for j := range p.Backends {
			l.Backends = append(l.Backends, p.backendStatus(now, j))
		}
		for i := range p.peers {
			if x := &p.peers[i]; withNodes && x.standing == reporting {
				l.Nodes = append(l.Nodes, p.nodeStatus(x))
			}
		}
		all = append(all, l)
	}
	return all
}

func (p *pool) backendStatus(now int64, j int) api.SteeredBackend {
	b, m := p.view.Backends[j], &p.meters[j]
	s := api.SteeredBackend{
		Name: p.Backends[j].Name, Up: m.Usable(), Problem: p.problem(now, j).String(),
		Configured: p.Backends[j].Capacity, Capacity: b.Capacity, Load: p.load[j], OtherLoad: p.view.Other[j],
		PriceMillis: shown(p.plan.Price[j]), QueueMillis: millis * b.Queue, LatencyMillis: shown(p.own.latency[j]),
		PenaltyMillis: millis * p.Backends[j].Penalty.Seconds(), Weight: p.plan.Split[j], Allotment: p.plan.Allotment[j], Sent: m.sent,
	}
	if b.Capacity > 0 {
		s.Utilization = p.plan.Load[j] / b.Capacity
	}
	if m.reported.active(now) {
		s.Utilization, s.Reports = m.utilization, true
	}
	if (p.Sticky || p.Exported) && p.inForce != nil {
		s.Weight = p.inForce[j]
	}
	return s
}

func (p *pool) nodeStatus(x *peer) api.SteeringNode {
	s := api.SteeringNode{Name: p.node.Dir.Name(x.id), Load: slices.Clone(x.load)}
	for _, latency := range x.latency {
		s.LatencyMillis = append(s.LatencyMillis, shown(latency))
	}
	return s
}

// shown converts to milliseconds, with -1 for infinity, which JSON lacks.
func shown(seconds float64) float64 {
	if math.IsInf(seconds, 1) {
		return -1
	}
	return millis * seconds
}

// problem describes what is wrong with backend j, in words that complete the sentence "backend NAME
// ...". It is zero for a healthy backend.
func (p *pool) problem(now int64, j int) fault.Fault {
	m, configured := &p.meters[j], p.Backends[j].Capacity
	switch capacity := p.view.Backends[j].Capacity / p.part; {
	case m.looped.active(now):
		return fault.New("leads back to this listener (508)").WithFix("correct its url, or the DNS name in it")
	case m.Down != "" && !slices.ContainsFunc(p.meters, func(m meter) bool { return m.Down == "" }):
		return fault.New("is down, like all others, because %s", m.Down).
			WithFix("bring it back, or correct the probe; any backend that accepts connections still gets requests").WithID("all down")
	case m.Down != "":
		return fault.New("gets no requests because %s", m.Down).WithFix("bring it back, or remove it from the file").WithID("down")
	case m.Failing:
		return fault.New("is avoided because it keeps answering 429 or 5xx, or sends no valid answers").WithFix("see its log and this node's")
	case now-m.stuckSince > int64(longSilence):
		return fault.New("accepts requests but has stopped answering").WithFix("restart it, and set probe.path to eject it sooner")
	case m.erring.active(now):
		return fault.New("fails more than a tenth of its requests, so other backends are preferred").WithFix("see its log, and lower its capacity if it is overloaded")
	case m.badReport.active(now):
		return fault.New("sends a load report that is ignored because %s", m.reportError).WithFix("correct the report, or set load_metric").WithID("bad report")
	case m.noReport.active(now):
		return fault.New("answers without the load report that load_metric asks for, so its load is only estimated").
			WithFix("make it send reports (vLLM sends none with streamed answers), or remove load_metric")
	case capacity < lowCapacity*configured:
		return fault.New("queues up below its capacity of %s and counts as %s for now", rate(configured), rate(capacity)).WithFix("repair it, or lower its capacity").WithID("queues")
	case m.overloaded > longOverload:
		return fault.New("is overloaded").WithFix("add capacity, lower the limit, or stop traffic that bypasses the nodes")
	}
	return fault.Fault{}
}

// Alarms returns at most one alarm of each kind.
func (s *Set) Alarms(now int64) []api.Alarm {
	var backends, capacity []fault.Fault
	for _, p := range s.pools {
		if p.plan == nil {
			continue
		}
		for j, b := range p.Backends {
			if problem := p.problem(now, j); !problem.IsZero() {
				backends = append(backends, problem.WithPrefix("backend %s of listener %s ", b.Name, p.Name))
			}
		}
		if names := p.differing(); len(names) > 0 {
			backends = append(backends, fault.New("listener %s has other backends or capacities on %s", p.Name, strings.Join(api.Abbreviate(names, 4), ", ")).
				WithFix("give them the same names and capacities in every node's file").WithID(p.Name+" differs"))
		}
		if p.refusing.active(now) || p.shedding() {
			capacity = append(capacity, fault.New("listener %s refuses requests because its healthy backends can take only %s", p.Name, rate(p.admissible())).
				WithFix("repair or add backends, or lower the limit").WithID(p.Name))
		}
	}
	return append(api.AlarmOf(api.AlarmBackend, backends...), api.AlarmOf(api.AlarmCapacity, capacity...)...)
}

func (p *pool) differing() (names []string) {
	for i := range p.peers {
		if x := &p.peers[i]; x.standing == reporting && x.differs {
			names = append(names, p.node.Dir.Name(x.id))
		}
	}
	return names
}

// shedding reports whether the budget would admit more than the backends can take.
func (p *pool) shedding() bool {
	wanted := 0.0
	for i := range p.peers {
		wanted += p.admittedBy(i)
	}
	return p.Sheds && p.shedTo() > 0 && wanted > 1.01*p.part*p.admissible()
}

func rate(x float64) string { return api.RateWords(x, "/s") }

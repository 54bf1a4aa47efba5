package steering

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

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
		Name: p.Backends[j].Name, Up: m.Usable(), Problem: p.problem(now, j),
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
// ...". It returns "" for a healthy backend.
func (p *pool) problem(now int64, j int) string {
	m, configured := &p.meters[j], p.Backends[j].Capacity
	switch capacity := p.view.Backends[j].Capacity / p.part; {
	case m.looped.active(now):
		return "leads back to this listener (508); fix: correct its url, or the DNS name in it"
	case m.Down != "" && !slices.ContainsFunc(p.meters, func(m meter) bool { return m.Down == "" }):
		return "is down, like all others, because " + m.Down + "; fix: bring it back, or correct the probe; any backend that accepts connections still gets requests"
	case m.Down != "":
		return "gets no requests because " + m.Down + "; fix: bring it back, or remove it from the file"
	case m.Failing:
		return "is avoided because it keeps answering 429 or 5xx, or sends no valid answers; fix: see its log and this node's"
	case now-m.stuckSince > int64(longSilence):
		return "accepts requests but has stopped answering; fix: restart it, and set probe.path to eject it sooner"
	case m.erring.active(now):
		return "fails more than a tenth of its requests, so other backends are preferred; fix: see its log, and lower its capacity if it is overloaded"
	case m.badReport.active(now):
		return "sends a load report that is ignored because " + m.reportError + "; fix: correct the report, or set load_metric"
	case m.noReport.active(now):
		return "answers without the load report that load_metric asks for, so its load is only estimated; fix: make it send reports (vLLM sends none with streamed answers), or remove load_metric"
	case capacity < lowCapacity*configured:
		return fmt.Sprintf("queues up below its capacity of %s and counts as %s for now; fix: repair it, or lower its capacity", rate(configured), rate(capacity))
	case m.overloaded > longOverload:
		return "is overloaded; fix: add capacity, lower the limit, or stop traffic that bypasses the nodes"
	}
	return ""
}

// Alarms returns at most one alarm of each kind.
func (s *Set) Alarms(now int64) []api.Alarm {
	var backends, capacity []string
	for _, p := range s.pools {
		if p.plan == nil {
			continue
		}
		for j, b := range p.Backends {
			if problem := p.problem(now, j); problem != "" {
				backends = append(backends, fmt.Sprintf("backend %s of listener %s %s", b.Name, p.Name, problem))
			}
		}
		if names := p.differing(); len(names) > 0 {
			backends = append(backends, fmt.Sprintf("listener %s has other backends or capacities on %s; fix: give them the same names and capacities in every node's file",
				p.Name, strings.Join(api.Abbreviate(names, 4), ", ")))
		}
		if p.refusing.active(now) || p.shedding() {
			capacity = append(capacity, fmt.Sprintf("listener %s refuses requests because its healthy backends can take only %s; fix: repair or add backends, or lower the limit",
				p.Name, rate(p.admissible())))
		}
	}
	return append(api.AlarmOf(api.AlarmBackend, backends), api.AlarmOf(api.AlarmCapacity, capacity)...)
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

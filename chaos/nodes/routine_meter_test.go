//go:build slow

package nodes

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/model/api"
)

// Each node is offered 100 requests/s, which is at least the largest limit of a routine.
const (
	offerEvery    = 250 * time.Millisecond
	offeredAtOnce = 25
)

// meter offers requests to the running nodes, counts those that they admit, and reads their reports. It
// makes the calls of a program that embeds a node, because HTTP would multiply the cost of a run.
type meter struct {
	cluster *virtual
	model   *routineModel

	largest int     // the largest limit in use since the laws last held
	excess  float64 // the most by which any window that ends now has exceeded that limit
	counted time.Time
}

// offer lets time pass under load, and checks the bound of limit x (window + burst) throughout.
func (m *meter) offer(span time.Duration) (admitted [routineMachines]int) {
	m.allow(m.model.largestLimit())
	every := offerEvery
	// A node without a hard part may store only a quarter of a burst, which would overflow between the offers.
	if m.model.takeover == "100%" || m.model.running&m.model.members&(m.model.emptyDisk|m.model.unresumed) != 0 {
		every /= 5
	}
	for ; span > 0; span -= every {
		time.Sleep(every)
		m.excess = max(0, m.excess-float64(m.largest)*time.Since(m.counted).Seconds())
		m.counted = time.Now()
		for machine := range m.model.running.Each {
			n := m.offerTo(machine)
			admitted[machine] += n
			m.excess += float64(n)
		}
		if m.excess > float64(m.largest+routineMachines) {
			m.cluster.t.Fatalf("the sum: the nodes have admitted %.0f requests more than %d/s", m.excess, m.largest)
		}
	}
	return admitted
}

func (m *meter) offerTo(machine int) (admitted int) {
	class, err := m.cluster.processes[machine].node.Class(limitName(budgetLimit), "default")
	m.cluster.check(err)
	for range offeredAtOnce {
		if class.Allow() {
			admitted++
		}
	}
	return admitted
}

// allow raises the bound to a limit that a node may be using.
func (m *meter) allow(limit int) { m.largest = max(m.largest, limit) }

// settled lowers the bound to the limits that are still in use.
func (m *meter) settled() {
	if largest := m.model.largestLimit(); largest < m.largest {
		m.largest, m.excess = largest, 0
	}
}

func (m *meter) observe() *observation {
	o := &observation{admitted: m.offer(measureFor)}
	for machine := range m.model.running.Each {
		o.reports[machine] = m.report(machine)
	}
	return o
}

// limitIn returns the value of a limit, 0 if it is absent, or -1 if the bulk budgets differ from each other.
func (m *meter) limitIn(s *api.Status, kind int) int {
	budget := func(name string) int {
		if b := s.Budget(name); b != nil {
			return int(b.Limit)
		}
		return 0
	}
	switch {
	case isKeyLimit(kind):
		for _, l := range cmp.Or(s.Keys, &api.KeyCounter{}).Limits {
			if l.Name == limitName(kind) {
				value, err := strconv.Atoi(strings.TrimSuffix(l.Default, "/month"))
				m.cluster.check(err)
				return value
			}
		}
		return 0
	case kind == bulkBudgets:
		for i := range m.model.bulk {
			if budget(bulkName(i)) != budget(bulkName(0)) {
				return -1
			}
		}
		return budget(bulkName(0))
	}
	return budget(limitName(kind))
}

func (m *meter) report(machine int) nodeReport {
	r := nodeReport{Status: m.cluster.processes[machine].node.Status()}
	for kind := range limitKinds {
		r.limits[kind] = m.limitIn(&r.Status, kind)
	}
	for _, peer := range r.Members {
		if peer.Listed {
			r.listed |= machinesNamed(peer.Name)
		}
		if peer.Self || peer.Live || peer.Gossip == "alive" {
			r.reaches |= machinesNamed(peer.Name)
		}
	}
	return r
}

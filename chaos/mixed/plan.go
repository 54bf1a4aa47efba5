package mixed

import (
	"fmt"
	"strings"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim"
)

// plan is the cluster setup of a run, before any fault.
type plan struct {
	timing
	nodes  int
	auto   bool
	policy feature // the without_majority setting: refuse, regroup or witness
	disks  feature // allDisks, noDisks or someDisks

	fresh      bool // the run begins by bootstrapping the cluster, not with a cluster that is already running
	keepsFlags bool // the founder has --bootstrap at every start
	oneSeed    bool // the founder is the only seed; otherwise the seeds resolve to all processes
	service    bool // the seed is a service name, which resolves to the live processes

	takeoverPPM int64          // the budget's takeover fraction; 0 disables takeover
	amounts     [budgets]int64 // the allowance of each budget; 0 for none
	named       bool           // the named tenant has a limit from the start
	quotas      bool
	drift       bool // clocks are off by as much as the protocol allows
}

// timing holds a cluster's time settings.
type timing struct{ tick, term, removeAfter time.Duration }

// coarse returns the timing with the longest gossip tick, relative to the loan term and
// remove_after, that a valid configuration allows. It makes runs cheap, because their CPU cost is
// proportional to the number of ticks.
func coarse() timing { return timing{time.Second, 4 * time.Second, 12 * time.Second} }

// usual returns the product's default timing.
func usual() timing { return timing{200 * time.Millisecond, 3 * time.Second, 10 * time.Second} }

// The budgets of a run, as indexes of the checks' arrays.
const (
	api  = iota // the budget to which all requests are charged
	acme        // the limit of the named tenant
	budgets
)

const (
	limit = 600 // the limit of the budget api, in units/s
	cost  = 20  // units per request
	// ample is an allowance so large that no run can exhaust it, even if crashes waste some of its
	// units.
	ample = 1_000_000_000_000
)

func draw(r *sim.Rand) plan {
	p := plan{
		timing: coarse(), nodes: sim.Pick(r, 2, 3, 3, 3, 3, 3, 4, 5), auto: r.Chance(60),
		policy: sim.Pick(r, refuse, regroup, witness), disks: sim.Pick(r, allDisks, noDisks, someDisks),
		fresh: r.Chance(25), named: r.Chance(30), quotas: r.Chance(30), drift: r.Chance(50),
		takeoverPPM: sim.Pick[int64](r, 0, 0, 0, 500_000, 1_000_000),
	}
	if r.IntN(100) == 0 {
		p.timing = usual()
	}
	if p.auto && p.policy != witness {
		p.keepsFlags = r.Chance(50)
		p.oneSeed = r.Chance(30)
		p.service = r.Chance(40)
	}
	if p.policy == refuse && r.Chance(40) {
		p.fresh = false
	}
	// A tight allowance is exhausted during the run. If the nodes lose track of spent units, the
	// checker then sees overspending.
	tight := func(rate int64) int64 { return rate * (5 + r.Int64N(40)) }
	p.amounts[api] = sim.Pick(r, 0, 0, ample, tight(limit))
	if p.named {
		p.amounts[acme] = sim.Pick(r, 0, ample, tight(limit/4), tight(limit/4))
	}
	return p
}

// settings is the part of the configuration file that the operator edits.
type settings struct {
	limit   int64
	named   bool
	amounts [budgets]int64
}

// document returns the content of a file with these settings.
func (p *plan) document(s settings, names []string) *epoch.Document {
	rate := allocator.Rate(s.limit) * allocator.Unit
	class := allocator.ClassSpec{Name: "all", Reservation: rate, Lend: allocator.Whole, Borrow: allocator.Unlimited, Protect: allocator.Whole}
	b := epoch.Budget{Name: "api", Unit: "/s", Burst: time.Second, Spec: allocator.Spec{Budget: rate, Classes: []allocator.ClassSpec{class}}}
	d := &epoch.Document{Cluster: "mixed"}
	for _, name := range names {
		d.Nodes = append(d.Nodes, epoch.Node{Name: name, Weight: 1})
		b.Spec.Weights = append(b.Spec.Weights, 1)
	}
	if p.auto {
		d.Auto = &epoch.Auto{MaxNodes: 100, JoinsPerSecond: 8, RemoveAfter: p.removeAfter}
	}
	if p.takeoverPPM > 0 {
		b.TakeoverPPM = &p.takeoverPPM
	}
	d.Budgets = append(d.Budgets, b)
	if s.named {
		d.Budgets[api].Tenants = []epoch.Tenants{{Class: "all", Keys: 16, Fair: &epoch.Fair{}}}
		d.Budgets = append(d.Budgets, b.ForTenant(epoch.TenantOf{Name: "acme", Classes: []string{"all"}}, rate/4))
	}
	for i := range d.Budgets {
		if s.amounts[i] > 0 {
			d.Budgets[i].Allowances = []epoch.Allowance{{Amount: s.amounts[i], Per: calendar.Month}}
		}
	}
	return d
}

// String describes the plan in one line.
func (p *plan) String() string {
	words := []string{fmt.Sprintf("%d nodes", p.nodes), list.String(), p.policy.String(), p.disks.String(), fmt.Sprintf("tick %v, term %v", p.tick, p.term)}
	if p.auto {
		words[1] = auto.String()
	}
	add := func(on bool, format string, args ...any) {
		if on {
			words = append(words, fmt.Sprintf(format, args...))
		}
	}
	add(p.fresh, "a first start")
	add(p.keepsFlags, "the founder keeps its flags")
	add(p.oneSeed, "the founder is the only seed")
	add(p.service && !p.oneSeed, "the seed is a service")
	add(p.takeoverPPM > 0, "takeover %d%%", p.takeoverPPM/10_000)
	add(p.named, "a named limit")
	add(p.amounts != [budgets]int64{}, "allowances %v", p.amounts)
	add(p.quotas, "quotas")
	add(p.drift, "drift")
	return strings.Join(words, ", ")
}

package refusals

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/admin/overview"
	"github.com/subak-io/subak/internal/frontend"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/model/epoch"
)

// requestsUnit is the unit of a budget that counts requests.
const requestsUnit = "/s"

// tally turns the rates of a node's counters into cells, and into the input of [overview.CountOnce].
type tally struct {
	deps  *Deps
	rates map[counter]float64
	focus question

	cells   []overview.Cell
	arrived float64
	// limits has the requests of each limit, and of each frontend that counts whole requests.
	limits []api.Rates
	// callsRefused is true if an Envoy frontend or the limit API has refused a call.
	callsRefused bool
}

func (c *Collector) tally(now time.Time, focus question) *tally {
	t := &tally{deps: &c.deps, rates: c.recorder.rates(now), focus: focus}
	t.addFrontends()
	t.addBudgets()
	t.addKeyLimits()
	return t
}

// report returns this node's part of an overview, without its health. It includes all cells and the series of focus.
func (c *Collector) report(focus question) overview.Report {
	t := c.tally(time.Now(), focus)
	requests := overview.CountOnce(t.arrived, t.limits)
	r := overview.Report{
		Requests: api.Rates{Admitted: overview.Round(requests.Admitted), Refused: overview.Round(requests.Refused)},
		Cells:    worthSending(t.cells, focus.Subject), Series: c.recorder.seriesOf(focus.Subject),
	}
	r.SeriesSeconds = int(time.Since(c.recorder.began)/time.Second) + 1 // never 0
	r.EmptyKeys, r.Proxies = c.matches.emptyKeys(time.Now()), c.proxies()
	r.ProxiesRepeat = c.deps.Frontends.AssignsQuotasAtListeners() &&
		slices.ContainsFunc(t.cells, func(cell overview.Cell) bool { return cell.Kind == api.OfKeyLimit && !cell.Shadow })
	latest, ago := c.latest(time.Now())
	r.Latest, r.LatestSeconds = latest, int(ago/time.Second)
	return r
}

func (c *Collector) proxies() (all []overview.Proxy) {
	for _, s := range c.deps.Frontends.SharedAddresses() {
		all = append(all, overview.Proxy{Address: s.Address, Private: s.Private, Limit: s.Limit, Fault: s.Fault()})
	}
	return all[:min(len(all), overview.SignsMax)]
}

func worthSending(cells []overview.Cell, focus overview.Subject) (sent []overview.Cell) {
	slices.SortFunc(cells, func(a, b overview.Cell) int {
		return cmp.Or(cmp.Compare(b.Weight(), a.Weight()), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Class, b.Class))
	})
	for i, c := range cells {
		if i < overview.CellsMax || c.Subject == focus {
			c.Refused, c.Offered = overview.Round(c.Refused), overview.Round(c.Offered)
			sent = append(sent, c)
		}
	}
	return sent
}

// addFrontends adds the counts of whole requests.
func (t *tally) addFrontends() {
	t.arrived = t.rates[counter{source: arrivals}]
	var calls, turnedAway api.Rates
	for c, rate := range t.rates {
		switch {
		case c.source != frontends || c.Budget != "":
		case c.Kind == frontend.Listener:
			turnedAway.Refused += rate
			t.cells = append(t.cells, overview.Cell{Subject: overview.Subject{Kind: api.OfListener, Name: c.Frontend}, Cause: c.Cause, Refused: rate, Offered: t.arrived})
		default:
			calls.Add(c.ratesOf(rate))
		}
	}
	t.arrived += calls.Admitted + calls.Refused
	t.limits = append(t.limits, calls, turnedAway)
	t.callsRefused = calls.Refused > 0
}

type classID struct{ budget, class string }

// classTraffic is the traffic of one class of a budget.
type classTraffic struct {
	units api.Rates
	// decided counts the requests of the listeners and the Envoy frontends. Its refusals include those
	// for which another budget is the cause, as do those of units.
	decided api.Rates
	causes  map[refusal]float64
}

type refusal struct {
	cause  string
	shadow bool // the frontend is in shadow mode
}

func (t *tally) trafficByClass() map[classID]*classTraffic {
	all := map[classID]*classTraffic{}
	for c, rate := range t.rates {
		if c.source != limiters && c.source != frontends || c.Budget == "" {
			continue
		}
		id := classID{c.Budget, c.Class}
		if all[id] == nil {
			all[id] = &classTraffic{causes: map[refusal]float64{}}
		}
		if c.source == limiters {
			all[id].units.Add(c.ratesOf(rate))
			continue
		}
		all[id].decided.Add(c.ratesOf(rate))
		if c.Cause != "" && c.Cause != siblingCause {
			all[id].causes[refusal{c.Cause, t.deps.Frontends.InShadowMode(c.Kind, c.Frontend)}] += rate
		}
	}
	return all
}

// siblingCause marks a request that another budget has refused.
const siblingCause = "sibling"

func (t *tally) addBudgets() {
	budgets, doc := t.deps.InForce()
	traffic := t.trafficByClass()
	specs := map[string]*epoch.Budget{}
	for i := range doc.Budgets {
		specs[doc.Budgets[i].Name] = &doc.Budgets[i]
	}
	for _, b := range budgets {
		var requests api.Rates
		for k, class := range b.Classes {
			if c := traffic[classID{b.Name, class}]; c != nil && specs[b.Name] != nil {
				requests.Add(t.addClass(b, specs[b.Name], k, c))
			}
		}
		if requests != (api.Rates{}) {
			t.limits = append(t.limits, requests)
		}
	}
}

// addClass adds the cells of class k, and returns its requests.
//
// Only the limiter counts what a proxy decides from its quota, or a program or the limit API decides. It
// counts units of cost, which are taken for requests if the budget has no other unit.
func (t *tally) addClass(b gate.Budget, spec *epoch.Budget, k int, c *classTraffic) (requests api.Rates) {
	cell := overview.Cell{Subject: overview.Subject{Kind: api.OfBudget, Name: b.Name}, Class: b.Classes[k], Shadow: spec.Shadow}
	inRequests := spec.Unit == requestsUnit
	decidedOutside := inRequests && spec.Tenant == nil && t.deps.decidesOutside()
	decided, units := c.decided.Admitted+c.decided.Refused, c.units.Admitted+c.units.Refused
	const noise = 1.05 // the two are not read at the same instant
	if decided > 0 && !(decidedOutside && units > noise*decided) {
		return t.addDecided(cell, c)
	}
	cell.Refused, cell.Offered, cell.Cause = c.units.Refused, units, t.causeAt(b.Limiter, spec, k)
	if !inRequests {
		cell.Unit = spec.Unit
	}
	if cell.Refused > 0 && cell.Cause != siblingCause {
		t.cells = append(t.cells, cell)
	}
	if !decidedOutside {
		return api.Rates{}
	}
	t.arrived += units - decided
	if spec.Shadow {
		return api.Rates{Admitted: units}
	}
	return c.units
}

func (t *tally) addDecided(cell overview.Cell, c *classTraffic) (requests api.Rates) {
	requests.Admitted = c.decided.Admitted
	cell.Offered = c.decided.Admitted + c.decided.Refused
	for why, rate := range c.causes {
		own := cell
		own.Cause, own.Refused, own.Shadow = why.cause, rate, cell.Shadow || why.shadow
		if own.Shadow {
			requests.Admitted += rate
		} else {
			requests.Refused += rate
		}
		// A tenant's own budget has the cell for its limit, with its name. A blocked tenant's requests never reach that budget.
		if why.cause != tenantLimitCause {
			t.cells = append(t.cells, own)
		}
	}
	return requests
}

const tenantLimitCause = "tenant-limit"

// causeAt returns a cause for which a limiter has lately refused class k.
func (t *tally) causeAt(l *enforce.Limiter, spec *epoch.Budget, k int) string {
	switch {
	case spec.Blocks():
		return overview.CauseBlocked
	case spec.Tenant != nil:
		return tenantLimitCause
	}
	causes := map[string]bool{}
	for _, why := range l.RefusedSince(t.deps.Now()-int64(overview.Span), k) {
		causes[why.String()] = true
	}
	if len(causes) == 0 || causes[overview.CauseClass] { // a proxy reports no cause
		return overview.CauseClass
	}
	delete(causes, siblingCause)
	if len(causes) == 0 {
		return siblingCause
	}
	return slices.Min(slices.Collect(maps.Keys(causes)))
}

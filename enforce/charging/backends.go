package charging

import (
	"math"
	"net/http"
	"slices"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/enforce/proxy"
)

// A backend may have its own charges. They come last in a bill, and are the only charges that
// change when the request fails over to another backend. A tenant therefore pays the other charges
// only once.

// BackendSet is the set of backends that serves the requests of one rule.
type BackendSet struct {
	Proxy   *proxy.Proxy
	Several bool
	// Accounts is set if the listener is a gateway, and several backends bring their own headers,
	// which hold their API keys.
	Accounts bool
	// Deployments are the models that the backends' URLs select.
	Deployments []string
	Tenant      TenantSource // the rule's tenant setting, or else the listener's
	// Charges holds the charges of each backend. It is nil if no backend has budgets.
	Charges [][]Charge
	// Eligible lists the indices of the backends whose budgets all exist on this node. Requests
	// that are charged go only to these backends.
	Eligible []int
	// PoolID is a hash of the budget and class names of all the backends. The wait queue uses it to
	// group the requests that wait for these budgets.
	PoolID uint64
}

// FilterEligible removes the backends that are not eligible.
func (s *BackendSet) FilterEligible(backends []int) []int {
	return slices.DeleteFunc(backends, func(i int) bool { return !slices.Contains(s.Eligible, i) })
}

// SetBackend replaces the backend charges of an unpaid bill.
func (b *Biller) SetBackend(bill *Bill, f *match.Request, own []Charge) {
	own = bill.Model.payable(own)
	charges := slices.Concat(bill.charges[:len(bill.charges)-bill.backendCharges], own)
	bill.one = [1]enforce.Ticket{}
	bill.several = nil
	bill.primary = 0
	bill.backendCharges = len(own)
	b.Prepare(bill, f, charges)
	bill.setMode(bill.mode)
	if bill.noRepeat {
		bill.NoRepeat()
	}
}

// Choice lists the backends that a request may be sent to.
type Choice struct {
	Charges [][]Charge // each backend's own charges
	Order   []int      // the backends to try, in order; at least one
	// AwaitFirst makes a request that may wait stay with the first backend if that has capacity at
	// other nodes, from which this node is about to fetch it.
	AwaitFirst bool
}

// PayFirstAvailable is like Pay, but includes the charges of the first backend that has capacity,
// and returns that backend. If all backends refuse, the bill is set to the backend that will have
// capacity soonest, and only that refusal is counted.
func (b *Biller) PayFirstAvailable(bill *Bill, f *match.Request, proxied *http.Request, among Choice) (m *Measurement, backend int, admitted bool) {
	waits := bill.mode.Waits
	var refused []Bill
	for _, backend = range among.Order {
		b.SetBackend(bill, f, among.Charges[backend])
		bill.setWaits(true)
		m, admitted = b.Pay(bill, proxied)
		bill.setWaits(waits)
		if admitted {
			return m, backend, true
		}
		refused = append(refused, *bill)
		if !bill.backendRefuses() {
			break // a charge that applies to every backend was refused, so the other backends would fail too
		}
		if among.AwaitFirst && waits && len(refused) == 1 && bill.Forecast().FetchWait > 0 {
			break
		}
	}
	at := soonest(refused)
	*bill = refused[at]
	backend = among.Order[at]
	if !waits {
		b.SetBackend(bill, f, among.Charges[backend])
		m, admitted = b.Pay(bill, proxied)
	}
	return m, backend, admitted
}

func (bill *Bill) backendRefuses() bool {
	tickets := bill.tickets()
	return slices.ContainsFunc(tickets[len(tickets)-bill.backendCharges:], func(t enforce.Ticket) bool { return t.Refuses() })
}

// soonest returns the index of the refused bill with the shortest wait. It compares whole seconds,
// so that backends with similar waits alternate and each of them registers demand.
func soonest(refused []Bill) (at int) {
	least := time.Duration(math.MaxInt64)
	for i := range refused {
		o := refused[i].Forecast()
		if o.FetchWait > 0 {
			return i
		}
		if wait := max(o.Earliest, o.Expected) / time.Second; !o.Never && wait < least {
			at, least = i, wait
		}
	}
	return at
}

// Failure describes a failed attempt to send a request to a backend.
type Failure struct {
	Status int // 0 if there was no response
	Header http.Header
	Sent   bool
	// Connected is set if any backend so far may have seen a part of the request.
	Connected bool
}

// Move handles a failover. It settles the charges of the failed backend as if the request had ended
// there. It then replaces those charges with the charges in next, the paid bill of the new backend.
// It returns the combined measurement, on which Begin must be called again. Either measurement may
// be nil.
func (bill *Bill) Move(m *Measurement, failure Failure, next *Bill, nextMeasurement *Measurement) *Measurement {
	common := len(bill.charges) - bill.backendCharges
	if m == nil && !failure.Connected {
		m.unbillFixed(max(bill.Decided, next.Decided), bill.tickets()[common:])
	}
	varying := 0
	for _, c := range bill.charges[common:] {
		if c.Variable != nil {
			varying++
		}
	}
	bill.several = slices.Concat(bill.tickets()[:common], next.tickets())
	bill.charges, bill.backendCharges = slices.Concat(bill.charges[:common], next.charges), len(next.charges)
	if m == nil {
		return nextMeasurement
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, t := range m.timers {
		t.Stop()
	}
	m.interrupted = m.client.Err() == nil
	if m.any(countsTokens) {
		m.waiveFixed(m.now(), m.backendTickets)
	} else if !failure.Connected {
		m.unbillFixed(m.now(), m.backendTickets)
	}
	staying := len(m.meters) - varying
	for _, one := range m.meters[staying:] {
		if failure.Status != 0 {
			one.Head(failure.Status, failure.Header)
		}
		m.endMeter(m.now(), one, cost.Ending{Sent: failure.Sent, Whole: failure.Status != 0, RequestBytes: m.x.BodyBytes(), OpaqueBytes: m.prompt.OpaqueBytes()})
	}
	m.backendTickets, m.interrupted = slices.Clone(next.tickets()), false
	m.meters, m.timers = m.meters[:staying:staying], nil
	if nextMeasurement != nil {
		m.meters, m.backendTickets = append(m.meters, nextMeasurement.meters...), nextMeasurement.tickets
	}
	return m
}

package charging

import (
	"cmp"
	"hash/maphash"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/internal/binding"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/keyapi"
	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/enforce/internal/tokenwait"
	"github.com/subak-io/subak/enforce/keyed"
)

// Charge is the cost of a request to one class of a budget.
type Charge struct {
	To       *Class // the class to charge, which holds its budget's limiter
	Cost     int64
	Variable *VariableCost // nil for a fixed cost
	Tenant   TenantSource
	Egress   *Class // the class that is charged for the response bytes; nil for none
}

// TenantSource says how to identify a request's tenant. With the zero value, requests have no
// tenant, except that a class with fair sharing uses the client's address.
type TenantSource struct {
	// Header names the request header whose value is the tenant. If TrustedPeers is set, the header
	// is accepted only from those peers, because a client that can choose its tenant gets a fresh
	// share with each new name.
	Header string
	// Client uses the client's address as the tenant. IPv6 addresses are grouped by /64.
	Client bool
	// Key names a request header that subdivides a tenant in a class with fair sharing: the
	// tenant's capacity is divided among the header's distinct values. The header is trusted under
	// the same conditions as Header. If Key is empty, the capacity is divided among the tenant's
	// client addresses.
	Key string
	// Priority names a request header that is parsed by [enforce.ParsePriority]. It is accepted
	// from any client.
	Priority string
	// Clearance uses the identity of the request's clearance as the tenant. A request without one falls
	// back to Header or Client.
	Clearance bool
}

// Canonical returns t with the names of its headers in the canonical form, which this package needs.
func (t TenantSource) Canonical() TenantSource {
	t.Header = http.CanonicalHeaderKey(t.Header)
	t.Key = http.CanonicalHeaderKey(t.Key)
	t.Priority = http.CanonicalHeaderKey(t.Priority)
	return t
}

// Merge returns the union of two lists of charges, and modifies neither. Charges to the same token
// bucket are merged into one, with the highest cost.
func Merge(list, more []Charge) []Charge {
	if len(list) == 0 {
		return more
	}
	if len(more) > 0 {
		list = append(make([]Charge, 0, len(list)+len(more)), list...)
	}
	for _, c := range more {
		if i := slices.IndexFunc(list, c.sameBucket); i >= 0 {
			list[i].Cost, list[i].Egress = max(list[i].Cost, c.Cost), cmp.Or(list[i].Egress, c.Egress)
		} else {
			list = append(list, c)
		}
	}
	return list
}

func (c Charge) sameBucket(other Charge) bool {
	if c.To != other.To || c.Variable != other.Variable || c.Tenant != other.Tenant {
		return false
	}
	return c.Egress == nil || other.Egress == nil || c.Egress == other.Egress // a merged charge has only one egress class
}

// Bill holds all charges of one request, with an admission ticket for each. It is kept on the
// handler's stack, and a single fixed charge needs no allocation. The zero Bill has no charges.
type Bill struct {
	Decided int64     // when Pay was called, on the node's monotonic lease clock
	Model   ModelCall // zero unless the request calls a language model; set it before Prepare
	// Prediction is set by Pay if charges in shadow mode wait without the request.
	Prediction *tokenwait.Prediction

	charges        []Charge
	one            [1]enforce.Ticket
	several        []enforce.Ticket // replaces the field one if there are several charges
	backendCharges int              // how many of the trailing charges belong to the backend
	primary        int              // index of the first charge, or of the charge that was refused
	mode           enforce.Mode     // of all tickets, also of those that SetBackend adds
	noRepeat       bool             // see NoRepeat
	queueDelay     time.Duration    // set by RefuseFor: the time until the queued requests ahead of this one are served
	shadowWait     shadowWait
}

func (bill *Bill) tickets() []enforce.Ticket {
	if bill.several != nil {
		return bill.several
	}
	return bill.one[:len(bill.charges)]
}

// Prepare fills an empty bill with the charges of a request, without paying them. It sets each
// ticket's Client to the hash that identifies repeats, which are refused requests that the client
// retries too early.
func (b *Biller) Prepare(bill *Bill, f *match.Request, charges []Charge) {
	charges = bill.Model.payable(charges)
	bill.charges = charges
	if len(charges) > 1 {
		bill.several = make([]enforce.Ticket, len(charges))
	}
	tickets, client := bill.tickets(), b.repeatKey(f)
	for i := range charges {
		c, t := &charges[i], &tickets[i]
		t.Limiter, t.Request = c.To.limiter, enforce.Request{Class: c.To.index, Cost: c.Cost, Client: client}
		b.identifyTenant(f, c, &t.Request)
		if f.Model != "" {
			t.Limiter.Origin().Requested(f.Model)
		}
	}
}

// repeatKey returns the hash that identifies retries of a request, or 0 if they cannot be
// identified.
func (b *Biller) repeatKey(f *match.Request) uint64 {
	if !b.cfg.ByAddress && !b.cfg.ByRequest || !f.Client.IsValid() {
		return 0
	}
	var h maphash.Hash
	h.SetSeed(b.seed)
	a := f.Client.As16()
	h.Write(a[:])
	if b.cfg.ByRequest {
		h.WriteString(f.Method)
		h.WriteByte(0)
		h.WriteString(f.Hostname)
		h.WriteByte(0)
		h.WriteString(f.URI)
	}
	return max(h.Sum64(), 1)
}

// identifyTenant sets the request's tenant. For a class with fair sharing, it also sets the flow:
// key, client address and priority.
func (b *Biller) identifyTenant(f *match.Request, c *Charge, to *enforce.Request) {
	t, fair := &c.Tenant, c.To.limiter.Fair(c.To.index)
	var named bool
	if to.Name, named = t.NameIn(f); !named {
		if !fair {
			return
		}
		to.Name = f.ClientName()
	}
	to.Tenant = b.hash(to.Name)
	if !fair {
		return
	}
	key, priority := uint64(0), enforce.Normal
	if name := cmp.Or(f.TrustedValue(t.Key), f.KeyID); name != "" {
		key = b.hash(name)
	}
	if asked := f.Header[t.Priority]; len(asked) > 0 {
		priority = enforce.ParsePriority(asked[0])
	}
	to.Flow = enforce.FlowOf(key, priority).From(keyed.HashAddress(b.hash(""), f.Client))
}

// TenantOf returns the hash of the request's tenant according to t, or 0 if neither t nor a team
// key identifies a tenant.
func (b *Biller) TenantOf(f *match.Request, t *TenantSource) uint64 {
	if name, named := t.NameIn(f); named {
		return b.hash(name)
	}
	return 0
}

// NameIn returns the name of the request's team, or else the name of its tenant according to t.
func (t *TenantSource) NameIn(f *match.Request) (name string, named bool) {
	switch {
	case f.Team != "":
		return f.Team, true
	case t.Clearance && f.Clearance != 0:
		return string(strconv.AppendUint(append(make([]byte, 0, 32), "clearance-"...), f.Clearance, 16)), true
	case t.Header != "":
		return f.TrustedValue(t.Header), true
	case t.Client:
		return f.ClientName(), true
	}
	return "", false
}

// Rank returns who sent the request and its priority: the tenant and the class index of the first
// charge, and the number of classes in that charge's budget. A request without charges has tenant 0
// and class 0 of 1.
func (bill *Bill) Rank() (tenant uint64, class, classes int) {
	if bill.Free() {
		return 0, 0, 1
	}
	to := bill.charges[0].To
	return bill.tickets()[0].Request.Tenant, to.index, to.classes
}

// Pay applies all charges or none, and reports whether the request is admitted. proxied is nil if
// the gate only answers another proxy's check request. The gate then sees neither body nor
// response, and so charges the typical cost. The measurement is nil unless the request is admitted
// and its cost depends on the response.
func (b *Biller) Pay(bill *Bill, proxied *http.Request) (m *Measurement, admitted bool) {
	if bill.Free() {
		return nil, true
	}
	tickets := bill.tickets()
	for i := range tickets {
		tickets[i].UseLatest()
		tickets[i].Defers = bill.shadowWait.request != nil
	}
	bill.Decided = b.now()
	if proxied != nil && slices.ContainsFunc(bill.charges, func(c Charge) bool { return c.Variable != nil }) {
		m = b.measure(bill, proxied)
		admitted = m != nil
	} else {
		admitted = enforce.DecideAll(bill.Decided, tickets) // has a fast path for a single ticket
	}
	if admitted || !bill.mode.Waits {
		bill.count()
	}
	if admitted {
		b.predict(bill, m)
	}
	return m, admitted
}

// count updates the decision counters. If several charges were refused, it selects the one with the
// longest wait to be reported in the response.
func (bill *Bill) count() {
	tickets, refused := bill.tickets(), false
	for i := range tickets {
		if !tickets[i].Deferred() {
			bill.charges[i].To.Decisions[tickets[i].Cause()].Add(1)
		}
		refused = refused || !tickets[i].OK()
	}
	if refused && len(tickets) > 1 {
		bill.primary, _ = bill.binding(bill.Decided)
	}
}

// BindingLimit returns the most restrictive limit among the bill's charges, to report to the
// client. The bill must have a charge.
func (bill *Bill) BindingLimit(now int64) keyapi.Result {
	i, limit := bill.binding(now)
	return keyapi.Result{Answers: bill.charges[i].To.Responses, Limit: limit, Cost: bill.charges[i].Cost}
}

func (bill *Bill) binding(now int64) (at int, limit binding.Limit) {
	tickets := bill.tickets()
	for i := range tickets {
		if l := bill.bindingOf(&tickets[i], now); i == 0 || enforce.Binds(&l, bill.charges[i].Cost, &limit, bill.charges[at].Cost) {
			at, limit = i, l
		}
	}
	return at, limit
}

func (bill *Bill) bindingOf(t *enforce.Ticket, now int64) binding.Limit {
	t.UseLatest()
	l := t.Binding(now)
	if bill.queueDelay > 0 && t.Refuses() {
		l.Reset = max(l.Reset, bill.queueDelay)
	}
	return l
}

// Free reports whether the bill has no charge.
func (bill *Bill) Free() bool { return len(bill.charges) == 0 }

// Primary returns the charge that was refused, or else the first charge, with its ticket. The bill
// must have a charge.
func (bill *Bill) Primary() (*Charge, *enforce.Ticket) {
	t := &bill.tickets()[bill.primary]
	t.UseLatest()
	return &bill.charges[bill.primary], t
}

// EachLimit calls visit once for each charge, with the most restrictive limit on that charge. The
// bill must have been decided.
func (bill *Bill) EachLimit(now int64, visit func(keyapi.Result)) {
	tickets := bill.tickets()
	for i := range tickets {
		visit(keyapi.Result{Answers: bill.charges[i].To.Responses, Limit: bill.bindingOf(&tickets[i], now), Cost: bill.charges[i].Cost})
	}
}

// EachRemaining is like EachLimit, but reports the remaining capacity for a bill that will not be
// paid.
func (bill *Bill) EachRemaining(now int64, visit func(keyapi.Result)) {
	tickets := bill.tickets()
	for i := range tickets {
		tickets[i].UseLatest()
		visit(keyapi.Result{Answers: bill.charges[i].To.Responses, Limit: tickets[i].Left(now)})
	}
}

// PrimaryForLog is like Primary, for the access log. For an admitted request, it prefers a charge
// that passed only because of shadow mode. The bill must have a charge.
func (bill *Bill) PrimaryForLog() (*Charge, *enforce.Ticket) {
	tickets, at := bill.tickets(), bill.primary
	for i := range tickets {
		if tickets[at].Cause() == cause.None && tickets[i].Cause() != cause.None {
			at = i
		}
	}
	return &bill.charges[at], &tickets[at]
}

// AddNamed adds a charge for a program that names the class and the tenant itself. The bill must
// have only such charges. A cost of 0 checks whether one unit is available, and takes nothing.
func (b *Biller) AddNamed(bill *Bill, to *Class, tenant string, cost int64) {
	t := enforce.Ticket{Limiter: to.limiter, Peek: cost == 0, Request: enforce.Request{Class: to.index, Cost: max(cost, 1)}}
	if tenant != "" || to.limiter.Fair(to.index) {
		t.Request.Name, t.Request.Tenant = tenant, b.hash(tenant)
	}
	bill.charges, bill.several = append(bill.charges, Charge{To: to, Cost: cost}), append(bill.several, t)
}

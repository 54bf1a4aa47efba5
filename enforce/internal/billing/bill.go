package billing

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"net/http"
	"slices"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/enforce/keyed"
)

// Charge is what a request pays to one class.
type Charge struct {
	To     *Class
	Cost   int64
	Tariff *Tariff // nil for a fixed cost
	Tenant TenantSource
	Egress *Class // pays for the bytes of the answer; nil for none
}

// TenantSource is a gate.TenantSource with the names in canonical form.
type TenantSource struct {
	Header        string
	Client        bool
	Key, Priority string
}

// Merge returns the charges of both lists, and changes neither. One bucket is charged once, at
// the highest cost.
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
	return c.To == other.To && c.Tariff == other.Tariff && c.Tenant == other.Tenant &&
		(c.Egress == nil || other.Egress == nil || c.Egress == other.Egress)
}

// Bill is all charges of one request, with a ticket for each. It lives on its handler's
// stack, and allocates nothing for one fixed charge. The zero Bill is free.
type Bill struct {
	charges []Charge
	one     [1]ticket
	several []ticket // in the place of one
	now     int64    // of the decision
	shown   int      // the charge that the answer speaks of
}

type ticket struct {
	enforce.Charge
	verdict enforce.Verdict
}

func (bill *Bill) tickets() []ticket {
	if bill.several != nil {
		return bill.several
	}
	return bill.one[:len(bill.charges)]
}

// Write fills a zero bill with the charges of a request. Nothing is paid yet.
func (b *Biller) Write(bill *Bill, f *match.Request, charges []Charge) {
	if bill.charges = charges; len(charges) > 1 {
		bill.several = make([]ticket, len(charges))
	}
	tickets, client := bill.tickets(), b.repeatKey(f)
	for i := range charges {
		c, t := &charges[i], &tickets[i]
		t.Limiter, t.Request = c.To.limiter, enforce.Request{Class: c.To.index, Cost: c.Cost, Client: client}
		b.identifyTenant(f, c, &t.Request)
	}
}

// repeatKey returns the hash that identifies repeats, or 0 when unknown.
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

// identifyTenant fills in a request's tenant, and in a fair class its key, address and priority.
func (b *Biller) identifyTenant(f *match.Request, c *Charge, to *enforce.Request) {
	t, fair := &c.Tenant, c.To.limiter.Fair(c.To.index) != nil
	switch {
	case t.Header != "":
		to.Name = f.TrustedValue(t.Header)
	case t.Client || fair:
		to.Name = f.ClientName()
	default:
		return
	}
	to.Tenant = b.hash(to.Name)
	if !fair {
		return
	}
	key, priority := uint64(0), enforce.Normal
	if name := f.TrustedValue(t.Key); name != "" {
		key = b.hash(name)
	}
	if asked := f.Header[t.Priority]; len(asked) > 0 {
		priority = enforce.ParsePriority(asked[0])
	}
	to.Flow = enforce.FlowOf(key, priority).From(keyed.HashAddress(b.hash(""), f.Client))
}

// Rank returns the tenant and the class of the first charge, and how many classes its budget
// has. A free request has no tenant, and a class to itself.
func (bill *Bill) Rank() (tenant uint64, class, classes int) {
	if bill.Free() {
		return 0, 0, 1
	}
	to := bill.charges[0].To
	return bill.tickets()[0].Request.Tenant, to.index, to.limiter.Classes()
}

// Pay makes all charges or none, and reports whether the request is admitted. proxied is nil
// for a check, which sees no body and no answer, and so pays the typical cost. The
// measurement is nil unless an admitted request's cost is yet to show.
func (b *Biller) Pay(bill *Bill, proxied *http.Request) (_ *Measurement, admitted bool) {
	if bill.Free() {
		return nil, true
	}
	tickets := bill.tickets()
	var costs []int64 // nil if all are fixed
	if proxied != nil && slices.ContainsFunc(bill.charges, func(c Charge) bool { return c.Tariff != nil }) {
		costs = make([]int64, len(tickets))
	}
	for i := range costs {
		t, tariff := &tickets[i].Request, bill.charges[i].Tariff
		if costs[i] = t.Cost; tariff != nil {
			costs[i], t.Cost = tariff.estimates.Estimate(t.Tenant, proxied.ContentLength)
		}
	}
	bill.now = b.now()
	admitted = decideAll(bill.now, tickets)
	bill.count()
	if admitted && costs != nil {
		return b.measure(bill.now, bill.charges, slices.Clone(tickets), costs), true
	}
	return nil, admitted
}

func decideAll(now int64, ts []ticket) bool {
	if len(ts) == 1 {
		ts[0].verdict = ts[0].Limiter.DecideRequest(now, ts[0].Request)
		return ts[0].verdict.OK
	}
	charges, verdicts := split(ts)
	ok := enforce.DecideAll(now, charges, verdicts)
	for i := range ts {
		ts[i].verdict = verdicts[i]
	}
	return ok
}

func split(ts []ticket) ([]enforce.Charge, []enforce.Verdict) {
	charges, verdicts := make([]enforce.Charge, len(ts)), make([]enforce.Verdict, len(ts))
	for i, t := range ts {
		charges[i], verdicts[i] = t.Charge, t.verdict
	}
	return charges, verdicts
}

// count counts the decisions. The answer speaks of the first charge, or of the refused one with
// the longest wait.
func (bill *Bill) count() {
	tickets, refused := bill.tickets(), false
	wait := func(i int) time.Duration { return tickets[i].Limiter.RetryAfterRequest(bill.now, tickets[i].Request) }
	for i := range tickets {
		v := tickets[i].verdict
		bill.charges[i].To.decisions[v.Reason].Add(1)
		if !v.OK && v.Reason != enforce.Sibling && (!refused || wait(i) > wait(bill.shown)) {
			bill.shown, refused = i, true
		}
	}
}

// Free reports whether the bill has no charge. The methods below need one that was decided.
func (bill *Bill) Free() bool { return len(bill.charges) == 0 }

// Answers returns the answers of the class that the client is told of.
func (bill *Bill) Answers() *answer.Class { return bill.charges[bill.shown].To.Answers }

// Quota returns what the client has left of that class.
func (bill *Bill) Quota() enforce.Quota {
	t := &bill.tickets()[bill.shown]
	return t.Limiter.QuotaRequest(bill.now, t.Request)
}

// Wait returns when a refused client should come back, and whether no wait would help.
func (bill *Bill) Wait() (_ time.Duration, never bool) {
	t := &bill.tickets()[bill.shown]
	return t.Limiter.StaggeredRetryAfter(bill.now, t.Request), answer.Never(t.verdict.Reason)
}

// Explain describes the decision for somebody who debugs rules.
func (bill *Bill) Explain() string {
	c, t := &bill.charges[bill.shown], &bill.tickets()[bill.shown]
	return fmt.Sprintf("budget=%q, class=%q, cost=%d, reason=%s, from=%d", c.To.Budget, c.To.Name, c.Cost, t.verdict.Reason, t.verdict.From)
}

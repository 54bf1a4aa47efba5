// Package keycheck extracts the keys from a request and charges them to the key limits, in the same
// way for every frontend.
//
// A frontend opens a [Check] from its [Checker], adds the request's keys, and calls Pay before it
// checks the budgets. A request that a key limit refuses therefore creates no demand on the
// budgets. If a budget then refuses the request, Finish refunds the check. Package internal/keylimit
// does the counting.
//
// Keys are read in http.go, envoy.go and calls.go, and value.go rejects ambiguous values;
// docs/reference/keys.md explains the rules. check.go pays and refunds, and holds.go renews and settles
// what a request holds while it runs. Three other types work on a check's charges: [Outcome] selects the
// limit to report to the client, [Waiter] serves the requests that wait (package waiting), and [Meter]
// corrects estimated costs.
//
// A Checker is safe for concurrent use, and a Check belongs to one request. While the node has
// tokens for the key, nothing here allocates for a request whose key needs no decoding.
package keycheck

import (
	"net/http"
	"slices"
	"sync/atomic"

	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/queue"
)

// Checker opens checks against the node's current key limits.
type Checker struct {
	service *keylimit.Service
	style   answer.Style
	last    atomic.Pointer[compiled]
}

// New returns a Checker. service may be nil.
func New(service *keylimit.Service, style answer.Style) *Checker {
	return &Checker{service: service, style: style}
}

// Open returns an empty check, or nil if there are no key limits. The caller must close it.
func (ck *Checker) Open() *Check {
	if limits := ck.service.Limits(); limits != nil {
		return ck.OpenOn(limits)
	}
	return nil
}

// OpenOn is Open for the given limits, which may have no entries.
func (ck *Checker) OpenOn(limits *keylimit.Limits) *Check {
	c := ck.last.Load()
	if c == nil || c.Limits != limits {
		c = compile(limits, ck.style)
		c.service = ck.service
		ck.last.Store(c)
	}
	t := checkPool.Get().(*Check)
	t.compiled, t.waiter.ledger = c, &t.ledger
	return t
}

// compiled holds the limits of one configuration, with their match conditions compiled.
type compiled struct {
	*keylimit.Limits
	limits  []limit
	byHost  *match.Index // of limits
	stated  limit        // the template for limits that callers state, which differ only in their Entry
	service *keylimit.Service

	statusQueue queue.Queue
}

type limit struct {
	*keylimit.Entry
	responses *answer.Class
	per       []source
	planBy    source
	classes   *classifier // nil without classes

	conditions []condition // the limit applies if one of them holds; empty if only callers use the limit
	readsRule  bool        // the cost or the key depends on which listener rule the request matches
	onlyEnvoy  bool        // the limit reads an Envoy descriptor
	readsPath  bool        // the limit reads the path or the host, which must then be well formed

	direct         bool // see keylimit.Entry.Direct
	readsClient    bool // the key includes the client's address
	readsClearance bool // the key includes the identity of a clearance
	definesLines   bool // see Checker.LineOf
	sharesSite     bool // see keySet.siteOf
	outgoing       bool // this is the old version of the preceding limit, enforced while a configuration change is pending
}

// source is a policy.Source with a header's name in canonical form.
type source struct {
	policy.Source
	header string
}

func sourceOf(s policy.Source) source { return source{s, http.CanonicalHeaderKey(s.Name)} }

func compile(limits *keylimit.Limits, style answer.Style) *compiled {
	c := &compiled{Limits: limits, stated: compileLimit(&keylimit.Entry{}, style)}
	for _, e := range limits.Entries {
		c.limits = append(c.limits, compileLimit(e, style))
		if e.Outgoing != nil {
			l := compileLimit(e.Outgoing, style)
			l.outgoing = true
			c.limits = append(c.limits, l)
		}
	}
	c.byHost = indexByHost(c.limits)
	return c
}

func compileLimit(e *keylimit.Entry, style answer.Style) limit {
	l := limit{Entry: e, responses: style.NewKeyLimit(e.Name), planBy: sourceOf(e.PlanBy), classes: compileClasses(e.Classes)}
	for _, s := range e.Sources() {
		l.per = append(l.per, sourceOf(s))
	}
	l.readsRule = e.CostOf != "" || slices.Contains(e.Per, policy.Source{From: policy.Tenant})
	l.readsClient = slices.Contains(e.Per, policy.Source{From: policy.Client})
	l.onlyEnvoy, l.direct = e.OnlyEnvoy(), e.Direct()
	l.readsClearance = slices.Contains(e.Per, policy.Source{From: policy.Clearance})
	l.readsPath = slices.Contains(e.Per, policy.Source{From: policy.Path}) || slices.ContainsFunc(e.Per, policy.Source.IsHost)
	if e.OnlyCallers() || e.Foreign() {
		return l
	}
	l.definesLines = definesLines(&e.Limit)
	l.sharesSite = sharesSite(&e.Limit)
	for _, m := range e.Matches() {
		l.conditions = append(l.conditions, compileCondition(&m))
		l.readsPath = l.readsPath || m.Path != "" || m.Host != "" || m.Headers["Host"] != ""
	}
	return l
}

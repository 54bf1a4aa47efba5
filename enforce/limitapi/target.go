package limitapi

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/charging"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/internal/keylimit"
)

// resolve adds the calls to a new check and a new bill, under the current limits. It charges
// nothing.
func (q *request) resolve() (p *problem) {
	q.check.Close()
	q.check, q.bill = nil, charging.Bill{}
	for i := range q.calls {
		if c := &q.calls[i]; c.has(fieldBudget) {
			p = q.addBudget(c)
		} else {
			p = q.addKey(c)
		}
		if p != nil && q.list {
			return p.inCall(i)
		}
	}
	return p
}

func (q *request) loadLimits() *problem {
	if q.stated = q.deps.Keys.Stated(); q.stated == nil {
		return unavailable("this node is not counting keys yet")
	}
	q.limits = cmp.Or(q.deps.Keys.Limits(), q.stated.Limits)
	return nil
}

func (q *request) addKey(c *call) *problem {
	if q.check == nil {
		if p := q.loadLimits(); p != nil {
			return p
		}
		q.check = q.checker.OpenOn(q.limits)
	}
	named := keycheck.Call{Limit: c.Name, Plan: c.plan, Cost: c.cost, Estimate: c.estimate}
	if c.has(fieldLimit) {
		if q.limits.Has(c.Name) {
			return invalid(`%s is configured in key_limits, so a call cannot state its limit; remove "limit", or use another name`, c.Name)
		}
		var err error
		if named.Entry, err = q.stated.Entry(c.Statement, q.deps.ParseAmounts); err != nil {
			return invalid(`"limit" is not valid: %v`, err)
		}
	}
	if err := q.check.AddCall(named, c.key()); errors.Is(err, keycheck.ErrUnknown) {
		return unknownName(q.limits)
	} else if err != nil {
		return invalid("%v", err)
	}
	return nil
}

// unknownName does not quote the name, which may be a key in the wrong field.
func unknownName(limits *keylimit.Limits) *problem {
	var names []string
	for _, e := range limits.Entries {
		names = append(names, e.Name)
	}
	return notFound(`no key limit has that name (configured: %s); add it to key_limits and run subak apply, or state it in the call, as in "limit": "5/min"`, cmp.Or(strings.Join(names, ", "), "none"))
}

func (q *request) addBudget(c *call) *problem {
	limiter, classes := q.deps.Budget(c.budget)
	index := slices.Index(classes, c.class)
	switch {
	case limiter == nil:
		return notFound("no budget has that name; subak status --all lists the budgets")
	case c.class == "" && len(classes) == 1:
		index = 0
	case c.class == "":
		return invalid(`the call lacks "class"; budget %s has %s`, c.budget, strings.Join(classes, ", "))
	case index < 0:
		return notFound("budget %s has no such class; it has %s", c.budget, strings.Join(classes, ", "))
	}
	// The limiter may keep the tenant's name, which is a part of the request's body.
	q.biller.AddNamed(&q.bill, q.classOf(c.budget, classes[index], limiter, index), strings.Clone(c.tenant), c.cost)
	return nil
}

// classCache holds the classes that calls have used, by budget and class. Preparing all classes at
// each change, as a listener does for those in its rules, would be slow with many budgets.
type classCache struct {
	mu     sync.Mutex
	byName map[[2]string]cachedClass
}

type cachedClass struct {
	*charging.Class
	limiter *enforce.Limiter
}

func (h *Handler) classOf(budget, class string, limiter *enforce.Limiter, index int) *charging.Class {
	cache := &h.classes
	cache.mu.Lock()
	defer cache.mu.Unlock()
	c, found := cache.byName[[2]string{budget, class}]
	if c.limiter == limiter {
		return c.Class
	}
	if found || cache.byName == nil { // the configuration has changed, so release all old limiters
		cache.byName = map[[2]string]cachedClass{}
	}
	c = cachedClass{h.biller.Renew(charging.Config{}).Class(strings.Clone(budget), class, limiter, index), limiter}
	cache.byName[[2]string{c.Budget, class}] = c
	return c.Class
}

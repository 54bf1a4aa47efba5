package keyadmin

import (
	"iter"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/admin/web"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/ratelimit"
)

// listedMax is the maximum number of ratelimit rules that a message or a list shows by default.
const listedMax = 10

// catalog lists, for one admin request, all limits that have keys: first the key limits, and then
// the rules of the listeners that are configured with ratelimit.
type catalog struct {
	keyLimits *keylimit.Limits // nil if there are none
	sums      *keylimit.Sums   // nil while the ratelimit listeners cannot count
	services  []*ratelimit.Service
	found     map[string]*ratelimit.Rule // cache, so that listing overrides scans the rules only once for each name

	// clusterCatalog sets these.
	base     *keylimit.Limits     // keyLimits before uses were added
	uses     []keylimit.StatedUse // from all nodes
	statedAt []string             // the nodes that have served the name that was asked for
}

func (mgr *Manager) catalog() *catalog {
	c := &catalog{keyLimits: mgr.deps.Limits(), sums: mgr.deps.Sums(), found: map[string]*ratelimit.Rule{}}
	if c.sums != nil {
		c.services = mgr.deps.RateLimits()
	}
	return c
}

func (c *catalog) empty() bool { return c.keyLimits == nil && len(c.services) == 0 }

func (c *catalog) entries() []*keylimit.Entry {
	if c.keyLimits == nil {
		return nil
	}
	return c.keyLimits.Entries
}

func (c *catalog) rules() iter.Seq2[string, func() *ratelimit.Rule] {
	return func(yield func(string, func() *ratelimit.Rule) bool) {
		for _, s := range c.services {
			for name, rule := range s.Rules() {
				if !yield(name, rule) {
					return
				}
			}
		}
	}
}

// find returns the limit with a name, or nil. The rule is nil for a key limit.
func (c *catalog) find(name string) (*keylimit.Entry, *ratelimit.Rule) {
	if e := entryOf(c.keyLimits, name); e != nil {
		return e, nil
	}
	r, looked := c.found[name]
	if !looked {
		for path, rule := range c.rules() {
			if path == name {
				r = rule()
				break
			}
		}
		c.found[name] = r
	}
	if r == nil {
		return nil, nil
	}
	return r.Entry, r
}

func (c *catalog) entry(name string) *keylimit.Entry {
	e, _ := c.find(name)
	return e
}

func entryOf(limits *keylimit.Limits, name string) *keylimit.Entry {
	if limits != nil {
		if i := slices.IndexFunc(limits.Entries, func(e *keylimit.Entry) bool { return e.Name == name }); i >= 0 {
			return limits.Entries[i]
		}
	}
	return nil
}

// noSuchLimit returns the error for an unknown limit. It omits the given name, which may be a
// secret key passed as the wrong argument.
func (c *catalog) noSuchLimit() error {
	var names []string
	for _, e := range c.entries() {
		names = append(names, e.Name)
	}
	for name := range c.rules() {
		if len(names) == len(c.entries())+listedMax {
			names = append(names, "...")
			break
		}
		names = append(names, name)
	}
	if names == nil {
		return refuse(web.ErrNotFound, "there are no key_limits")
	}
	return refuse(web.ErrNotFound, "no key limit has that name; there are: %s", strings.Join(names, ", "))
}

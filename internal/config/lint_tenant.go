package config

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/clientaddr"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// chargePath is one way in which a listener or Envoy service charges requests: the class that it
// charges, and how it identifies the tenant.
type chargePath struct {
	Target
	naming naming
	// source is the path of the field that identifies the tenant, or "".
	source string
	// fairOnly lists the paths of the tenant's key and priority fields, which have an effect only
	// in a class with tenants.fair.
	fairOnly []string
	egress   bool // paces response bodies, and is not part of a request's cost
	// statesCost is false if every request costs 1 only because nothing says otherwise.
	statesCost bool
}

// naming classifies the tenant names that a chargePath can produce, from none to arbitrary.
type naming uint8

const (
	noName        naming = iota
	addressIfFair        // no tenant field: fair classes use the client address
	address
	anyName
)

// chargePaths lists the charge paths of all frontends.
func (c *Config) chargePaths() (all []chargePath) {
	for i := range c.Listeners {
		path, l := fmt.Sprintf("listeners[%d]", i), &c.Listeners[i]
		add := func(to Target, cost int64, source string, t *TenantSource, charges []Charge, egress *Target) {
			w := t.chargePath(source)
			if l.Auth != nil {
				w.naming, w.source = anyName, path+".auth"
			}
			for _, charge := range append([]Charge{{Budget: to.Budget, Class: to.Class, Cost: cost}}, charges...) {
				rule := charge.Rule()
				w.Target, w.statesCost = Target{charge.Budget, charge.Class}, rule.Varies() || charge.Cost > 1
				all = append(all, w)
			}
			if egress != nil {
				w.Target, w.egress, w.statesCost = *egress, true, true
				all = append(all, w)
			}
		}
		if l.OnUnknown == ToDefault {
			add(l.Default, 1, path+".tenant", l.Tenant, withBackendCharges(l.Charges, l.Backends), l.Egress)
		} else if l.OnUnknown == Allow && len(c.KeyLimits) > 0 {
			add(Target{}, 1, path+".tenant", l.Tenant, nil, nil)
		}
		for j, r := range l.Rules {
			source, charges := path+".tenant", l.Charges
			if r.Tenant != nil {
				source = fmt.Sprintf("%s.rules[%d].tenant", path, j)
			}
			if len(r.Charges) > 0 {
				charges = r.Charges
			}
			if !r.Allow {
				add(Target{r.Budget, r.Class}, r.Cost, source, cmp.Or(r.Tenant, l.Tenant), withBackendCharges(charges, l.backendsOf(&r)), cmp.Or(r.Egress, l.Egress))
			}
		}
	}
	for i := range c.Envoy {
		all = append(all, c.Envoy[i].chargePaths(fmt.Sprintf("envoy[%d]", i))...)
	}
	return append(all, c.limitAPIChargePaths()...)
}

func (t *TenantSource) chargePath(path string) chargePath {
	if t == nil {
		return chargePath{naming: addressIfFair}
	}
	w := chargePath{naming: anyName, source: path, fairOnly: nonEmptyPaths(path+".key", t.Key, path+".priority", t.Priority)}
	if t.Client || t.Clearance {
		w.naming = address
	}
	return w
}

func (e *Envoy) chargePaths(path string) (all []chargePath) {
	if e.OnUnknown == ToDefault {
		all = append(all, chargePath{Target: e.Default})
	}
	for i, d := range e.Domains {
		all = append(all, chargePath{Target: Target{d.Budget, d.Class}})
		for j, r := range d.Rules {
			if r.Allow {
				continue
			}
			at := fmt.Sprintf("%s.domains[%d].rules[%d]", path, i, j)
			w := chargePath{Target: Target{cmp.Or(r.Budget, d.Budget), cmp.Or(r.Class, d.Class)}, fairOnly: nonEmptyPaths(at+".tenant_key", r.TenantKey, at+".tenant_priority", r.TenantPriority)}
			if r.Tenant != "" {
				w.naming, w.source = anyName, at+".tenant"
			}
			all = append(all, w)
		}
	}
	for i := range all {
		all[i].statesCost = true // Envoy can send it as hits_addend
	}
	return all
}

// nonEmptyPaths takes alternating paths and values, and returns the paths whose value is not empty.
func nonEmptyPaths(pairs ...string) (paths []string) {
	for pair := range slices.Chunk(pairs, 2) {
		if pair[1] != "" {
			paths = append(paths, pair[0])
		}
	}
	return paths
}

// tenantWiring reports mismatches between the budgets' tenant settings and the tenants that the
// frontends identify.
func (d *linter) tenantWiring() {
	ways := d.c.chargePaths()
	tenants := map[Target]*Tenants{}
	named := map[Target]naming{}
	for _, w := range ways {
		named[w.Target] = max(named[w.Target], w.naming)
	}
	for i, b := range d.c.Budgets {
		for j, class := range b.Classes {
			tenants[Target{b.Name, class.Name}] = class.Tenants
			// Warn only in the subak command, because an embedding Go program can charge classes
			// directly.
			if _, charged := named[Target{b.Name, class.Name}]; !charged && d.c.standalone && len(ways) > 0 {
				path := fmt.Sprintf("budgets[%d]", i)
				if len(b.Classes) > 1 {
					path += fmt.Sprintf(".classes[%d]", j)
				}
				d.warnf(path, "limits nothing at this node: no listener, rule or Envoy service charges it")
			}
		}
		for _, s := range d.tenantSections(i) {
			d.tenantSection(&b, s, named)
		}
	}
	d.sources(ways, tenants)
}

// tenantSection compares one tenants field with the best naming of each of its classes.
func (d *linter) tenantSection(b *Budget, s tenantSection, named map[Target]naming) {
	best, charged := noName, false
	var lacking []string
	for _, j := range s.classes {
		n, ok := named[Target{b.Name, b.Classes[j].Name}]
		// Only a fair class falls back to the client address.
		lacksTenant := n == noName || n == addressIfFair && !s.Fair
		if !ok { // no frontend charges the class, so only an embedding program can
			lacksTenant = !s.Fair && !d.c.standalone
		}
		if lacksTenant {
			lacking = append(lacking, b.Classes[j].Name)
		}
		best, charged = max(best, n), charged || ok
	}
	for _, class := range lacking {
		d.faultIf(d.hasAllFrontends() && len(lacking) == len(s.classes), s.path, "budget %s, class %s bounds its tenants, but no frontend of this node identifies the tenant of a request; "+
			"fix: add tenant: {client: true} to a listener or rule, or a header that clients cannot choose, or tenant to a rule of an Envoy service", b.Name, class)
	}
	if !charged || best == noName { // tenant names may come from a Go program or another node's frontends
		best = anyName
	}
	d.names(s, best)
}

// names reports named tenants that no request can match.
func (d *linter) names(s tenantSection, best naming) {
	for i, n := range s.Named {
		at := fmt.Sprintf("%s.named[%d].name", s.path, i)
		ip, notIP := netip.ParseAddr(n.Name)
		_, notNetwork := netip.ParsePrefix(n.Name)
		switch {
		case strings.Contains(n.Name, "*") || notNetwork == nil:
			d.faultf(at, "%q is one name, not a pattern or a network; fix: list each tenant, or send such requests to a class of their own by a rule", n.Name)
		case best != anyName && notIP != nil:
			d.faultIf(d.hasAllFrontends(), at, "no request can be tenant %q: no listener that charges this class reads a name, so its tenants are client addresses; "+
				"fix: add tenant: {header: X-Tenant} to the listener, and list the proxy that overwrites that header in trusted_peers", n.Name)
		case best != anyName && clientaddr.TenantName(ip) != n.Name:
			d.faultIf(d.hasAllFrontends(), at, "no request can be tenant %q: an address is spelled otherwise as a tenant; fix: write %s", n.Name, clientaddr.TenantName(ip))
		case strings.TrimSpace(n.Name) != n.Name:
			d.faultIf(d.hasAllFrontends(), at, "no request can be tenant %q: a header has no space at either end; fix: remove the spaces", n.Name)
		}
	}
}

// sources warns about tenant fields whose result no class or key limit uses.
func (d *linter) sources(ways []chargePath, tenants map[Target]*Tenants) {
	read, readIfFair := map[string]bool{}, map[string]bool{}
	byKeyLimit := slices.ContainsFunc(d.c.KeyPolicy(), func(l policy.Limit) bool { return reads(&l, policy.Tenant) })
	for _, w := range ways {
		t := tenants[w.Target]
		read[w.source] = read[w.source] || t != nil || byKeyLimit
		for _, path := range w.fairOnly {
			readIfFair[path] = readIfFair[path] || t != nil && t.Fair
		}
	}
	for i, l := range d.c.Listeners {
		if l.Concurrency != nil && l.Concurrency.PerTenant > 0 {
			maps.DeleteFunc(read, func(path string, _ bool) bool { return strings.HasPrefix(path, fmt.Sprintf("listeners[%d].", i)) })
		}
	}
	for _, path := range slices.Sorted(maps.Keys(read)) {
		if strings.HasSuffix(path, ".tenant") && !read[path] && d.c.AccessLog.Requests == "none" { // the access log uses the tenant too
			d.warnf(path, "limits no tenant: no class that these requests pay has a tenants field; add tenants: {fair: true} to the budget, or a key limit with per: {tenant: true}")
		}
	}
	for _, path := range slices.Sorted(maps.Keys(readIfFair)) {
		if !readIfFair[path] {
			d.warnf(path, "has no effect: no class that these requests pay is fair; add fair: true to its tenants")
		}
	}
}

package config

import (
	"cmp"
	"fmt"
	"time"

	"github.com/subak-io/subak/enforce/envoy/quota"
)

const (
	maxDomains   = 1000
	maxTextBytes = 256 // of a domain's name, a descriptor's key or a pattern
	minTTL       = time.Second
	maxTTL       = quota.TTLMax
)

func (k frontendChecker) envoys() {
	es := k.c.Envoy
	k.unique("envoy", len(es), func(i int) string { return es[i].Name })
	listeners := map[string]int{}
	for i := range k.c.Listeners {
		listeners[k.c.Listeners[i].Name] = i
	}
	for i := range es {
		path := fmt.Sprintf("envoy[%d]", i)
		if j, again := listeners[es[i].Name]; again && es[i].Name != "" {
			k.Fault(path+".name", fmt.Sprintf("%q is the name of listeners[%d] too", es[i].Name, j), "give each listener and Envoy service its own name")
		}
		k.envoy(path, &es[i])
	}
}

func (k frontendChecker) envoy(path string, e *Envoy) {
	if !k.Given(path + ".listen") {
		k.Fault(path+".listen", "is missing", "write an IP address and a port, such as 127.0.0.1:8081, or unix:/run/subak/envoy.sock")
	}
	k.tls(path+".tls", &e.TLS)
	k.masked(path+".trusted_peers", e.TrustedPeers)
	if e.RateLimit != nil {
		k.rateLimit(path, e)
	}
	k.onUnknown(path, &e.OnUnknown, &e.Default)
	if !e.RLS && !e.Quota.Enabled {
		k.Fault(path, "serves nothing: rls is false and quota is not enabled", "enable one of them, or remove this entry")
	}
	switch ttl, term := e.Quota.TTL, k.c.Gossip.Term; {
	case !e.Quota.Enabled && !k.Given(path+".quota.ttl"), k.Bad("gossip.term"):
	case ttl < minTTL || ttl > maxTTL || ttl%time.Second != 0:
		k.Fault(path+".quota.ttl", fmt.Sprintf("%v is not whole seconds between %v and %v", ttl, minTTL, maxTTL), "write 2s: Envoy supports only whole seconds")
	case ttl > term, e.Quota.Enabled && quota.Config{TTL: ttl}.Hold() > term:
		k.Fault(path+".quota.ttl", fmt.Sprintf("%v plus the time to reach Envoy is longer than gossip.term, %v", ttl, term),
			fmt.Sprintf("raise gossip.term to %v on all nodes, or shorten ttl (the default is 2s)", ttl+3*time.Second))
	}
	k.descriptorKey(path+".client_key", e.ClientKey, "remote_address")
	between(k.Report, path+".retry_jitter", e.RetryJitter, 0, maxJitter, jitterFix)
	k.domains(path+".domains", e.Domains)
}

func (k frontendChecker) domains(path string, ds []Domain) {
	if len(ds) > maxDomains {
		k.Fault(path, fmt.Sprintf("lists more than %d domains", maxDomains), "list fewer")
		return
	}
	first := map[string]int{}
	for i := range ds {
		at, d := fmt.Sprintf("%s[%d]", path, i), &ds[i]
		if j, again := first[d.Name]; again {
			k.Fault(at+".name", fmt.Sprintf("%q is the name of domains[%d] too", d.Name, j), "put the rules of a domain into one entry")
		} else if k.text(at+".name", d.Name, "write the domain of the Envoys' rate limit configuration") {
			first[d.Name] = i
		}
		k.domain(at, d)
	}
}

func (k frontendChecker) domain(path string, d *Domain) {
	d.Class = k.c.classOrOnly(d.Budget, d.Class)
	switch {
	case d.Class != "":
		k.target(path, d.Budget, d.Class)
	case d.Budget != "":
		k.known(path+".budget", "budget", d.Budget, namesOf(k.c.Budgets))
	}
	for i := range d.Rules {
		k.descriptorRule(fmt.Sprintf("%s.rules[%d]", path, i), d, &d.Rules[i])
	}
}

func (k frontendChecker) descriptorRule(path string, d *Domain, r *DescriptorRule) {
	if len(r.Match) == 0 {
		k.Fault(path+".match", "matches every descriptor", "write keys and patterns; use the domain's class for the rest")
	}
	for key, pattern := range r.Match {
		at := path + ".match"
		if k.text(at, key, "write keys of the descriptors, such as path or remote_address") && len(pattern) > maxTextBytes {
			k.Fault(at, fmt.Sprintf("the pattern of %s is longer than %d bytes", key, maxTextBytes), "write a shorter one")
		}
	}
	if r.Allow {
		k.allowsOnly(path, r.Cost, "budget", "class", "tenant", "tenant_key", "tenant_priority", "costs_afterwards")
		return
	}
	r.Class = k.c.classOrOnly(r.Budget, r.Class)
	budget, class := cmp.Or(r.Budget, d.Budget), cmp.Or(r.Class, d.Class)
	asDomain := r.Budget == "" && r.Class == "" && d.Class != ""
	unknown := r.Budget == "" && d.Budget != "" && k.c.budget(d.Budget) == nil
	if !asDomain && !unknown { // otherwise the error was reported for the domain
		k.target(path, budget, class)
	}
	if at := path + ".costs_afterwards"; d.CostsAfterwards && !r.CostsAfterwards && k.Given(at) {
		k.Fault(at, "cannot undo the domain's costs_afterwards", "remove it from the domain, and write it in the rules that need it")
	}
	between(k.Report, path+".cost", r.Cost, 1, maxCost, "write a whole number from 1")
	k.descriptorKey(path+".tenant_key", r.TenantKey, "api_key")
	k.descriptorKey(path+".tenant_priority", r.TenantPriority, "priority")
	k.descriptorKey(path+".tenant", r.Tenant, "remote_address")
}

// descriptorKey validates an optional Envoy descriptor key.
func (k frontendChecker) descriptorKey(path, key, example string) {
	if key != "" {
		k.text(path, key, "write a key of the descriptors, such as "+example)
	}
}

// text validates a name from Envoy's configuration: any characters, but not empty or too long.
func (k frontendChecker) text(path, s, fix string) bool {
	switch {
	case s == "":
		k.Fault(path, "is missing", fix)
	case len(s) > maxTextBytes:
		k.Fault(path, fmt.Sprintf("is longer than %d bytes", maxTextBytes), fix)
	default:
		return true
	}
	return false
}

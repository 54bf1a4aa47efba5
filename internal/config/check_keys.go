package config

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"golang.org/x/net/http/httpguts"

	"github.com/subak-io/subak/internal/base/clientaddr"
	"github.com/subak-io/subak/internal/base/money"
	"github.com/subak-io/subak/internal/base/yamlfile"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

const (
	minKeyTable = 10_000 // allows a few counters in each of the key table's 4,096 partitions
	perFix      = "write {header: X-Api-Key} or {client: true}; there are also host, clearance, query, cookie, path, tenant and descriptor"
)

func (k *checker) keyTuning() {
	between(k.Report, "node.key_table", k.c.Node.KeyTable, minKeyTable, maxCount, "write 4000000, which takes about 120 MB when full")
	between(k.Report, "node.key_wait", k.c.Node.KeyWait, time.Millisecond, time.Second, "write 10ms")
}

// keyChecker validates key_limits, once the budgets are checked.
type keyChecker struct{ *checker }

func (k keyChecker) limits() {
	limits, keys := k.c.KeyLimits, 0
	for i := range limits {
		p := limits[i].policy()
		keys += len(limits[i].Keys) + p.StoredKeys() - len(p.Keys) // the config epoch stores some settings as keys
	}
	switch {
	case len(limits) > policy.MaxLimits:
		k.Fault("key_limits", fmt.Sprintf("lists %d limits; at most %d are possible", len(limits), policy.MaxLimits), "write one limit with plans, or with path: true in per")
		return
	case keys > policy.MaxKeys:
		k.Fault("key_limits", fmt.Sprintf("names %d single keys; a file can have at most %d", keys, policy.MaxKeys), "use plans or keys_file, or set the keys with subak key set")
		return
	}
	k.unique("key_limits", len(limits), func(i int) string { return limits[i].Name })
	for i := range limits {
		k.limit(fmt.Sprintf("key_limits[%d]", i), &limits[i])
	}
}

func (k keyChecker) limit(path string, l *KeyLimit) {
	if !k.c.keepsBudgets {
		l.readRequestWords(k.c.budgetUnits())
	}
	before := len(k.Faults())
	k.per(path+".per", l.Per)
	k.classes(path+".classes", l)
	p := l.policy()
	if len(k.Faults()) == before && (len(p.Per) > 0 || len(l.Per) == 0) {
		k.keys(path+".keys", l, &p)
	}
	k.limitMatches(path+".match", l.Match)
	if len(l.Limit) > 0 || !k.Given(path+".concurrent") {
		k.amounts(path+".limit", l.Limit, &p)
	}
	if len(l.Per) == 0 {
		k.withoutPer(path, l)
	} else if l.Plans != nil {
		k.source(path+".plans", l.Plans.source(), "write header: X-Plan, or a descriptor")
	}
	k.plans(path+".plans", l.Plans, &p)
	if len(k.Faults()) == before && !slices.ContainsFunc(l.Limit, KeyAmount.invalid) {
		p = l.withFileAmounts(p)
		k.kind(path, &p)
		k.cost(path, &p)
		k.holds(path, &p)
		k.withClasses(path, &p)
		k.conserved(path+".conserved", l)
	}
	if l.CostOf != "" && p.CostOf == policy.Priced {
		k.Fault(path+".cost_of", "names a budget, but dollars come from prices", "remove it")
	}
}

func (k keyChecker) per(path string, sources KeySources) {
	parts := sources.parts()
	for i, s := range sources {
		at := entryPath(k.Report, path, i)
		k.source(at, s, perFix)
		prefix := func(at string, bits, byDefault, least, most int, examples string) {
			if k.Given(at) && !s.Client && bits != byDefault {
				k.Fault(at, "applies only to the client's address", "add client: true beside it, or remove it")
			} else if k.Given(at) {
				between(k.Report, at, bits, least, most, "write the size of the network that one client has, such as "+examples)
			}
		}
		prefix(at+".ipv4_prefix", s.IPv4Prefix, policy.MaxIPv4Prefix, policy.MinIPv4Prefix, policy.MaxIPv4Prefix, "24")
		prefix(at+".ipv6_prefix", s.IPv6Prefix, clientaddr.DefaultBits, policy.MinIPv6Prefix, policy.MaxIPv6Prefix, "56 or 48")
	}
	for i, part := range parts {
		if slices.Contains(parts[:i], part) {
			k.Fault(path, fmt.Sprintf("names %v twice", part), "keep one of the two")
		}
	}
	if len(parts) > policy.MaxParts {
		k.Fault(path, fmt.Sprintf("has more than %d sources", policy.MaxParts), "write fewer")
	}
}

// entryPath returns the path of an entry in a list that may be written as its only entry.
func entryPath(r *yamlfile.Report, path string, i int) string {
	if at := fmt.Sprintf("%s[%d]", path, i); r.Given(at) {
		return at
	}
	return path
}

// withoutPer checks that a limit without per has no field that reads a request. Its author would
// expect it to limit requests, which it does not.
func (k keyChecker) withoutPer(path string, l *KeyLimit) {
	var field string
	switch {
	case len(l.Match) > 0:
		field = "match"
	case l.CostOf != "":
		field = "cost_of"
	case l.Plans != nil && l.Plans.source() != KeySource{}:
		field = "the header or descriptor of plans"
	default:
		return
	}
	k.Fault(path+".per", "is missing, so "+field+" has no effect", perFix+"; for a limit that only programs name, remove "+field)
}

func (k keyChecker) source(path string, s KeySource, fix string) {
	switch {
	case s == KeySource{} && k.noErrorsBelow(path):
		k.Fault(path, "names no part of a request", fix)
	case s.Header != "" && !httpguts.ValidHeaderFieldName(s.Header):
		k.Fault(path+".header", fmt.Sprintf("%q is not a header name", s.Header), "write a name such as X-Api-Key")
	case s.Cookie != "" && !httpguts.ValidHeaderFieldName(s.Cookie):
		k.Fault(path+".cookie", fmt.Sprintf("%q is not the name of a cookie", s.Cookie), "write a name such as session")
	case strings.ContainsAny(s.Query, "?&="):
		k.Fault(path+".query", fmt.Sprintf("%q is not the name of a parameter", s.Query), "write the name only, such as api_key")
	}
	for field, name := range map[string]string{"header": s.Header, "query": s.Query, "cookie": s.Cookie, "descriptor": s.Descriptor} {
		if _, isBool := yamlfile.ParseBool(name); isBool && len(name) > len("off") {
			k.Fault(path+"."+field, fmt.Sprintf("is %s, where a name is expected", name), fmt.Sprintf("write the name of the %s", field))
		} else if len(name) > maxTextBytes {
			k.Fault(path+"."+field, fmt.Sprintf("is longer than %d bytes", maxTextBytes), "write a shorter name")
		}
	}
}

// noErrorsBelow reports whether no error, such as an unknown field, was recorded under path.
func (k keyChecker) noErrorsBelow(path string) bool {
	return !slices.ContainsFunc(k.Faults(), func(f Fault) bool { return strings.HasPrefix(f.Field, path+".") })
}

func (k keyChecker) amounts(path string, a KeyAmounts, limit *policy.Limit) {
	if what, fix := a.problem(limit); what != "" {
		k.Fault(path, what, fix)
	}
}

func (k keyChecker) plans(path string, p *KeyPlans, limit *policy.Limit) {
	if p == nil {
		return
	}
	switch {
	case p.Header != "" && p.Descriptor != "":
		k.Fault(path, "names a header and a descriptor", "keep one of the two")
	case len(p.Limits) == 0:
		k.Fault(path+".limits", "is missing", "write each plan with its limit, such as {pro: 1000/min, staff: unlimited}")
	case len(p.Limits) > policy.MaxPlans:
		k.Fault(path+".limits", fmt.Sprintf("has more than %d plans", policy.MaxPlans), "write fewer, and use keys for single customers")
	}
	for name, amounts := range p.Limits {
		at := yamlfile.Join(path+".limits", name)
		k.label(at, name)
		k.amounts(at, amounts, limit)
	}
}

// label validates a literal key or a plan name. Messages omit the text, which may be a secret.
func (k keyChecker) label(path, text string) {
	switch {
	case strings.TrimSpace(text) == "":
		k.Fault(path, "has an entry without a name", "write the value that requests have")
	case len(text) > policy.MaxKeyBytes:
		k.Fault(path, fmt.Sprintf("has a name of more than %d bytes", policy.MaxKeyBytes), "write a shorter one; subak key set takes longer keys")
	case strings.ContainsRune(text, utf8.RuneError):
		k.Fault(path, "has a name that is not UTF-8", "save the file as UTF-8")
	case strings.HasPrefix(text, redacted):
		k.Fault(path, "has a key that subak config print has redacted", "write the key itself, from the original file")
	}
}

func (k keyChecker) keys(path string, l *KeyLimit, p *policy.Limit) {
	first := map[string]string{}
	for _, key := range slices.Sorted(maps.Keys(l.Keys)) {
		at := yamlfile.Join(path, key)
		k.label(at, key)
		k.amounts(at, l.Keys[key], p)
		spelt, err := p.Canonical(key)
		other, again := first[spelt]
		if p.PerHost() && err != nil {
			k.Fault(at, "has a key that no request can have: "+err.Error(), "correct it")
		} else if again && err == nil && slices.ContainsFunc(p.Per, policy.Source.IsHost) && !reads(p, policy.Client) {
			k.Fault(at, fmt.Sprintf("has the same host on line %d", k.Place(other).Line), "keep one of the two")
		} else if err != nil {
			k.Fault(at, "has a key that no request can have: "+err.Error(), "write it so, in quotes; to exempt a network, write match: {except_network: [...]}, and for its own amount, another limit with match: {network: [...]}")
		} else if again {
			fix := fmt.Sprintf("keep one of the two; all IPv6 addresses of a /%d are one client", p.ClientBits())
			if p.IPv4Prefix != 0 {
				fix += fmt.Sprintf(", and all IPv4 addresses of a /%d", p.IPv4Prefix)
			}
			k.Fault(at, fmt.Sprintf("has the same key on line %d", k.Place(other).Line), fix)
		}
		first[spelt] = at
	}
}

// kind checks that burst and window have an amount to apply to. They do not apply to amounts per
// day or month, which follow the calendar.
func (k keyChecker) kind(path string, p *policy.Limit) {
	periods := periodsOf(p)
	const calendarFix = "write an amount such as 100/min, or 24h in place of day"
	if k.Given(path + ".burst") {
		between(k.Report, path+".burst", p.Burst, 1, policy.MaxUnits, "write how many may pass at once, such as 20, or remove it")
	}
	switch {
	case p.Burst > 0 && periods == 0:
		k.Fault(path+".burst", "needs an amount that is not per day or month, which follow the calendar", calendarFix)
	case p.Sliding && periods == 0:
		k.Fault(path+".window", "needs an amount that is not per day or month, which follow the calendar", calendarFix)
	case p.Sliding && p.Burst > 0 && periods == 1:
		k.Fault(path+".window", "has no effect, because burst makes the limit a token bucket", "keep one of the two")
	}
}

func (k keyChecker) conserved(path string, l *KeyLimit) {
	if l.saysConserved(true) && l.Strict {
		k.Fault(path, "cannot be combined with strict, which already holds in a partition", "remove one of the two")
	}
}

// holds checks concurrent, count_status and ban.
func (k keyChecker) holds(path string, p *policy.Limit) {
	if at := path + ".concurrent"; k.Given(at) {
		between(k.Report, at, p.Concurrent, 1, policy.MaxConcurrent, "write how many requests of one key may run at once, such as 4, or remove it")
	}
	if p.Ban != 0 {
		between(k.Report, path+".ban", p.Ban, time.Second, policy.MaxPeriod, "write how long a key stays refused, such as 15m, or remove it")
	}
	for _, status := range p.CountStatus {
		between(k.Report, path+".count_status", status, policy.MinStatus, policy.MaxStatus, "write HTTP statuses, such as [401, 403]")
	}
	const amountFix = "add a limit such as 5/15min, or remove it"
	unrecordedByMajority := p.Concurrent > 0 || p.Ban > 0 || len(p.CountStatus) > 0
	switch counts := slices.ContainsFunc(p.All(), func(a policy.Allowed) bool { return len(a.Amounts) > 0 }); {
	case p.Strict && unrecordedByMajority:
		k.Fault(path+".strict", "cannot be combined with concurrent, count_status or ban, which a majority does not record", "remove it, or write a second key limit for the strict amount")
	case !counts && len(p.CountStatus) > 0:
		k.Fault(path+".count_status", "needs an amount in which to count the responses", amountFix)
	case !counts && p.Ban > 0:
		k.Fault(path+".ban", "needs an amount for a key to exceed; concurrent starts no ban", amountFix)
	case len(p.CountStatus) > 0 && p.CostOf+p.Unit != "" && !p.OnlyCallers() && !meansRequests(p.Unit, k.c.budgetUnits()):
		k.Fault(path+".count_status", "counts requests, but this limit takes its costs from a budget or from prices", "remove it, or move it to a key limit in requests")
	}
}

// cost checks that some budget measures the unit that the key limit counts. For a change that lists
// no budgets, package epoch checks this against the cluster's current budgets.
func (k keyChecker) cost(path string, p *policy.Limit) {
	unit, names := cmp.Or(p.Unit, "requests"), budgetsIn(p.Unit, k.c.budgetUnits())
	at := path + ".cost_of"
	switch {
	case p.OnlyCallers(): // each call states its cost
	case p.Unit == money.Unit: // see checker.dollars
	case k.c.keepsBudgets || slices.ContainsFunc(k.c.Budgets, func(b Budget) bool { return b.Limit.Unit == "" }):
	case p.CostOf != "" && k.c.isBackendBudget(p.CostOf):
		k.Fault(at, fmt.Sprintf("%s is a backend's own budget, and a call that goes to another backend would escape this limit", p.CostOf),
			fmt.Sprintf("add a budget in %s, which may be as high as you like, to the listener's charges, and name that", unit))
	case p.CostOf != "":
		if k.known(at, "budget", p.CostOf, namesOf(k.c.Budgets)) && !slices.Contains(names, p.CostOf) {
			k.Fault(at, fmt.Sprintf("%s is in %s, but this limit is in %s", p.CostOf, k.c.budget(p.CostOf).Limit.Unit.noun(), unit), "write both in the same unit")
		}
	case p.Unit == "":
	case len(names) == 0 && p.Unit == "dollars":
		k.Fault(path+".limit", "is in dollars, but no budget is", "for the prices of models, write it as $500/month")
	case len(names) == 0:
		k.Fault(path+".limit", fmt.Sprintf("is in %s, but no budget is, so nothing says what a request costs", unit), missingBudgetFix(p))
	case len(names) > 1:
		k.Fault(at, fmt.Sprintf("is missing, and several budgets are in %s", unit), "write "+yamlfile.OneOf(names))
	}
}

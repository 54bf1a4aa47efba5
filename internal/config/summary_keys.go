package config

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/subak-io/subak/internal/base/money"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// KeyLimitSummary is one key limit, in words.
type KeyLimitSummary struct {
	Name    string   `json:"name"`
	Per     string   `json:"per"`
	Match   string   `json:"match"`
	Limit   string   `json:"limit"`
	Details []string `json:"details,omitempty"` // counting method, plans and individual keys, with secrets hidden
}

func (c *Config) keySummaries() (all []KeyLimitSummary) {
	for _, l := range c.KeyPolicy() {
		s := KeyLimitSummary{Name: l.Name, Per: l.DescribeKey(), Match: l.DescribeMatch(), Limit: defaultWords(&l), Details: countingWords(&l)}
		s.Details = append(s.Details, c.keyLimit(l.Name).keysFileWords(&l)...)
		s.Details = append(s.Details, c.reachWords(&l)...)
		for _, name := range slices.Sorted(maps.Keys(l.Plans)) {
			s.Details = append(s.Details, fmt.Sprintf("plan %q in %v: %s", name, cmp.Or(l.PlanBy.String(), "the call"), allowedWords(l.Plans[name], l.Unit)))
		}
		keys := slices.Sorted(maps.Keys(l.Keys))
		for _, key := range keys[:min(len(keys), maxListed)] {
			s.Details = append(s.Details, fmt.Sprintf("key %q: %s", l.Redact(key), allowedWords(l.Keys[key], l.Unit)))
		}
		if more := len(keys) - maxListed; more > 0 {
			s.Details = append(s.Details, fmt.Sprintf("and %d more keys", more))
		}
		all = append(all, s)
	}
	return all
}

// reachWords states what users of other limiters may not expect of a limit, but what no warning can tell
// from their intent.
func (c *Config) reachWords(l *policy.Limit) (lines []string) {
	all := l.Matches()
	if i := slices.IndexFunc(all, func(m policy.Match) bool { return m.Path != "" && !strings.Contains(m.Path, "*") }); i >= 0 {
		lines = append(lines, fmt.Sprintf("exactly the path %s; %s/* would include the paths below it", all[i].Path, strings.TrimSuffix(all[i].Path, "/")))
	}
	hasCosts := func(listener Listener) bool {
		return slices.ContainsFunc(listener.Rules, func(r ClassRule) bool { return r.Cost > 1 })
	}
	if mayHaveCost := !l.OnlyCallers() && len(l.Classes)+len(l.CountStatus) == 0; mayHaveCost && l.CostOf == "" && slices.ContainsFunc(c.Listeners, hasCosts) {
		lines = append(lines, "each request counts 1, whatever its rule's cost; with cost_of, it would count that cost")
	}
	return lines
}

func defaultWords(l *policy.Limit) string {
	amounts, slots := allowedWords(l.Default, l.Unit), humanize.Comma(l.Concurrent)+" in progress at once"
	switch {
	case l.Concurrent == 0 || l.Default.Blocked:
		return amounts
	case len(l.Default.Amounts) == 0:
		return slots
	}
	return amounts + " and " + slots
}

func allowedWords(allowed policy.Allowed, unit string) string {
	if len(allowed.Amounts) == 0 {
		return allowed.String()
	}
	var words []string
	for _, a := range allowed.Amounts {
		period := "in each calendar " + string(a.Calendar)
		if a.Calendar == "" {
			_, written, _ := strings.Cut(a.String(), "/")
			period = cmp.Or(map[time.Duration]string{time.Second: "a second", time.Minute: "a minute", time.Hour: "an hour"}[a.Period], "in "+written)
		}
		amount := amountWords(float64(a.Units), Unit(cmp.Or(unit, "requests")))
		if unit == money.Unit {
			amount = money.FormatDollars(a.Units)
		}
		words = append(words, amount+" "+period)
	}
	return strings.Join(words, " and ")
}

// countingWords describes a limit's windows or bucket, its cost source, and its strict and shadow
// modes.
func countingWords(l *policy.Limit) (lines []string) {
	add := func(when bool, line string) {
		if when {
			lines = append(lines, line)
		}
	}
	periods := periodsOf(l)
	if l.IsBucket() {
		periods--
	}
	burst := humanize.Comma(l.Burst)
	if l.Unit == money.Unit {
		burst = money.FormatDollars(l.Burst)
	} else if l.Burst == 0 {
		burst = "one second's amount"
	}
	add(l.IsBucket(), fmt.Sprintf("the shortest period is a token bucket: %s at once, then evenly", burst))
	add(len(l.Classes) > 0, "classes share the bucket, by priority and with their reserves: "+l.DescribeClasses())
	add(periods > 0 && l.Sliding, "windows slide: no period at all holds more")
	add(periods > 0 && !l.Sliding, "a window opens with the key's first request")
	add(l.CostOf == policy.Priced && !l.OnlyCallers(), "a call costs its tokens at its model's price")
	add(l.CostOf != "" && l.CostOf != policy.Priced, "a request costs what it pays to budget "+l.CostOf)
	add(len(l.CountStatus) > 0, "a request counts only if its status is "+l.DescribeStatuses()+", or unknown")
	add(l.Ban > 0, fmt.Sprintf("a key that exceeds an amount is banned for %v", l.Ban))
	add(l.Strict, "strict: never exceeded, and refused without a majority of the nodes")
	add(l.Unconserved, "not conserved: each side of a partition may admit all that a key has left")
	add(l.Shadow, "shadow: counted, but nothing is refused")
	return lines
}

// periodsOf returns the maximum number of non-calendar amounts that apply to one key.
func periodsOf(l *policy.Limit) (most int) {
	for _, allowed := range l.All() {
		most = max(most, len(slices.DeleteFunc(slices.Clone(allowed.Amounts), func(a policy.Amount) bool { return a.Period == 0 })))
	}
	return most
}

// eachOverAll describes the cluster-wide rate that tenants.each allows a tenant who uses every
// node.
func (c *Config) eachOverAll(each Portion) string {
	const advice = "; key_limits count over all nodes"
	switch n := len(c.Nodes); {
	case c.Nodes.Auto():
		return ", so as many times that as there are nodes" + advice
	case n > 1:
		return fmt.Sprintf(", so up to %s over the %d nodes", rateWords(each.Amount, each.Period, n), n) + advice
	}
	return ""
}

package keylimit

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// Meaning lists the properties of a limit on which its stored counts, bans and overrides depend: all
// that enters the text of a key or the ID of a count, except the limit's name. The stored state has
// its full effect under any limit of that name that has at least these properties. Amounts are not
// among them, since a key keeps its counts when they change.
//
// Snapshots store the phrases and a restore compares them, so they must never be reworded.
func Meaning(l policy.Limit) []string {
	e := &Entry{Limit: l}
	phrases := []string{"counts " + cmp.Or(l.Unit, "requests"), "has keys of " + keyShape(&l), "is not strict", "has no count_status"}
	if l.Strict {
		phrases[2] = "is strict"
	}
	if len(l.CountStatus) > 0 {
		phrases[3] = "has count_status"
	}
	if e.Direct() {
		phrases = append(phrases, "applies bans and timed blocks")
	}
	all := slices.Concat([]policy.Allowed{l.Default}, slices.Collect(maps.Values(l.Plans)), slices.Collect(maps.Values(l.Keys)))
	for _, allowed := range all {
		for _, a := range allowed.Amounts {
			if window := e.storedWindow(&allowed, a); window != "" {
				phrases = append(phrases, "has "+window)
			}
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(phrases)))
}

// keyShape omits the names of headers and parameters, which do not change the text of a key.
func keyShape(l *policy.Limit) string {
	var parts []string
	for _, s := range l.Sources() {
		if s.From == policy.Client && l.IPv4Prefix != 0 {
			parts = append(parts, fmt.Sprintf("an address (IPv4 /%d, IPv6 /%d)", l.IPv4Prefix, l.ClientBits()))
		} else if s.From == policy.Client {
			parts = append(parts, fmt.Sprintf("an address (IPv6 /%d)", cmp.Or(l.IPv6Prefix, 64)))
		} else {
			parts = append(parts, "a text")
		}
	}
	return strings.Join(parts, " and ")
}

// storedWindow describes how an amount is counted, or returns "" for a period under an hour. Such counts
// have usually ended by the time of a restore, which they must not hold up.
func (e *Entry) storedWindow(allowed *policy.Allowed, a policy.Amount) string {
	if a.Calendar != "" {
		return "an amount per calendar " + string(a.Calendar)
	}
	var r count.Rule
	e.rule(&r, allowed, &a)
	if r.Period < time.Hour {
		return ""
	}
	kind := "a fixed window"
	if e.IsBucket() && a == shortest(allowed) { // r.Kind is Sliding for a strict bucket
		kind = "a token bucket"
	} else if e.Sliding {
		kind = "a sliding window"
	}
	return fmt.Sprintf("%s of %v", kind, a.Period)
}

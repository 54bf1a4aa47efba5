package enforce

import (
	"strings"

	"github.com/subak-io/subak/enforce/tenant"
)

// Priority is the priority that a client requests. It orders the requests of one tenant in a fair
// class, and has no effect between tenants.
type Priority int8

// The priorities.
const (
	Low Priority = iota - 1
	Normal
	High
)

// ParsePriority reads "high", "low", or the urgency of an RFC 9218 Priority field, where
// u=0 to u=2 are High and u=4 to u=7 are Low. Anything else is Normal.
func ParsePriority(s string) Priority {
	p := Normal
	for item := range strings.SplitSeq(s, ",") {
		switch item = strings.TrimSpace(item); {
		case strings.EqualFold(item, "high"):
			p = High
		case strings.EqualFold(item, "low"):
			p = Low
		case len(item) == 3 && item >= "u=0" && item <= "u=7":
			p = min(max('3'-Priority(item[2]), Low), High)
		}
	}
	return p
}

// FlowOf returns the Flow for a key and a priority. key is the key's hash, or 0 for none.
func FlowOf(key uint64, p Priority) tenant.Flow {
	return tenant.FlowOf(key, int8(min(max(p, Low), High)))
}

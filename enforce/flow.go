package enforce

import "strings"

// Priority is what a client claims for a request. It orders the requests of one tenant in a
// fair class, and has no effect between tenants.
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

// Flow is a request's place inside its tenant: a key, an address and a priority. The keys of
// a tenant share its part equally, and so do the addresses of a key. The zero value is no key
// and no address at Normal priority.
type Flow uint64

// A Flow has the priority in its lowest bits, then the key, then the address.
const (
	keyShift, addressShift = 2, 33
	keyMask                = 1<<(addressShift-keyShift) - 1
)

// FlowOf returns the flow of a key's hash, 0 for none, and a priority.
func FlowOf(key uint64, p Priority) Flow {
	return Flow(key&keyMask<<keyShift | uint64(min(max(p, Low), High))&3)
}

// From returns the flow with the hash of the client's address, 0 for none.
func (f Flow) From(address uint64) Flow { return f&(1<<addressShift-1) | Flow(address<<addressShift) }

func (f Flow) place() uint64 { return uint64(f >> keyShift) }

func (f Flow) key() uint64 { return f.place() & keyMask }

func (f Flow) address() uint64 { return uint64(f >> addressShift) }

func (f Flow) priority() Priority { return Priority(f<<6) >> 6 }

package gossip

import (
	"regexp"
	"sync/atomic"
	"time"
)

// otherKeyFor is how long a contact with another gossip key is reported. A node without peers repeats its contacts to
// the seeds more often than that.
const otherKeyFor = 30 * time.Second

// keyMismatch records the last contact with a node that has this cluster's name, but no key in common with this node.
type keyMismatch struct{ last atomic.Pointer[mismatch] }

type mismatch struct {
	host string
	at   time.Time
}

func (k *keyMismatch) note(host string) { k.last.Store(&mismatch{host, time.Now()}) }

// sourceInLog matches the host at the end of memberlist's messages about a packet or a stream.
var sourceInLog = regexp.MustCompile(`from=\[?([0-9a-fA-F.:]+?)\]?:\d+$`)

// noteLogged records the source that a message of memberlist names.
func (k *keyMismatch) noteLogged(text string) {
	if m := sourceInLog.FindStringSubmatch(text); m != nil {
		k.note(m[1])
	}
}

// OtherKey returns the address or name of a node that has recently used another gossip key, or none. It returns "" if
// there is no such node. The sender is not authenticated, so use the result only for messages.
func (s *sharedState) OtherKey() string {
	if m := s.mismatch.last.Load(); m != nil && time.Since(m.at) < otherKeyFor {
		return m.host
	}
	return ""
}

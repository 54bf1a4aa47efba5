package replication

import (
	"fmt"
	"strings"
)

// VotingState returns all state that later votes depend on, except for timers shorter than a
// minute.
func (c *Core) VotingState() string {
	var b strings.Builder
	v := c.voter
	old := func(since int64) bool { return v.now-since > int64(minVoterWait) }
	fmt.Fprint(&b, v.caughtUp, v.caughtUpIn.hash, v.pastRosters, v.roster, v.marker.pending, v.incompleteUntil > v.now, old(v.since))
	for _, p := range v.peers {
		if p != v.self {
			fmt.Fprint(&b, p.name, p.live, p.hello, p.transferReceived && !v.caughtUp, p.markerChecked && v.marker.pending, old(p.rosterAt))
		}
	}
	return b.String()
}

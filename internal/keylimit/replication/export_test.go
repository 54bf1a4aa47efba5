package replication

import (
	"fmt"
	"strings"
)

// VotingState describes all that later votes depend on, except for timers shorter than a minute.
func (c *Core) VotingState() string {
	var b strings.Builder
	v := c.council
	old := func(since int64) bool { return v.now-since > int64(waitLeast) }
	fmt.Fprint(&b, v.whole, v.wholeIn.hash, v.formers, v.roster, v.marker.pending, v.lacking > v.now, old(v.since))
	for _, p := range v.peers {
		if p != v.self {
			fmt.Fprint(&b, p.name, p.live, p.hello, p.toldOnce && !v.whole, p.testified && v.marker.pending, old(p.rosterAt))
		}
	}
	return b.String()
}

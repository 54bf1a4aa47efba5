package durable

import (
	"slices"
	"strings"
	"time"
)

// Holders that do not answer may only be cut off, and then nothing is lost. Their gap makes exports
// a lower bound from the start. But it is not called a loss until they return without their files, or
// are no longer members.

const (
	// allAbsent and noAnswer are parts of a gap's cause. They must not change, because they also
	// identify the silent nodes in a gap from a peer or a manifest.
	allAbsent = " may be incomplete, because no copy of some is left here: "
	noAnswer  = "there is no answer from "
	// maxSilentNames is the number of silent nodes that a cause names.
	maxSilentNames = 5
)

// silentNodes returns the nodes that a gap names, if their silence is its only cause.
func (g *Gap) silentNodes() []string {
	_, names, found := strings.Cut(g.Cause, allAbsent+noAnswer)
	if !found || g.Fatal == 0 {
		return nil
	}
	return strings.Split(names, ", ")
}

// Awaited reports whether an open gap will close by itself when unreachable members return. It also
// returns those members. There are none in the moment between their return and the end of the gap.
func (d *Driver) Awaited(g Gap) (absent []string, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.tracker.awaited(time.Now(), g)
}

func (t *tracker) awaited(now time.Time, g Gap) (absent []string, ok bool) {
	names, gone := g.silentNodes(), 0
	for _, name := range names {
		var s *observation
		if p, reports := t.peers[name]; reports {
			s = p.observation(name, g.Kind)
		}
		switch {
		case s != nil && slices.ContainsFunc(g.Missing, s.continues):
		case s != nil, t.members != nil && !slices.Contains(t.members, name):
			gone++
		case name != t.self:
			absent = append(absent, name)
		}
	}
	if len(absent) == 0 && len(names) < len(g.Missing) {
		_, gone = t.stillLost(g) // the nodes that the cause has no room for decide
	}
	return absent, g.Open(now) && len(names) > 0 && gone < g.Fatal
}

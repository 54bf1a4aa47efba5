package changes

import (
	"fmt"
	"slices"
	"strings"

	"github.com/subak-io/subak/gossip"
	"github.com/subak-io/subak/internal/calendar"
	"github.com/subak-io/subak/internal/epoch"
)

// checkCalendar refuses to give a calendar to members that cannot read it. They would never adopt
// the epoch, and would confirm no advance on an allowance for those that did.
func (d *Desk) checkCalendar(doc, present *epoch.Document) error {
	if doc == nil || doc.Calendar == present.Calendar || doc.Calendar == (calendar.Spec{}) {
		return nil
	}
	var older []string
	nodes := doc.Over(present).Nodes
	for _, m := range d.deps.Peers() {
		member := slices.ContainsFunc(nodes, func(n epoch.Node) bool { return n.Name == m.Name })
		// The versions without greetings are those without calendars.
		if member && !m.Greets && m.Refused == "" && m.State <= gossip.Suspect {
			older = append(older, m.Name)
		}
	}
	if len(older) == 0 {
		return nil
	}
	return fmt.Errorf("cluster.time_zone and cluster.first_day are unknown to the version that runs on %s; fix: upgrade all nodes first", strings.Join(older, ", "))
}

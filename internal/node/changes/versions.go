package changes

import (
	"fmt"
	"slices"
	"strings"

	"github.com/subak-io/subak/gossip"
	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/model/epoch"
)

// checkVersions rejects a change that introduces settings, such as a calendar or key limits, which
// some members' releases cannot read. Those members would never adopt the epoch, and so would
// neither confirm reservations of an allowance nor count keys.
func (d *Manager) checkVersions(doc, present *epoch.Document) error {
	var fields string
	switch {
	case doc == nil:
		return nil
	case len(doc.KeyLimits) > 0 && len(present.KeyLimits) == 0:
		fields = "key_limits"
	case doc.Calendar != present.Calendar && doc.Calendar != (calendar.Spec{}):
		fields = "cluster.time_zone and cluster.first_day"
	case limitsNothing(doc) && !limitsNothing(present):
		fields = "files without budgets"
	default:
		return nil
	}
	var older []string
	nodes := doc.Over(present).Nodes
	for _, m := range d.deps.Peers() {
		member := slices.ContainsFunc(nodes, func(n epoch.Node) bool { return n.Name == m.Name })
		// Detect older releases by the absence of gossip greetings, which were introduced in the
		// same release as these settings.
		if member && !m.Greets && m.Refused == "" && m.State <= gossip.Suspect {
			older = append(older, m.Name)
		}
	}
	if len(older) == 0 {
		return nil
	}
	return fmt.Errorf("%s are unknown to the version that runs on %s; fix: upgrade all nodes first", fields, strings.Join(older, ", "))
}

// limitsNothing reports whether doc has neither budgets nor key limits, as when all limits come
// from the frontends' ratelimit sections.
func limitsNothing(doc *epoch.Document) bool { return len(doc.Budgets)+len(doc.KeyLimits) == 0 }

package changes

import (
	"fmt"
	"slices"

	"github.com/subak-io/subak/internal/admin/status"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/model/epoch"
)

// warnOfDisruption adds to out the warnings about traffic that stops, or loses its class, once next has
// replaced present. next is nil if the change only declares nodes dead.
func (d *Manager) warnOfDisruption(out *api.Change, present, next *epoch.Document) {
	if next == nil {
		return
	}
	warnings, disrupts := d.deps.CheckFrontends(present, next)
	stops := stoppedBy(present, next)
	out.Warnings = slices.Concat(out.Warnings, stops, warnings)
	out.Disrupts = out.Disrupts || disrupts || len(stops) > 0
}

// stoppedBy describes the traffic that next refuses entirely, whatever the frontends' rules are, and
// that present does not.
func stoppedBy(present, next *epoch.Document) (stops []string) {
	removed := slices.DeleteFunc(present.NodeNames(), func(name string) bool { return slices.Contains(next.NodeNames(), name) })
	if len(removed) > 0 && next.Auto == nil {
		stops = append(stops, "these nodes are removed, and will admit nothing: "+status.Names(removed))
	}
	for _, l := range next.KeyLimits {
		wasBlocked := slices.ContainsFunc(present.KeyLimits, func(old policy.Limit) bool { return old.Name == l.Name && blocksByDefault(&old) })
		if blocksByDefault(&l) && !wasBlocked {
			stops = append(stops, fmt.Sprintf("the key limit %s will refuse every key that has no amount of its own", l.Name))
		}
	}
	return stops
}

func blocksByDefault(l *policy.Limit) bool { return l.Default.Blocked && !l.Shadow }

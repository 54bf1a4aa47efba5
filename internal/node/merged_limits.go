package node

import (
	"time"

	"github.com/subak-io/subak/internal/admin/status"
	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/model/epoch"
)

// mergedFor is how long the alarm "merged" lasts, unless the former limits return.
const mergedFor = int64(10 * time.Minute)

// mergedLimits remembers the configuration that the node had before it left its cluster for another.
type mergedLimits struct {
	former *epoch.Document
	at     int64 // on the lease clock
}

// alarms reports the limits that differ from those before a recent merge. A node cannot tell whether
// the other cluster was a part of its own, or a copy for another purpose.
func (m *mergedLimits) alarms(now int64, present *epoch.Document) []api.Alarm {
	if m.former == nil || now-m.at >= mergedFor {
		return nil
	}
	var changed []string
	for _, d := range epoch.Diff(m.former, present) {
		if d.OfLimitValue() {
			changed = append(changed, d.String())
		}
	}
	if changed == nil {
		return nil
	}
	f := fault.New("%s ago this node's cluster merged into another of the same name and gossip key, which has other limits (%s)", status.Seconds(now-m.at), status.Names(changed))
	f.Fix = "if the clusters must be separate, stop the nodes that have this alarm, and repeat their first start with new data directories and their own cluster.name and gossip key. " +
		"Otherwise, to restore the limits for all nodes, run subak apply -f FILE --revert"
	return api.AlarmOf(api.AlarmMerged, f.WithID(status.Names(changed)))
}

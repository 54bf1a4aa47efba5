package changes

import (
	"fmt"

	"github.com/subak-io/subak/internal/admin/status"
	"github.com/subak-io/subak/internal/core/change"
)

// describeOutlook returns warnings that say what a change does while it waits for unreachable nodes.
func describeOutlook(o *change.Outlook) []string {
	if len(o.Absent) == 0 {
		return nil
	}
	absent, remedy := status.Names(o.Absent), "subak status says whether subak forget can remove a node that is gone"
	if o.Removes {
		remedy = "the members remove a node after membership.remove_after"
	}
	out := []string{fmt.Sprintf("this change waits for %s, which cannot be reached; %s", absent, remedy)}
	warn := func(budgets []string, format string) {
		if len(budgets) > 0 {
			out = append(out, fmt.Sprintf(format, status.Names(budgets)))
		}
	}
	warn(o.Stopped, "until then, these budgets admit nothing: %s")
	warn(o.Added, "until then, the reachable nodes serve only their own parts of these new budgets: %s")
	warn(o.Raised, "until then, these budgets keep their lower limits: %s")
	warn(o.Lowered, "these budgets fall at once on the reachable nodes, and cannot rise again until then: %s")
	if o.KeyLimits {
		out = append(out, "until then, requests must also pass the old version of each changed or removed key limit")
	}
	if o.RestartsWait {
		out = append(out, "until then, a node that restarts stays not ready, because the nodes or their weights are changing")
	}
	return out
}

package changes

import (
	"fmt"
	"time"

	"github.com/subak-io/subak/internal/admin/status"
	"github.com/subak-io/subak/internal/core/change"
)

// describeNodes returns warnings about the forgotten nodes that a change concerns.
func describeNodes(p *change.Plan) (out []string) {
	if len(p.StayOut) > 0 {
		out = append(out, fmt.Sprintf("the file lists %s, which subak forget has removed and which is not running, so it stays out; "+
			"fix: delete it from nodes, or start it and apply the file again", status.Names(p.StayOut)))
	}
	if p.MayResumeFor > 0 {
		out = append(out, fmt.Sprintf("keep %s stopped for another %v: if it starts sooner and cannot reach its peers, it serves its part on top of the limit",
			status.Names(p.Forgotten), p.MayResumeFor.Round(time.Second)))
	}
	return out
}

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
	warn(o.Held, "until then, this node's part of these budgets cannot rise to its new size: %s")
	warn(o.Lowered, "until then, a node that is only cut off keeps its part of the old limit of these budgets: %s")
	if o.RestartsWait {
		out = append(out, "until then, a node that restarts stays not ready, because the nodes or their weights are changing")
	}
	return out
}

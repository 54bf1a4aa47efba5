package changes

import (
	"fmt"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/admin/status"
	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/core/change"
	"github.com/subak-io/subak/internal/model/api"
)

// describeNodes returns warnings about forgotten nodes, and about a postponed change of nodes.
func describeNodes(p *change.Plan) (out []string) {
	if len(p.StayOut) > 0 {
		out = append(out, fmt.Sprintf("the file lists %s, which subak forget has removed and which is not running, so it stays out; "+
			"fix: delete it from nodes, or start it and apply the file again", status.Names(p.StayOut)))
	}
	if len(p.MustBeStopped) > 0 {
		out = append(out, fmt.Sprintf("keep %s stopped for a full minute from the end of its process, and do not let systemd or another supervisor restart it: "+
			"a node that is only cut off, or that starts sooner and cannot reach its peers, serves its part on top of the limit", status.Names(p.MustBeStopped)))
	}
	if f := describePostponement(&p.Postponed); !f.IsZero() {
		out = append(out, f.String())
	}
	return out
}

// describePostponement says what a postponed change of nodes waits for, or is zero if there is none.
func describePostponement(p *change.Postponement) fault.Fault {
	if len(p.Differences) == 0 {
		return fault.Fault{}
	}
	var differences, fixes []string
	for _, d := range p.Differences {
		differences = append(differences, d.String())
	}
	words := fmt.Sprintf("the change of nodes (%s) is postponed", strings.Join(api.Abbreviate(differences, 5), ", "))
	if len(p.Joining) > 0 {
		fixes = append(fixes, fmt.Sprintf("start the new node %s, or delete it from nodes", status.Names(p.Joining)))
	}
	switch {
	case len(p.Members) > 0 && p.MayForget:
		fixes = append(fixes, fmt.Sprintf("start %s or, if it is stopped permanently, run subak forget %s", status.Names(p.Members), strings.Join(p.Members, " ")))
	case len(p.Members) > 0:
		fixes = append(fixes, fmt.Sprintf("start %s, or repair the network", status.Names(p.Members)))
	case len(p.Joining) == 0:
		return fault.New("%s until the change before it has finished", words)
	}
	return fault.New("%s, and waits for %s; all other settings apply", words, status.Names(slices.Concat(p.Members, p.Joining))).WithFix("%s", strings.Join(fixes, "; also "))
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
	waiting := "this change"
	if len(o.Stopped)+len(o.Added)+len(o.Held) == 0 && !o.RestartsWait {
		waiting = "this change applies at once at the reachable nodes; only its completion"
	}
	out := []string{fmt.Sprintf("%s waits for %s, which cannot be reached; %s", waiting, absent, remedy)}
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
		out = append(out, "until then, a node that reboots or is stopped for a minute stays not ready, because the nodes or their weights are changing")
	}
	return out
}

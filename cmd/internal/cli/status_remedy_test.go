package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/model/api"
)

func TestStatusGivesALongRemedyOnce(t *testing.T) {
	remedy := "Half of the nodes or more cannot be removed. " + strings.Repeat("Start them again. ", 4) + "Nothing else helps"
	idle := api.Idle{Rate: 2, Cause: api.CauseDown, Nodes: []string{"b", "c"}}
	idle.Describe("/s", time.Time{})
	idle.Advise(api.Remedy{Advice: remedy})
	roster := fault.Fault{What: "half of the members are unreachable.", IfGone: remedy}
	s := &api.Status{
		Node: "a", Budgets: []api.Budget{{Name: "origin", Idle: []api.Idle{idle}}},
		Membership: &api.Membership{Words: []string{"automatic", roster.String()}, Faults: []fault.Fault{roster}},
	}
	s.SetReadiness(fault.Fault{What: "fenced. Unreachable from this node: b, c.", IfGone: remedy})
	text := strings.Join(strings.Fields(new(page).fullStatus(&statusResult{Status: *s}).text.String()), " ")
	if strings.Count(text, remedy) != 1 {
		t.Errorf("want the remedy once:\n%s", text)
	}
}

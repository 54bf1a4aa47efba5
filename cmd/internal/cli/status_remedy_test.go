package cli

import (
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/model/api"
)

func TestStatusGivesALongRemedyOnce(t *testing.T) {
	remedy := "Half of the nodes or more cannot be removed. " + strings.Repeat("Start them again. ", 4) + "Nothing else helps"
	s := &api.Status{
		Node: "a", Reason: "fenced. Unreachable from this node: b, c. " + fault.Repair + remedy,
		Membership: &api.Membership{Words: []string{"automatic", "half of the members are unreachable. " + fault.Repair + remedy}},
		Budgets:    []api.Budget{{Name: "origin", Idle: []api.Idle{{Rate: 2, Nodes: []string{"b", "c"}, Words: "2/s out of reach: b, c are unreachable", Fix: "Start b, c. " + remedy}}}},
	}
	text := strings.Join(strings.Fields(new(page).fullStatus(&statusResult{Status: *s}).text.String()), " ")
	if strings.Count(text, remedy) != 1 {
		t.Errorf("want the remedy once:\n%s", text)
	}
}

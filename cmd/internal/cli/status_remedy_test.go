package cli

import (
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/model/api"
)

func TestStatusGivesALongRemedyOnce(t *testing.T) {
	remedy := "Half of the nodes or more cannot be removed. " + strings.Repeat("Start them again. ", 4) + "Nothing else helps"
	s := &api.Status{
		Reason:     "fenced. Unreachable from this node: b, c. " + api.RepairWords + remedy,
		Membership: &api.Membership{Words: []string{"half of the members are unreachable. " + api.RepairWords + remedy}},
		Budgets:    []api.Budget{{Name: "origin", Idle: []api.Idle{{Words: "2/s out of reach", Fix: "Start b, c. " + remedy}}}},
	}
	text := strings.Join(strings.Fields(statusPage(s).text.String()), " ")
	if strings.Count(text, remedy) != 1 || strings.Count(text, "If they are gone, see above") != 2 {
		t.Errorf("want the remedy once and two references to it:\n%s", text)
	}
}

package cli

import (
	"strings"
	"testing"
)

func TestExplainPrintsTheReasonForDemandIfTheNodeGivesOne(t *testing.T) {
	for reason, want := range map[string]string{
		"refill": "22,000/s  reason: refill\n",
		"":       "22,000/s\n", // the demand of a peer
	} {
		e := explanation()
		e.DemandReason = reason
		var out strings.Builder
		if err := explainPage(&e, "/s").writeTo(&out); err != nil || !strings.Contains(out.String(), want) {
			t.Errorf("want %q in:\n%s%v", want, out.String(), err)
		}
	}
}

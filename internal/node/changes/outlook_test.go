package changes

import (
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/core/change"
)

func TestAWarningOfAbsentNodesSaysIfTheChangeAppliesWithoutThem(t *testing.T) {
	absent, api := []string{"n3"}, []string{"api"}
	for name, c := range map[string]struct {
		outlook change.Outlook
		applies bool
	}{
		"a higher limit":      {change.Outlook{Absent: absent}, true},
		"a lower limit":       {change.Outlook{Absent: absent, Lowered: api}, true},
		"a raise that waits":  {change.Outlook{Absent: absent, Held: api}, false},
		"a budget that stops": {change.Outlook{Absent: absent, Stopped: api}, false},
		"other nodes":         {change.Outlook{Absent: absent, RestartsWait: true}, false},
	} {
		if got := describeOutlook(&c.outlook)[0]; strings.Contains(got, "at once") != c.applies || !strings.Contains(got, "n3") {
			t.Errorf("%s: %s", name, got)
		}
	}
}

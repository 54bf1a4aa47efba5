package cli

import (
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/model/api"
)

func TestTheStatusShowsTheWaitsForEachKeyLimit(t *testing.T) {
	var p page
	keyLimitsTable(&p, &api.KeyCounter{
		Limits:  []api.KeyLimitCount{{Name: "site", Queued: 3}, {Name: "visitor"}, {Name: "calm"}},
		Cluster: &api.KeyTraffic{Limits: []api.LimitTraffic{{Name: "visitor", Total: api.Decisions{Queued: 9}}}},
	})
	const want = "  site: 3 of its requests had to wait here\n  visitor: 0 of its requests had to wait here, and 9 in the cluster\n"
	if got := p.text.String(); !strings.HasSuffix(got, want) {
		t.Errorf("got\n%swant it to end with\n%s", got, want)
	}
}

package cli

import (
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/model/api"
)

func TestStatusAttributesALoweredLimitToAdapt(t *testing.T) {
	s := &api.Status{Epoch: api.Epoch{Active: true}, Budgets: []api.Budget{
		{Name: "api", Unit: "/s", Limit: 1000, SumShare: 400, ShedTo: 400, Adapt: &api.Adapt{Factor: 0.4, Rate: 400, Words: "lowered since noon", Seen: "it throttles"}},
		{Name: "web", Unit: "/s", Limit: 10, SumShare: 10, Adapt: &api.Adapt{Factor: 1, Rate: 10, Words: "the whole limit is in force"}},
	}}
	text := new(page).fullStatus(&statusResult{Status: *s}).text.String()
	for _, want := range []string{"LOWERED", "api: lowered since noon", "api 400/s of 400/s (lowered from 1,000/s)", "it throttles", ", lowered from base in force", "adapt       the whole limit"} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in:\n%s", want, text)
		}
	}
	for _, wrong := range []string{"BROKEN", "healthy backends", "web: the whole"} {
		if strings.Contains(text, wrong) {
			t.Errorf("%q in:\n%s", wrong, text)
		}
	}
}

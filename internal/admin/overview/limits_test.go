package overview

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/model/api"
)

func TestEveryLimitIsNamedWithItsValue(t *testing.T) {
	for name, c := range map[string]struct {
		edit func(*Input)
		want string // the end of the list
	}{
		"a budget":    {func(*Input) {}, "[{budget api limit 40/s}]"},
		"per minute":  {func(in *Input) { in.Status.Budgets[0].PeriodSeconds = 60 }, "[{budget api limit 2,400/min}]"},
		"in shadow":   {func(in *Input) { in.Status.Budgets[0].Shadow = true }, "40/s (shadow)}]"},
		"blocked":     {func(in *Input) { in.Status.Budgets[0].Blocked = true }, "api blocked}]"},
		"lowered":     {func(in *Input) { in.Status.Budgets[0].Adapt = &api.Adapt{Factor: 0.5, Rate: 20, Words: "slow"} }, "api lowered to 20/s}]"},
		"many":        {func(in *Input) { in.addBudgets(999) }, "{budget b6 limit 40/s} {992 more budgets below}]"},
		"Envoy rules": {func(in *Input) { in.Status.RateLimitDomains = &api.Domains{Count: 1, First: []string{"web"}} }, "{ratelimit rules of web, below}]"},
		"key limits": {func(in *Input) {
			in.Status.Keys = &api.KeyCounter{Limits: []api.KeyLimitCount{{Name: "site", Default: "5/s", Terms: "5/s per host"}, {Name: "login", Default: "stated by callers"}}}
		}, "{key limit site 5/s per host} {key limit login stated by callers}]"},
		"many key limits": {func(in *Input) {
			in.Status.Keys = &api.KeyCounter{Limits: make([]api.KeyLimitCount, limitsMax+1)}
		}, "{1 more key limit below}]"},
	} {
		in := calm(3)
		c.edit(in)
		if got := fmt.Sprint(Judge(*in).Limits); !strings.HasSuffix(got, c.want) {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestAKeysRefusalsAreDescribedByClassBesideALargerFlood(t *testing.T) {
	in := calm(3)
	in.refuse(1, keyCell("fp:large", "", 9000))
	for node, class := range map[int]string{1: "uncleared", 2: "uncleared", 3: "cleared"} {
		c := keyCell("fp:small", "", float64(10*node+20))
		c.Class = class
		in.refuse(node, c)
	}
	for key, want := range map[string][]string{
		"fp:small": {"70/s of class uncleared, at n2 and n1", "50/s of class cleared, at n3"}, "fp:large": {"9,000/s, at n1"}, "fp:calm": nil,
	} {
		if got := OfKey(*in, key); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", key, got, want)
		}
	}
}

func TestTheHeadlineKeepsTheEndOfALongName(t *testing.T) {
	in := calm(1)
	in.refuse(1, keyCell("fp:1", strings.Repeat("shop-", 20)+"7.example", 50))
	if got := Judge(*in).Headline; !strings.Contains(got, "shop-7.example of") {
		t.Errorf("got %s", got)
	}
}

func TestACalmChartIsOfABudgetWithTrafficAndStaysWhileItHasAPast(t *testing.T) {
	in := calm(3)
	in.addBudgets(2)
	in.Status.Budgets[2].SumOffered = 4
	if got := Focus(*in, theBudget()); got.Name != "b1" {
		t.Errorf("an empty chart is replaced by that of %q, want b1", got.Name)
	}
	in.at(2).Series.Admitted = []float64{0, 3}
	for shown, want := range map[string]string{"b0": "b0", "removed": "b1"} {
		if got := Focus(*in, Subject{api.OfBudget, shown}); got.Name != want {
			t.Errorf("after %s: got %q, want %q", shown, got.Name, want)
		}
	}
}

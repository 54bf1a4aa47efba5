package journal

import (
	"reflect"
	"testing"

	"github.com/subak-io/subak/internal/model/api"
)

func TestAChangeTightensOnlyIfItCanRefuseMore(t *testing.T) {
	for line, want := range map[string]bool{
		"limit 40/s -> 39/s":                     true,
		"limit 40/s -> 41/s":                     false,
		"limit 40/10s -> 5/s":                    false,
		"limit 40/10s -> 3/s":                    true,
		"limit 40/s -> 50/fortnight":             true,
		"limit 40/s -> blocked":                  true,
		"burst 5s -> 1s":                         true,
		"burst 20 -> 10":                         true,
		"burst 10 -> 20":                         false,
		"burst $10 -> $20":                       false,
		"burst default -> 20":                    true,
		"shadow yes -> no":                       true,
		"shadow no -> yes":                       false,
		"default burst 40 -> 10":                 false,
		"undoes the 9/s that subak limit set":    false,
		"classes paid, free -> paid, free, bulk": true,
	} {
		if got := Effects([]string{"budget api: " + line}, nil).Limits[0].Settings[0]; got.Tightens != want {
			t.Errorf("%s: got %+v", line, got)
		}
	}
}

func TestEachLimitGetsItsOwnLines(t *testing.T) {
	lines := []string{"budget other: limit 9/s -> 1/s", "budget api: burst 1s -> 2s", "budget api: limit 40/s -> 4/s", "key limit api: limit 9/s -> 1/s"}
	lowered := api.SettingEffect{Setting: "limit", Tightens: true}
	want := &api.Effects{Limits: []api.LimitEffects{
		{Kind: api.OfBudget, Name: "other", Lines: lines[:1], Settings: []api.SettingEffect{lowered}},
		{Kind: api.OfBudget, Name: "api", Lines: lines[1:3], Settings: []api.SettingEffect{{Setting: "burst"}, lowered}},
		{Kind: api.OfKeyLimit, Name: "api", Lines: lines[3:], Settings: []api.SettingEffect{lowered}},
	}}
	if got := Effects(lines, []string{"subak apply"}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if !Effects(lines, []string{"deploy the previous release"}).UndoIsAdvice {
		t.Error("advice is taken for a command")
	}
}

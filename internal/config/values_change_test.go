package config

import (
	"fmt"
	"maps"
	"testing"

	"github.com/subak-io/subak/internal/base/calendar"
)

func TestTheSenderOfAChangeReadsOnlyWhatTheClusterShares(t *testing.T) {
	file := []byte(fmt.Sprintf(withListener, "limit: ${env:LIMIT}, burst: ${env:BURST:-2s}", "trusted_hops: ${env:HOPS}, add_headers: {A: ${env:SECRET}}"))
	values, err := ValuesOf("f", file, []string{"LIMIT=7/s", "SECRET=x"})
	if want := (Values{"env:LIMIT": "7/s", "env:BURST": ""}); err != nil || !maps.Equal(values, want) {
		t.Fatalf("got %v, %v; want %v", values, err, want)
	}
	c, err := values.ParseChange("f", file, nil)
	if err != nil || fmt.Sprint(c.Budgets[0].Limit, c.Budgets[0].Burst) != "7/s 2s" {
		t.Errorf("got %+v, %v", c, err)
	}
}

func TestOnlyAWholeFileResetsTheCalendar(t *testing.T) {
	running, err := Parse("f", []byte(small))
	if err != nil {
		t.Fatal(err)
	}
	present := running.Document()
	present.Calendar = calendar.Spec{Zone: "Asia/Tokyo", FirstDay: 15}
	for file, want := range map[string]calendar.Spec{
		small:                                   {},
		"budgets: [{name: origin, limit: 5/s}]": present.Calendar,
		"nodes: [{name: ams}, {name: sin}]":     present.Calendar,
		"cluster: {first_day: 1}":               {Zone: "Asia/Tokyo"},
		"cluster: {time_zone: Europe/Berlin}":   {Zone: "Europe/Berlin", FirstDay: 15},
	} {
		c, err := ParseChange("", []byte(file), RosterOf(present))
		if err != nil {
			t.Fatal(err)
		}
		if got := c.Over(present); got.Calendar != want || len(got.Budgets) != 1 {
			t.Errorf("%s: got %+v, want %+v", file, got, want)
		}
	}
}

package api

import (
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/fault"
)

func TestARateIsShownInThePeriodOfItsLimit(t *testing.T) {
	for _, c := range []struct {
		unit    string
		seconds int64
		want    string
	}{
		{"/s", 0, "0.5/s"},
		{"/s", 10, "0.5/s"},
		{"/s", 60, "30/min"},
		{" tokens/s", 3600, "1,800 tokens/h"},
		{"B/s", 0, "0.5 B/s"},
		{"B/s", 86400, "43.2 kB/day"},
	} {
		if got := RateWords(0.5, InPeriod(c.unit, c.seconds)); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestACountThatMissesTheRequestsOfProxiesHasAPlus(t *testing.T) {
	for row, want := range map[MatchRow]string{{Requests: 12}: "12", {Requests: 12, Partial: true}: "12+"} {
		if got := row.Figure(); got != want {
			t.Errorf("%+v: got %q", row, got)
		}
	}
}

func TestOnlyTheAdviceForANodeThatMayBeGoneSuggestsToForgetIt(t *testing.T) {
	for cause, want := range map[Cause]bool{CauseDown: true, CauseStopped: true, CauseNoMajority: false} {
		i := Idle{Cause: cause, Nodes: []string{"ams"}}
		i.Describe("/s", time.Time{})
		if strings.HasSuffix(i.Fix, "subak forget ams") != want {
			t.Errorf("%s: got %q", cause, i.Fix)
		}
	}
}

func TestZeroFaultsRaiseNoAlarm(t *testing.T) {
	if none, one := AlarmOf(AlarmDisk, fault.Fault{}), AlarmOf(AlarmDisk, fault.Fault{}, fault.New("full")); none != nil || len(one) != 1 || one[0].Words != "full" {
		t.Errorf("got %v and %v", none, one)
	}
}

func TestOnlyProblemsThatClientsCanCauseAreMiscounts(t *testing.T) {
	for _, p := range []Problem{{Kind: ProblemEmptyKey}, {Kind: ProblemSharedAddress}} {
		if !p.IsMiscount() {
			t.Errorf("%s is no miscount", p.Kind)
		}
	}
	if p := (Problem{Kind: "disk"}); p.IsMiscount() {
		t.Error("a failing disk is a miscount")
	}
}

func TestOnlyATighterSettingCanRefuseAndOnlyItsClasses(t *testing.T) {
	for effect, want := range map[SettingEffect][3]bool{ // for any class, paid and free
		{Only: "paid"}:                   {},
		{Tightens: true}:                 {true, true, true},
		{Tightens: true, Only: "paid"}:   {true, true, false},
		{Tightens: true, Except: "paid"}: {true, false, true},
	} {
		if got := [3]bool{effect.CanRefuse(""), effect.CanRefuse("paid"), effect.CanRefuse("free")}; got != want {
			t.Errorf("%+v: got %v, want %v", effect, got, want)
		}
	}
}

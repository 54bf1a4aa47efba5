package fault

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestAFaultKeepsItsPartsAndItsMessage(t *testing.T) {
	full, slow := New("the disk is %d%% full", 99).WithFix("free it").WithID("full"), New("it is slow").WithFix("wait")
	for _, c := range []struct {
		name                   string
		got                    Fault
		message, fix, identity string
	}{
		{"a context", full.WithPrefix("at %s, ", "a"), "at a, the disk is 99% full; fix: free it", "free it", "at a, full"},
		{"a fix that is not last", full.WithSuffix(" (now)"), "the disk is 99% full; fix: free it (now)", "", "full"},
		{"one of one", Join(". ", []Fault{full}), full.String(), "free it", "full"},
		{"the only fix", Join(". ", []Fault{New("it failed"), full}), "it failed. " + full.String(), "free it", "it failed. full"},
		{"two fixes", Join(". ", []Fault{slow, full}), slow.String() + ". " + full.String(), "", "it is slow. full"},
		{"many", Join(",", Whole(strings.Fields("a b c d e f g"))), "a,b,c,d,e,and 2 more", "", "a,b,c,d,e"},
		{"a wrapped error", Of(fmt.Errorf("saving: %w", full.Err())), "saving: " + full.String(), "free it", "saving: full"},
		{"an error that goes on", Of(fmt.Errorf("%w, or not", slow.Err())), "it is slow; fix: wait, or not", "", "it is slow; fix: wait, or not"},
		{"a user's text", Of(errors.New("a; fix: b")), "a; fix: b", "", "a; fix: b"},
	} {
		if c.got.String() != c.message || c.got.Fix != c.fix || c.got.Identity() != c.identity {
			t.Errorf("%s: got %#v", c.name, c.got)
		}
	}
}

func TestAMessageHasEachPartOnceAndAJoinedFixBelongsToTheLastFault(t *testing.T) {
	down := Fault{What: "n3 is down.", IfGone: "Forget it"}
	stale := Fault{What: "the file is old", Fix: "go back", Command: "subak apply"}
	for _, c := range []struct {
		name                   string
		got                    Fault
		message, command, gone string
	}{
		{"a command", stale, "the file is old; fix: go back: subak apply", "subak apply", ""},
		{"no addition", stale.WithSuffix(""), stale.String(), "subak apply", ""},
		{"one of one", Join(". ", []Fault{down}), "n3 is down. If they run, repair the network. Forget it", "", "Forget it"},
		{"the only fix is not last", Join(". ", []Fault{stale, down}), stale.String() + ". " + down.String(), "", ""},
		{"none", Join(". ", nil), "", "", ""},
	} {
		if c.got.String() != c.message || c.got.Command != c.command || c.got.IfGone != c.gone {
			t.Errorf("%s: got %#v", c.name, c.got)
		}
	}
}

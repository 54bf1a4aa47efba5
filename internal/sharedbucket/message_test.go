package sharedbucket_test

import (
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/sharedbucket"
)

func TestAMessageIsParsedOnlyIfItIsCompleteAndWithinBounds(t *testing.T) {
	largest := sharedbucket.Message{
		Kind: sharedbucket.Request, Budget: strings.Repeat("b", 255), Class: "gold", ID: sharedbucket.ID{Incarnation: 3, At: -4},
		Tokens: sharedbucket.AmountMax, Capacity: 5, InUse: 6, Goal: 7, Since: 8, Urgency: sharedbucket.NoShortage,
	}
	encoded := largest.Append(nil)
	for size := range encoded {
		if n, ok := sharedbucket.Parse(encoded[:size:size]); ok {
			t.Fatalf("the first %d of %d bytes are parsed as %+v", size, len(encoded), n)
		}
	}
	if got, ok := sharedbucket.Parse(append(encoded, "a later field"...)); !ok || got != largest {
		t.Errorf("got %+v, want %+v", got, largest)
	}
	for name, change := range map[string]func(*sharedbucket.Message){
		"too many tokens":    func(n *sharedbucket.Message) { n.Tokens++ },
		"negative capacity":  func(n *sharedbucket.Message) { n.Capacity = -1 },
		"an unknown urgency": func(n *sharedbucket.Message) { n.Urgency++ },
		"a long name":        func(n *sharedbucket.Message) { n.Budget += "b" },
	} {
		n := largest
		change(&n)
		if _, ok := sharedbucket.Parse(n.Append(nil)); ok {
			t.Errorf("%s: the message is accepted", name)
		}
	}
}

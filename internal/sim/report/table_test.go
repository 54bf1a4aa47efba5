package report

import (
	"io"
	"math"
	"strings"
	"testing"
)

func TestColumnsAreAlignedByCharacters(t *testing.T) {
	table := Table{{"", "n", "note"}, {"São", "100", "a|b"}, {"x"}}
	if got, want := table.Text(" ", 2), "        n  note\n São  100  a|b\n x\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got, want := table[:2].Markdown(), "|  | n | note |\n| --- | --- | --- |\n| São | 100 | a\\|b |\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestOneBrokenClaimFailsTheVerdict(t *testing.T) {
	kept := []Claim{AtMost("a", 1, 1), AtLeast("b", 1, 1)}
	if !Conclude(io.Discard, "x", kept) {
		t.Error("claims at their bounds are not kept")
	}
	for _, c := range []Claim{AtMost("c", 1.0001, 1), AtLeast("c", 0.9999, 1), AtMost("c", math.NaN(), 1)} {
		var b strings.Builder
		if Conclude(&b, "x", append(kept, c)) || !strings.Contains(b.String(), "BROKEN  c") || !strings.HasSuffix(b.String(), "x: FAILED, 2 of 3 claims kept\n") {
			t.Errorf("%+v:\n%s", c, &b)
		}
	}
}

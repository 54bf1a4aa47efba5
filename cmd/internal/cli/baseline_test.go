//go:build baseline

package cli

import (
	"strings"
	"testing"
)

func TestTheBaselineBuildIsMarked(t *testing.T) {
	if got := subak(t, nil, "version"); !strings.Contains(got.out, "+baseline") {
		t.Errorf("the version says %q", got.out)
	}
	if got := subak(t, nil, "run", "--help"); !strings.Contains(got.out, "BREAKS the budget") {
		t.Errorf("the help does not warn:\n%s", got.out)
	}
}

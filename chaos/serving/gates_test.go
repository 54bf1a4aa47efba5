package serving

import (
	"testing"

	"github.com/subak-io/subak/internal/base/tier"
)

// seeds returns the number of seeds for a search whose full length is n.
func seeds(n uint64) uint64 { return tier.Pick((n+2)/3, (n+2)/3, n) }

// atLeast checks a floor. It also logs a figure that passes, so that -v and -shift show the spread.
func atLeast(t *testing.T, what string, got, want float64) {
	t.Helper()
	t.Logf("%s: %.2f", what, got)
	if got < want {
		t.Errorf("%s: want at least %v", what, want)
	}
}

// atMost is like atLeast, for a ceiling.
func atMost(t *testing.T, what string, got, want float64) {
	t.Helper()
	t.Logf("%s: %.2f", what, got)
	if got > want {
		t.Errorf("%s: want at most %v", what, want)
	}
}

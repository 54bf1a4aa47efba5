package share

import (
	"slices"
	"testing"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/base/fieldtest"
)

// A change of a field that sameShape omits would be reported as in force, while the old limiter stays.
func TestEveryFieldOfALimitersConfigurationRenewsIt(t *testing.T) {
	fixed := []string{"Clients", "Cores", "CoarseClock", "Now"} // no epoch changes them
	for _, p := range fieldtest.Pairs[enforce.LimiterConfig]() {
		if sameShape(&p.Without, &p.With) && !slices.Contains(fixed, p.Path) {
			t.Errorf("sameShape ignores the field %s", p.Path)
		}
	}
}

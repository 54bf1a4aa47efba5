package tenants

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/subak-io/subak/internal/base/varint"
	"github.com/subak-io/subak/internal/core/share"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Peers decode a node's demand curve from its 16-bit encoding, and the node itself uses the same
// rounded values. So encoding a decoded value must not change it.
func TestShortNumbersAreCloseAndStable(t *testing.T) {
	for x := 1000.0; x < 1e18; x *= 1.003 {
		v := expand(shorten(x))
		if math.Abs(float64(v)/x-1) > 0.001 || expand(shorten(float64(v))) != v {
			t.Fatalf("%v became %d", x, v)
		}
	}
}

func TestDamagedPartsLeaveABoundedValidState(t *testing.T) {
	r, c := rand.New(rand.NewPCG(1, 1)), newClass("c", 0)
	for range 50_000 {
		part := appendClass(nil, share.Curve{{Demand: 5, Weight: 7}}, []*tenant{{id: epoch.TenantID(r.Uint64())}})
		part[r.IntN(len(part))] = byte(r.Uint32())
		c.read(&varint.Reader{Rest: part[:len(part)-r.IntN(2)]}, 1, 1)
		for _, g := range c.curves[1].curve {
			if g.Demand < 0 || g.Weight < 0 {
				t.Fatalf("%x gave %v", part, g)
			}
		}
	}
	if len(c.known) != maxKnown-maxLocal {
		t.Errorf("%d tenants of peers are known", len(c.known))
	}
	c.expire(1)
	if len(c.known)+len(c.curves) > 0 {
		t.Error("figures outlived their time")
	}
}

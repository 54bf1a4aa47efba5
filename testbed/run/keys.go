//go:build linux

package run

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/subak-io/subak/testbed/evidence"
	"github.com/subak-io/subak/testbed/scenario"
)

// keyClients counts the responses for each client key, in a scenario with a key limit.
type keyClients struct {
	mu    sync.Mutex // guards calls
	calls []evidence.Key
}

func keyLimits(k *scenario.Keys) string {
	if k == nil {
		return ""
	}
	return fmt.Sprintf("[{name: clients, per: {client: true}, limit: %d/%.0fs}]", k.Limit, k.Window.Seconds())
}

// drawFrom returns a function that draws a random key from the cumulative weights that
// [scenario.Keys.Sums] returns.
func drawFrom(sums []float64) func(*rand.Rand) uint32 {
	return func(rng *rand.Rand) uint32 {
		key, _ := slices.BinarySearch(sums, rng.Float64()*sums[len(sums)-1])
		return uint32(key)
	}
}

func (k *keyClients) answered(key uint32, status int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if more := int(key) + 1 - len(k.calls); more > 0 {
		k.calls = append(k.calls, make([]evidence.Key, more)...)
	}
	if status/100 == 2 {
		k.calls[key].Admitted++
	} else {
		k.calls[key].Refused++
	}
}

func (k *keyClients) all() []evidence.Key {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.Clone(k.calls)
}

package scenarios

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/sim/engine"
)

// stop shuts a node down gracefully, as on a signal. Every later incarnation starts with the tokens
// that the node saved at this stop.
func (w *sharedBucketWorld) stop(h *engine.Host) {
	stowed, configure := h.Core.Stow(h.Reading()), h.Configure
	h.Core.Leave(h.Reading(), h.WallMillis())
	w.Run(time.Second)
	h.Kill()
	h.Configure = func(c *core.Config) {
		configure(c)
		c.Stowed = stowed
	}
}

func TestJointSavedTokensOutlastAStopOfAllNodesOnce(t *testing.T) {
	for _, tokens := range cases(fairTokens, fairTokens[:len(fairTokens)-2]+", takeover: 100%}\n") {
		w := newSharedBucketWorld(t, 6, tokens)
		for _, h := range w.Hosts {
			w.stop(h)
		}
		for _, h := range w.Hosts {
			h.Start(false)
		}
		w.Run(5 * time.Second)
		for i := range 50 {
			w.call(i%3, "search", 3000, 2*time.Second, nil)
		}
		w.Run(3 * time.Second)
		w.requireServed("search")
		// If these restarts restored the same saved tokens a second time, the provider would report
		// an overdraft.
		for node, h := range w.Hosts {
			h.Kill()
			h.Start(false)
			w.flood(node, "batch", 2000)
		}
		w.Run(15 * time.Second)
	}
}

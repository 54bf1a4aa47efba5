package node

import (
	"strings"
	"testing"
)

func TestAReloadAppliesSeeds(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		s := setup{name: "a", dir: t.TempDir()}
		a, b := begin(t, s), begin(t, setup{name: "b", dir: t.TempDir()})
		tooMany := strings.Replace(s.yaml(), "seeds: [", "seeds: ["+strings.Repeat(`"127.0.0.1:1", `, 256), 1)
		s.seed = b.node.gossip.Addr()
		a.reload(s.yaml())
		if waiting := a.status().Reload.NeedRestart; len(waiting) > 0 {
			t.Errorf("%v need a restart", waiting)
		}
		eventually(t, "a has found b", func() bool { return a.liveMembers() == 2 })
		mustLog(t, a.reload(tooMany), "too many", "nothing is changed")
	})
}

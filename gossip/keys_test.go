package gossip

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/base/memnet"
)

func keysOf(letters string) (keys [][]byte) {
	for _, c := range []byte(letters) {
		keys = append(keys, bytes.Repeat([]byte{c}, keyBytes))
	}
	return keys
}

func withKeys(letters string) func(*Config) { return func(c *Config) { c.Keys = keysOf(letters) } }

func (n *node) setKeys(t *testing.T, letters string) {
	t.Helper()
	if err := n.SetKeys(keysOf(letters)); err != nil {
		t.Fatal(err)
	}
}

// keyedCluster starts three nodes with the key o.
func keyedCluster(t *testing.T) *cluster {
	c := newCluster(t, 1)
	for i := range 3 {
		c.start(i, withKeys("o"))
	}
	c.within(time.Minute, "all meet", c.see(2))
	return c
}

// allUse reports whether every node has these keys, encrypts with the first, and sees the same keys
// announced by all peers.
func (c *cluster) allUse(letters string) func() bool {
	return func() bool {
		return !slices.ContainsFunc(c.nodes, func(n *node) bool {
			return !slices.EqualFunc(n.Keys(), keysOf(letters), bytes.Equal) ||
				slices.ContainsFunc(n.Members(), func(m Member) bool { return m.Held != n.Held() })
		})
	}
}

func TestANewKeyThatIsPutFirstIsUsedOnlyWhenAllHaveIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := keyedCluster(t)
		defer c.stop()
		for _, step := range []string{"no", "n"} {
			for i, n := range c.nodes {
				n.setKeys(t, step)
				time.Sleep(30 * time.Second)
				if early := step == "no" && i < 2; early != (n.Keys()[0][0] == 'o') || !c.see(2)() {
					t.Fatalf("with %s at node %d, it encrypts with %c and sees %d peers", step, i, n.Keys()[0][0], n.Joined().Live)
				}
			}
			c.within(time.Second, "all show "+step, c.allUse(step))
		}
		for i, n := range c.nodes {
			if lost := n.logs.count("decrypt") + n.logs.count("lack the gossip key"); lost > 0 {
				t.Errorf("node %d could not read %d messages", i, lost)
			}
		}
		stranger := c.start(3, withKeys("o"))
		time.Sleep(time.Minute)
		if stranger.Joined().Live > 0 {
			t.Error("the old key still opens the cluster")
		}
	})
}

func TestANodeThatStartsWithAKeyThatItsPeersLackJoinsByItsOtherOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := keyedCluster(t)
		defer c.stop()
		for i := range 3 {
			c.kill(i)
			c.start(i, withKeys("no"))
			c.within(3*time.Second, "it is back", c.see(2))
			time.Sleep(10 * time.Second)
		}
		c.within(10*time.Second, "all use the new key", c.allUse("no"))
	})
}

func TestKeysThatCannotWorkAreRefusedOrNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := keyedCluster(t)
		defer c.stop()
		n := c.nodes[0]
		if err := n.SetKeys(nil); !errors.Is(err, ErrEncryption) {
			t.Errorf("no keys: got %v", err)
		}
		if err := n.SetKeys(keysOf("nn")); err == nil || !strings.Contains(err.Error(), "same as") || !c.allUse("o")() {
			t.Errorf("one key twice: got %v", err)
		}
		n.setKeys(t, "n")
		if n.logs.count("peers=n01,n02") != 1 {
			t.Error("the log does not name the peers that are cut off")
		}
	})
}

func TestAnnouncedSecretsSurviveAnyLengthOfMetadata(t *testing.T) {
	h := keyMeta{stamp: idOf([]byte("t")), keys: []keyID{idOf([]byte("a")), idOf([]byte("b"))}}
	meta := h.appendTo(encodeMeta(7))
	if got := parseKeyMeta(append(slices.Clone(meta), "later"...)); got.export() != h.export() {
		t.Errorf("got %v, want %v", got, h)
	}
	for n := range meta {
		if got := parseKeyMeta(meta[:n]); len(got.keys) > 1 {
			t.Errorf("%d bytes have %v", n, got)
		}
	}
}

func TestAPartitionHealsWhileOnlyOneSideHasTheNewKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := keyedCluster(t)
		defer c.stop()
		c.start(3, withKeys("o"))
		c.within(time.Minute, "all meet", c.see(3))
		c.nodes[0].setKeys(t, "no")
		c.nodes[1].setKeys(t, "no")
		side := map[string]bool{addrOf(0): true, addrOf(1): true}
		c.net.SetLinks(func(from, to string) memnet.Link {
			return memnet.Link{Delay: time.Millisecond, Cut: side[from] != side[to]}
		})
		c.within(3*time.Minute, "each side sees only itself", c.see(1))
		time.Sleep(2 * time.Minute)
		c.net.SetLinks(func(string, string) memnet.Link { return memnet.Link{Delay: time.Millisecond} })
		c.within(time.Minute, "one cluster", c.see(3))
	})
}

func TestAClusterGainsItsFirstKeyNodeByNodeAndThenRefusesPlaintext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		defer c.stop()
		c.startAll(3)
		round := uint64(0)
		for _, step := range []Plaintext{SendPlaintext, AcceptPlaintext, NoPlaintext} {
			for i := range 3 {
				c.kill(i)
				c.start(i, func(cfg *Config) { cfg.Keys, cfg.Plaintext = keysOf("k"), step })
				c.within(time.Minute, "all meet", c.see(2))
				round += 10
				c.tick(5, round)
				for to, n := range c.nodes {
					if from := nameOf((to + 1) % 3); n.newest(from) != [2]uint64{1, round + 4} {
						t.Fatalf("%s at node %d: node %d has row %v of %s", step, i, to, n.newest(from), from)
					}
				}
			}
		}
		stranger := c.start(3, nil)
		time.Sleep(time.Minute)
		if got := stranger.Joined().Live; got != 0 {
			t.Errorf("a node without the key has %d peers", got)
		}
	})
}

func TestANodeWithoutAKeyThatRefusesPlaintextAcceptsNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		defer c.stop()
		refuse := func(cfg *Config) { cfg.Plaintext = NoPlaintext }
		closed := c.start(0, refuse)
		c.start(1, refuse)
		c.start(2, nil)
		time.Sleep(time.Minute)
		if !c.see(0)() || closed.Keys() != nil || closed.Held() != (Held{}) || closed.SetKeys(nil) != nil {
			t.Errorf("%d peers, %d keys, announces %v", closed.Joined().Live, len(closed.Keys()), closed.Held())
		}
	})
}

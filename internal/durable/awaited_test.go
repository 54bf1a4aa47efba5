package durable

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// watchForLoss reports whether any node has a loss at some moment of the given time. It also returns
// the nodes that a's gaps wait for in the end.
func (c *cluster) watchForLoss(d time.Duration) (lost bool, awaited string) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		awaited = ""
		for _, name := range c.running() {
			for _, g := range c.node(name).List("") {
				absent, ok := c.node(name).Awaited(g)
				lost = lost || g.Open(time.Now()) && !ok
				if name == "a" {
					awaited += strings.Join(absent, "")
				}
			}
		}
	}
	return lost, awaited
}

func TestAPartitionIsNoLossBeforeDuringOrAfterARestart(t *testing.T) {
	inCluster(t, "abcde", nil, func(c *cluster) {
		expect := func(when, want string) {
			if lost, awaited := c.watchForLoss(30 * time.Second); lost || awaited != want {
				t.Errorf("%s: loss %v, and a awaits %q, want %q", when, lost, awaited, want)
			}
		}
		c.partition("ab")
		expect("in the partition", "cde")
		c.stop("a")
		c.start("a")
		expect("after a restart", "cde")
		c.partition("")
		expect("after the partition", "")
	})
}

func (c *cluster) setMembers(names string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.members = strings.Split(names, "")
}

func (c *cluster) currentMembers() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.members)
}

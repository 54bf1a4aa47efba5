//go:build linux && incidents

package incidents

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"
)

// expectNoFalseAdvice checks what a node says while its peers are only out of reach.
func (c *cluster) expectNoFalseAdvice(node int) {
	c.t.Helper()
	wrong := regexp.MustCompile(`(?i).*(\bidle\b|restore|loss accept|disk is full|empty|down since).*`)
	for _, line := range wrong.FindAllString(c.run(node, "status")+c.run(node, "health"), -1) {
		c.t.Errorf("%s says: %s", c.hosts[node].Name, line)
	}
}

func (c *cluster) loseDisk(node int) {
	files, err := filepath.Glob(filepath.Join(c.dataDir(node), "*"))
	c.must(err)
	for _, file := range files {
		c.must(os.RemoveAll(file))
	}
}

func TestAPartitionPagesOnceAndFreesNoSpentQuota(t *testing.T) {
	c := newCluster(t)
	c.spendQuotas()
	c.cut(gru, sin)
	time.Sleep(4 * time.Second)
	c.expectNoFalseAdvice(sin)
	c.expectOneAlert("ams, fra, iad cannot reach gru, sin. gru, sin cannot reach ams, fra, iad.")
	for _, node := range []int{ams, sin} {
		c.expectNoFalseAdvice(node)
		c.t.Log(c.run(node, "status"), c.run(node, "loss", "list"))
		if n := c.admitted(node); n > 0 {
			t.Errorf("%d of 60 spent keys pass at %s", n, c.hosts[node].Name)
		}
	}
	c.cut()
	for node := range monitor {
		c.await("the alarms end", func() bool { return !strings.Contains(c.run(node, "status"), "ALARM") })
	}
}

func TestACutOffNodeThatRestartsOutOfSightPagesOnce(t *testing.T) {
	c := newCluster(t)
	c.spendQuotas()
	c.cut(ams, fra, iad, gru, monitor)
	time.Sleep(15 * time.Second)
	c.nodes[sin].Stop(time.Minute)
	c.start(sin)
	c.expectOneAlert("ams, fra, gru, iad cannot reach sin.  Prometheus cannot reach sin either.")
	c.expectNoFalseAdvice(sin)
	c.t.Log(c.run(sin, "status"))
}

func TestTwoCrashesPageOnceAndAreALossOnlyWhenTheDisksAreGone(t *testing.T) {
	c := newCluster(t)
	c.spendQuotas()
	c.nodes[gru].Kill()
	c.nodes[sin].Kill()
	c.expectOneAlert("ams, fra, iad cannot reach gru, sin.")
	for _, node := range []int{gru, sin} {
		c.loseDisk(node)
		c.start(node)
	}
	c.awaitStatus(ams, "subak loss accept")
}

func TestAPausePagesOnce(t *testing.T) {
	c := newCluster(t)
	c.spendQuotas()
	c.must(c.nodes[sin].Pause())
	c.expectOneAlert("ams, fra, gru, iad cannot reach sin.")
	c.expectNoFalseAdvice(ams)
}

func TestAStopPagesOnce(t *testing.T) {
	c := newCluster(t)
	c.nodes[sin].Stop(time.Minute)
	c.expectOneAlert("sin does not answer")
}

func TestAFullDiskPagesOnce(t *testing.T) {
	c := newCluster(t)
	reserves, err := filepath.Glob(filepath.Join(c.dataDir(sin), "*.reserve"))
	c.must(err)
	for _, file := range reserves {
		c.must(os.Remove(file))
	}
	if err := os.WriteFile(filepath.Join(c.dataDir(sin), "filler"), make([]byte, 4<<20), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Fatal("the disk is not full: ", err)
	}
	c.spendQuotas()
	c.nodes[gru].Stop(time.Minute) // sin must save the restart
	c.start(gru)
	c.expectOneAlert("sin cannot write to its data directory")
	c.t.Log(c.run(sin, "status"), c.run(ams, "status"))
}

// The change of weights waits for gru, and a node without saved state gets no base until it is in force.
func TestANodeWithAnEmptyDiskIsNotCalledFrozen(t *testing.T) {
	c := newCluster(t)
	c.nodes[gru].Kill()
	changed := c.write("changed.yaml", strings.Replace(c.files.Read(t, "subak.yaml"), "{name: ams}", "{name: ams, weight: 2}", 1))
	c.t.Log(c.run(ams, "apply", "-f", changed))
	c.awaitChangeOf(ams, sin)
	c.nodes[sin].Kill()
	c.loseDisk(sin)
	c.start(sin)
	c.awaitStatus(sin, "no base")
	c.awaitStatus(ams, "sin is running, but sharing nothing", "lost its saved state")
}

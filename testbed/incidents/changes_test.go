//go:build linux && incidents

package incidents

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/testbed/fleet"
)

// applyBudget applies the cluster's whole file at a node, with other settings for its budget. It removes
// the key limit, for which requests would wait for other nodes.
func (c *cluster) applyBudget(node int, settings string) string {
	changed := strings.Replace(c.files.Read(c.t, "subak.yaml"), "limit: 5000/s, takeover: 50%", "takeover: 0%, "+settings, 1)
	changed = regexp.MustCompile(`key_limits: .*`).ReplaceAllString(changed, "key_limits: []")
	return c.run(node, "apply", "--revert", "-f", c.write("changed.yaml", changed))
}

// awaitChangeOf waits until a node has the epoch of the one at which a change was made. Its number is not fixed, because
// the nodes also record in an epoch which file they have deployed.
func (c *cluster) awaitChangeOf(changed, node int) {
	c.t.Helper()
	status := c.run(changed, "status")
	epoch := regexp.MustCompile(`config +epoch \d+ \w+`).FindString(status)
	if epoch == "" {
		c.t.Fatalf("no epoch in\n%s", status)
	}
	c.awaitStatus(node, epoch)
}

// expectRate offers each of the nodes 30 requests/s, and checks the rate that they admit together once
// their buckets are empty.
func (c *cluster) expectRate(want float64, nodes ...int) {
	c.t.Helper()
	var admitted atomic.Int64
	stop := fleet.Pace(c.t, float64(30*len(nodes)), 64, func(turn int) {
		url := fmt.Sprintf("http://%s:8080/check", c.hosts[nodes[turn%len(nodes)]].V4)
		if fleet.Get(c.web, url, nil) == http.StatusOK {
			admitted.Add(1)
		}
	})
	defer stop()
	c.expectCounted(want, &admitted)
}

// expectCounted checks the rate at which a count of admitted requests rises, once the buckets are empty.
func (c *cluster) expectCounted(want float64, admitted *atomic.Int64) {
	c.t.Helper()
	time.Sleep(5 * time.Second)
	before, start := admitted.Load(), time.Now()
	time.Sleep(10 * time.Second)
	got := float64(admitted.Load()-before) / time.Since(start).Seconds()
	c.t.Logf("the nodes admit %.1f/s", got)
	if got < want*0.85 || got > want*1.1 { // the bound allows one burst in addition
		c.t.Errorf("want %v/s", want)
	}
}

func TestALimitFallsReturnsAndRisesWhileANodeIsCutOff(t *testing.T) {
	c := newCluster(t)
	c.applyBudget(ams, "limit: 50/s")
	c.awaitChangeOf(ams, sin)
	c.cut(sin)
	time.Sleep(8 * time.Second)
	for _, limit := range []float64{10, 50, 75} {
		t.Log(c.run(ams, "limit", "api", fmt.Sprint(limit, "/s")))
		c.expectRate(limit*4/5, ams, fra, iad, gru)
	}
	c.nodes[sin].Stop(time.Minute)
	c.start(sin)
	c.awaitStatus(sin, "ready     yes")
	c.expectRate(10, sin)
}

func TestHealingKeepsAnEmergencyLimitAndNamesWhatWasDropped(t *testing.T) {
	c := newCluster(t)
	c.applyBudget(ams, "limit: 50/s")
	c.awaitChangeOf(ams, sin)
	c.cut(gru, sin)
	time.Sleep(8 * time.Second)
	c.applyBudget(sin, "limit: 50/s, burst: 2s")
	c.applyBudget(sin, "limit: 50/s, burst: 3s")
	c.applyBudget(ams, "limit: 10/s")
	c.cut()
	c.awaitStatus(sin, "5 of 5 nodes live", "burst 1s -> 3s")
	t.Log(c.awaitStatus(ams, "5 of 5 nodes live", "burst 1s -> 3s"))
	c.expectRate(10, ams, fra, iad, gru, sin)
}

func TestAForgottenNodeStaysOutAlthoughTheFileListsIt(t *testing.T) {
	c := newCluster(t)
	c.nodes[sin].Kill()
	killed := time.Now()
	c.awaitStatus(ams, "4 of 5 nodes live")
	t.Log(c.run(ams, "forget", "sin", "--wait"))
	if stopped := time.Since(killed); stopped < 58*time.Second {
		t.Errorf("the node was forgotten %v after its stop", stopped)
	}
	if out := c.applyBudget(ams, "limit: 55/s"); !strings.Contains(out, "stays out") {
		t.Errorf("no warning: %s", out)
	}
	c.expectRate(55, ams, fra, iad, gru)
}

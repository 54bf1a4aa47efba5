//go:build linux && incidents

package incidents

import (
	"fmt"
	"testing"
	"time"
)

func TestRetiringAStoppedNodeKeepsTheWholeLimit(t *testing.T) {
	s := newSite(t)
	s.nodes[ams].Stop(time.Minute)
	s.edit("{name: ams, weight: 3}, ", "")
	s.edit(fmt.Sprintf(`"%s:7946", `, s.hosts[ams].V4), "")
	s.reload(fra, iad, gru, sin)
	s.expectAtOrigin(50, fra, iad, gru, sin)
	s.expectNoReloadProblem(fra)
	s.restart(fra, iad, gru, sin)
	s.expectAtOrigin(50, fra, iad, gru, sin)
}

func TestForgettingANodeDuringAnothersMaintenanceLosesNoCapacity(t *testing.T) {
	s := newSite(t)
	s.nodes[ams].Stop(time.Minute)
	s.killAndForget(sin, fra)
	s.expectAtOrigin(45, fra, iad, gru)
	s.restart(fra, iad, gru)
	s.expectAtOrigin(45, fra, iad, gru)
	s.start(ams)
	s.awaitStatus(ams, "ready     yes", "4 of 4 nodes live")
	s.expectAtOrigin(50, ams, fra, iad, gru)
}

func TestAForgottenMachineThatBootsChangesNothingAndReportsWhatItLost(t *testing.T) {
	s := newSite(t)
	s.cut(sin)
	for _, amount := range []string{"110k/month", "120k/month", "130k/month", "140k/month"} {
		s.limit(sin, "per-key", amount)
	}
	s.killAndForget(sin, ams)
	s.awaitStatus(ams, "4 of 4 nodes live")
	s.limit(ams, "api", "20/s")
	s.limit(ams, "per-key", "200k/month")
	s.expectAtOrigin(20, ams, fra, iad, gru)
	s.cut()
	s.start(sin)
	s.expectAtOrigin(20, ams, fra, iad, gru, sin)
	s.awaitStatus(sin, "ALARM", "140")
}

func TestAHandoverSurvivesAChangeOfALimit(t *testing.T) {
	s := newSite(t)
	s.nodes[ams].Stop(time.Minute)
	s.limit(fra, "per-key", "200k/month")
	s.expectAtOrigin(50, fra, iad, gru, sin)
	s.limit(fra, "api", "60/s")
	s.expectAtOrigin(60, fra, iad, gru, sin)
}

func TestAReturningNodeDoesNotBringBackAnEmergencyLimitThatHasEnded(t *testing.T) {
	s := newSite(t)
	s.cut(sin)
	s.limit(ams, "api", "25/s")
	s.limit(ams, "api", "10/s")
	s.limit(sin, "api", "10/s")
	s.nodes[sin].Kill()
	s.limit(ams, "api", "50/s")
	s.cut()
	s.start(sin)
	s.awaitStatus(sin, "ready     yes", "5 of 5 nodes live")
	s.expectAtOrigin(50, ams, fra, iad, gru, sin)
}

func TestUnrelatedDeploysKeepAnEmergencyLimit(t *testing.T) {
	s := newSite(t)
	s.limit(ams, "api", "17/s")
	for _, edit := range [][2]string{{`:9000"`, `:9000/"`}, {"100k/month", "200k/month"}} {
		s.edit(edit[0], edit[1])
		s.reload(ams, fra, iad, gru, sin)
		s.expectAtOrigin(17, ams, fra, iad, gru, sin)
		s.expectNoReloadProblem(fra)
	}
	s.awaitStatus(fra, "17/s", "50/s", "200")
}

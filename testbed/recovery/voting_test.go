//go:build recovery

package recovery

import (
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/testbed/fleet"
)

const (
	strictAmount = 20
	strictLimit  = "\nkey_limits: [{name: month, per: {header: X-Key}, limit: 20/30d, strict: true}]"
)

// voters is a cluster with one strict (quorum-voted) key limit that has a long period.
type voters struct {
	*fleet.Fleet
	t *testing.T
}

func newVoters(t *testing.T, roster string) voters {
	return voters{fleet.New(t, roster+strictLimit+originOf(100_000)+fleet.ListenerConfig), t}
}

// passes sends requests of a key one after the other, and returns how many are admitted.
func (voters) passes(n *fleet.Node, key string, requests int) (admitted int) {
	for range requests {
		if n.Check(http.Header{"X-Key": {key}}) == http.StatusOK {
			admitted++
		}
	}
	return admitted
}

func (v voters) awaitQuorum(nodes ...*fleet.Node) time.Duration {
	v.t.Helper()
	return v.Await("strict limits serve", func() bool {
		return !slices.ContainsFunc(nodes, func(n *fleet.Node) bool {
			s := n.Status()
			return !s.Ready || s.Keys == nil || !s.Keys.StrictServes || s.Keys.Live != len(nodes)
		})
	})
}

// spend uses up a key's strict limit. Fewer requests than the limit may pass, because units
// reserved by a quorum vote that times out on a busy machine are not refunded.
func (v voters) spend(n *fleet.Node, key string) (left int) {
	v.t.Helper()
	got := v.passes(n, key, strictAmount+5)
	if got == 0 || got > strictAmount {
		v.t.Fatalf("%s admits %d of the new key %s under a limit of %d", n.Name, got, key, strictAmount)
	}
	return strictAmount - got
}

func (v voters) expectSpent(n *fleet.Node, key string, left int) {
	v.t.Helper()
	if got := v.passes(n, key, strictAmount); got > left {
		v.t.Errorf("%s admits %d more of the spent key %s", n.Name, got, key)
	}
}

func (v voters) must(err error) {
	v.t.Helper()
	if err != nil {
		v.t.Fatal(err)
	}
}

func lossWith(n *fleet.Node, words string) bool {
	return slices.ContainsFunc(n.Status().Alarms, func(a api.Alarm) bool { return a.Kind == api.AlarmLoss && strings.Contains(a.Words, words) })
}

// spendWhileThirdIsPaused starts three nodes with a static roster and disks, and uses up a key's
// limit while node c is paused.
func (v voters) spendWhileThirdIsPaused() (a, b, c *fleet.Node, left int) {
	nodes := v.Start(fleet.Options{Disk: true, Flags: []string{"--bootstrap"}}, "a", "b", "c")
	a = nodes[0]
	b = nodes[1]
	c = nodes[2]
	v.awaitQuorum(a, b, c)
	v.must(c.Process().Pause())
	v.awaitQuorum(a, b)
	left = v.spend(a, "spent")
	v.must(c.Process().Resume())
	v.awaitQuorum(a, b, c)
	v.Await("c has the count that it missed", func() bool { return c.Status().Keys.StrictCounts > 0 })
	return a, b, c, left
}

func TestAStrictMonthWaitsForAPausedVoterOrForAnOperator(t *testing.T) {
	t.Parallel()
	const waits = "waits for the counts of a"
	v := newVoters(t, threeListed)
	a, b, c, left := v.spendWhileThirdIsPaused()
	block := func(key string) {
		v.must(a.Process().Pause())
		b.Kill()
		b.LoseDisk()
		b.Start(fleet.Options{Disk: true})
		v.Await("c shows what b waits for", func() bool { return lossWith(c, waits) })
		if got := v.passes(c, key, 3); got > 0 {
			t.Errorf("%d requests pass without a quorum", got)
		}
	}

	block("first")
	v.must(a.Process().Resume())
	v.awaitQuorum(a, b, c)
	v.Await("the alarm has ended", func() bool { return !lossWith(c, waits) })
	v.spend(c, "first")

	block("second")
	c.MustRun("loss", "accept", "--all")
	v.Await("strict limits serve", func() bool { return c.Status().Keys.StrictServes })
	v.spend(c, "second")
	v.expectSpent(c, "spent", left)
}

func TestACleanRestartKeepsTheVoteOnStrictCounts(t *testing.T) {
	t.Parallel()
	v := newVoters(t, threeListed)
	nodes := v.Start(fleet.Options{Disk: true, Flags: []string{"--bootstrap"}}, "a", "b", "c")
	a, b, c := nodes[0], nodes[1], nodes[2]
	v.awaitQuorum(a, b, c)
	left := v.spend(a, "spent")
	a.Kill()
	if code := b.Stop(v.Patience); code != 0 {
		t.Fatalf("b exits with %d", code)
	}
	b.Start(fleet.Options{Disk: true})
	v.awaitQuorum(b, c)
	if _, err := os.Stat(filepath.Join(b.DataDir, "keys", "counts.vote")); !os.IsNotExist(err) {
		t.Errorf("the marker outlasts the start: %v", err)
	}
	v.spend(b, "new")
	v.expectSpent(b, "spent", left)
}

func TestStrictKeysReturnWithTheRestAfterARegroup(t *testing.T) {
	t.Parallel()
	v := newVoters(t, "nodes: auto"+regroup)
	nodes := foundCluster(v.Fleet, false, "a", "b", "c")
	v.awaitQuorum(nodes...)
	c := nodes[2]
	left, before := v.spend(c, "spent"), lineageOf(c)
	for _, n := range nodes[:2] { // c cannot distinguish paused peers from partitioned or dead ones
		v.must(n.Process().Pause())
	}
	v.Await("c has regrouped", func() bool { return c.Ready() && lineageOf(c) != before })
	if took := v.awaitQuorum(c); took > backWithin {
		t.Errorf("strict limits serve %v after the rest", took)
	}
	v.spend(c, "new")
	v.expectSpent(c, "spent", left)
	v.Await("c reports the loss", func() bool { return lossWith(c, "each side grants the whole limit") })
}

func TestStrictKeysNeedNoOperatorAfterAScaleDownToOne(t *testing.T) {
	t.Parallel()
	v := newVoters(t, "nodes: auto")
	nodes := foundCluster(v.Fleet, false, "a", "b", "c", "d", "e")
	v.awaitQuorum(nodes...)
	last := nodes[4]
	left := v.spend(last, "spent")
	v.Stop(v.Patience, nodes[:4]...)
	v.awaitQuorum(last)
	v.spend(last, "new")
	v.expectSpent(last, "spent", left)
	if lossWith(last, "strict") {
		t.Errorf("the alarms are %v", last.Status().Alarms)
	}
}

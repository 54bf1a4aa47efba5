package membership_test

import (
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/membership"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/engine"
	"github.com/subak-io/subak/internal/sim/simtest"
)

const (
	removeAfter = 6 * time.Second
	// rowGap is the longest time between two rows of an idle node.
	rowGap = 5 * simtest.Tick
)

// cluster has automatic membership. It fails the test if an incarnation is declared dead while it has a lease.
type cluster struct {
	*simtest.Cluster
	t *testing.T
	// created lists the epochs after the first, in the order of their creation.
	created []creation
}

type creation struct {
	at      time.Duration
	by      string
	members []string
	dead    int
}

func started(t *testing.T, nodes int, edits ...func(*epoch.Document)) *cluster {
	t.Helper()
	return startedWith(t, nil, nodes, edits...)
}

func startedWith(t *testing.T, configure func(*core.Config), nodes int, edits ...func(*epoch.Document)) *cluster {
	t.Helper()
	c := &cluster{Cluster: simtest.New(t, simtest.Setup(nodes, slices.Insert(edits, 0, simtest.WithAuto(removeAfter))...)), t: t}
	c.Configure = configure
	c.Bootstrap()
	c.OnEpoch = c.noteEpoch
	return c
}

func (c *cluster) noteEpoch(e *ledger.Epoch) {
	for _, h := range c.Running() {
		if h.Core.Epoch() == e {
			c.created = append(c.created, creation{c.now(), h.Name, h.Core.Document().NodeNames(), len(e.Forced)})
		}
		for _, incarnation := range e.Forced {
			if h.Ledger.Incarnation() == incarnation && h.Reading() < h.Core.LeaseEnd() {
				c.Fail("fenced", "%s is declared dead, but has a lease", h.Name)
			}
		}
	}
}

func (c *cluster) now() time.Duration { return time.Duration(c.Now) }

// nextEpoch waits until a node creates an epoch, and returns it with the time since the call.
func (c *cluster) nextEpoch(timeout time.Duration) creation {
	c.t.Helper()
	before, start := len(c.created), c.now()
	c.Within(timeout, "a node creates an epoch", func() bool { return len(c.created) > before })
	e := c.created[before]
	e.at -= start
	return e
}

func (c *cluster) staysUnchanged(span time.Duration) {
	c.t.Helper()
	before := len(c.created)
	c.Throughout(span, "no node creates an epoch", func() bool { return len(c.created) == before })
}

// becomes waits until a roster is in force at a host.
func (c *cluster) becomes(h *engine.Host, timeout time.Duration, names ...string) {
	c.t.Helper()
	c.Within(timeout, "the roster changes", func() bool { return h.Ledger.MayEdit() && slices.Equal(h.Core.Document().NodeNames(), names) })
}

// wantSizes checks the numbers of members in all epochs that have been created.
func (c *cluster) wantSizes(want ...int) {
	c.t.Helper()
	if !slices.EqualFunc(c.created, want, func(e creation, size int) bool { return len(e.members) == size }) {
		c.t.Errorf("got the epochs %+v, want the sizes %v", c.created, want)
	}
}

// add starts a node for each name.
func (c *cluster) add(names ...string) (added []*engine.Host) {
	for _, name := range names {
		added = append(added, c.Add(name))
	}
	return added
}

func withdraw(h *engine.Host) membership.Departure { return h.Core.Withdraw(h.Reading()) }

func statusOf(h *engine.Host) membership.Status { return h.Core.Membership(h.Reading()) }

func serves(h *engine.Host) func() bool { return func() bool { return h.Share("b0") > 0 } }

func wantNames(t *testing.T, what string, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s: got %q, want %q", what, got, want)
	}
}

func withRules(joinsPerSecond, maxNodes int) func(*epoch.Document) {
	return func(d *epoch.Document) {
		d.Auto = &epoch.Auto{MaxNodes: maxNodes, JoinsPerSecond: joinsPerSecond, RemoveAfter: removeAfter}
	}
}

func withList(d *epoch.Document) { d.Auto = nil }

func restart(h *engine.Host) {
	h.Kill()
	h.Start(false)
}

// restartEmpty starts a host again after its disk was lost.
func restartEmpty(h *engine.Host) {
	h.Disk = nil
	restart(h)
}

// allowExcess ends the checks of the shares. If nodes keep their bases, the limit holds only for each side of a partition.
func (c *cluster) allowExcess() { c.Budgets = nil }

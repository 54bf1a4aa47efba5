package replication_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

func TestANodeTicksOftenOnlyWhileItAwaitsALivePeer(t *testing.T) {
	n, b, c := trio(t)
	next := func() time.Duration {
		n.pause(replication.IdleTick)
		return time.Duration(n.Turn(n.now) - n.now)
	}
	equal(t, "idle", next(), replication.IdleTick)
	b.congest(1)
	equal(t, "with an unacknowledged packet", next(), tick)
	b.drain()
	n.request(n.key("c", "b", hourly(9)), 1)
	equal(t, "with a waiting request", next(), tick)
	c.respond(grant(1, 5))
	b.disconnect()
	n.correct(n.key("b", "c", monthly(9)), -1, ownersTag)
	n.run(untilDead)
	equal(t, "with an adjustment for a dead peer", next(), replication.IdleTick)
}

func TestAChangeOfStateIsAnnouncedAtOnce(t *testing.T) {
	n, b, _ := trio(t)
	n.run(tick)
	n.setMembers("b", "c")
	equal(t, "the state", b.heard.State, wire.Leaving)
}

func TestALeavingPeerOwnsItsKeysUntilItHasHandedThemOver(t *testing.T) {
	n, b, c := trio(t)
	k := n.key("a", "b", hourly(9))
	before, _, _ := n.Placement()
	theirs := n.key("b", "c", hourly(9))
	b.become(wire.Leaving)
	equal(t, "the owner", n.OwnerOf(theirs.ID), "b")
	n.request(k, 1)
	n.run(heartbeat)
	equal(t, "copies for the replica and its successor", fmt.Sprint(b.copied(k), c.copied(k)), "[1] [1]")
	b.die()
	after, _, moving := n.Placement()
	equal(t, "the placement has changed, and is still moving", [2]bool{after != before, moving}, [2]bool{true, false})
}

func TestAPeerThatDiesWhileJoiningMovesNoSlots(t *testing.T) {
	n, _, c := trio(t)
	c.become(wire.Joining)
	c.die()
	_, _, moving := n.Placement()
	equal(t, "slots are moving", moving, false)
}

func TestGuestsDoNotCountTowardsAMajority(t *testing.T) {
	n, b, c := trio(t)
	n.connect("guest", guest)
	b.die()
	c.die()
	equal(t, "live members, and a minority", fmt.Sprint(n.Stats().Live, n.Stats().Minority), "1 true")
}

func TestRequestsFromADeadPeerAreHeldBackOnlyUpToABound(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("a", "c", hourly(9))
	b.die()
	b.mute, b.deaf = false, false
	b.send(slices.Repeat([]any{k.needing(1, 0)}, 4096+2)...)
	equal(t, "used at once", n.used(k), 2)
}

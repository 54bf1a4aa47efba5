// Package clocks compares the wall clocks of a cluster's nodes, which decide when a day or a month ends.
//
// Each node sends its time to its peers. A datagram can be late but never early, so if the time in it
// is ahead of the receiver's clock, the sender's clock is certainly ahead by at least that much. The
// receiver reports this lead back, from which the sender learns that the receiver is behind. Delays and
// pauses therefore never make a correct clock look wrong.
//
// A Comparer is safe for concurrent use.
package clocks

import (
	"context"
	"encoding/binary"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/base/clock"
	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/cluster/peer"
	"github.com/subak-io/subak/internal/model/api"
)

const (
	// tolerance is the largest offset that raises no alarm.
	tolerance = time.Minute
	// repeatEvery is the interval between two messages to a peer, in seconds. In a large cluster it is as long as
	// repeatsPerSecond requires.
	repeatEvery, repeatsPerSecond = 10, 5
	// A message has the sender's time, and the receiver's lead over it, both in milliseconds.
	messageBytes = 8 + 8
	// maxOffset keeps any two offsets from overflowing.
	maxOffset = 100 * 366 * 24 * time.Hour
)

// Comparer measures the offsets of the peers' clocks from this node's.
type Comparer struct {
	mux  *peer.Mux
	wall func() time.Time

	mu         sync.Mutex
	offsets    map[string]offset // by peer; guarded by mu
	lostSpread time.Duration     // the largest offset that a peer had when it stopped running; guarded by mu
}

// offset has lower bounds on how far a peer's clock is ahead of this node's, and behind it.
type offset struct{ ahead, behind time.Duration }

// New returns a Comparer that receives from mux.
func New(mux *peer.Mux, wall func() time.Time) *Comparer {
	c := &Comparer{mux: mux, wall: wall, offsets: map[string]offset{}}
	mux.Handle(peer.Clocks, c.receive)
	return c
}

// Run sends this node's time to the running peers, until ctx ends.
func (c *Comparer) Run(ctx context.Context, peers func() []string) {
	var known []string
	for second := 0; ; second++ {
		running := peers()
		c.keepOnly(running)
		if second >= max(repeatEvery, len(running)/repeatsPerSecond) {
			second = 0
		}
		for _, name := range running {
			if second == 0 || !slices.Contains(known, name) {
				c.send(name)
			}
		}
		known = running
		select {
		case <-ctx.Done():
			return
		case <-time.After(clock.UntilBeat(time.Second)):
		}
	}
}

func (c *Comparer) keepOnly(running []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, o := range c.offsets {
		if !slices.Contains(running, name) {
			c.lostSpread = max(c.lostSpread, o.ahead, o.behind)
			delete(c.offsets, name)
		}
	}
}

func (c *Comparer) send(to string) {
	c.mu.Lock()
	lead := c.offsets[to].ahead
	c.mu.Unlock()
	message := binary.BigEndian.AppendUint64(make([]byte, 0, messageBytes), uint64(c.wall().UnixMilli()))
	c.mux.Send(to, peer.Clocks, binary.BigEndian.AppendUint64(message, uint64(lead.Milliseconds())))
}

func (c *Comparer) receive(from string, message []byte) {
	if len(message) < messageBytes {
		return
	}
	bounded := func(ms int64) time.Duration {
		return time.Duration(min(max(ms, 0), maxOffset.Milliseconds())) * time.Millisecond
	}
	measured := offset{
		ahead:  bounded(int64(binary.BigEndian.Uint64(message)) - c.wall().UnixMilli()),
		behind: bounded(int64(binary.BigEndian.Uint64(message[8:]))),
	}
	c.mu.Lock()
	before, known := c.offsets[from]
	c.offsets[from] = measured
	c.mu.Unlock()
	if !known || (before.ahead > tolerance) != (measured.ahead > tolerance) {
		c.send(from)
	}
}

// Spread returns the largest offset of a peer's clock, in either direction.
func (c *Comparer) Spread() (spread time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, o := range c.offsets {
		spread = max(spread, o.ahead, o.behind)
	}
	return spread
}

// SpreadWithLostPeers is like Spread, but includes the last offsets of the peers that have stopped or been cut off.
func (c *Comparer) SpreadWithLostPeers() time.Duration {
	spread := c.Spread()
	c.mu.Lock()
	defer c.mu.Unlock()
	return max(spread, c.lostSpread)
}

// Alarms returns an alarm for each peer whose clock shows another time.
func (c *Comparer) Alarms() (list []api.Alarm) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(c.offsets)) {
		by, direction := c.offsets[name].ahead, "ahead of"
		if by <= tolerance {
			by, direction = c.offsets[name].behind, "behind"
		}
		if by > tolerance {
			f := fault.New("the clock of %s is %v %s this node's, so the two start each day and month at different times", name, by.Round(time.Second), direction)
			list = append(list, api.PeerAlarm(api.AlarmClock, name, f.WithFix("set that clock, or this node's if the alarm names all peers")))
		}
	}
	return list
}

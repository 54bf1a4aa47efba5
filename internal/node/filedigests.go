package node

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/base/clock"
	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/core/chunked"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/frontend"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/node/netcheck"
)

const (
	compareFilesEvery = time.Second
	// repeatDigestsEvery is the interval at which unchanged digests are sent again. It is a
	// fraction of digestsValidFor, so that a lost message does no harm.
	repeatDigestsEvery = 10 * time.Second
)

// fileDigests is the state of the protocol by which nodes compare their team key files and prices.
// The digests are sent as chunked messages.
type fileDigests struct {
	mu         sync.Mutex // guards the fields below
	comparison fileComparison
	problems   []fault.Fault
}

// followFileDigests registers the handler for peers' file digests with the current core. The
// handler runs on the main loop.
func (n *Node) followFileDigests(t loop.Turn) {
	t.Core.Chunked().Handle(chunked.FileDigests, func(_ int64, from string, message []byte) {
		n.digests.mu.Lock()
		defer n.digests.mu.Unlock()
		if !n.digests.comparison.receive(time.Now(), from, message) {
			n.drops.Count("digests-malformed")
		}
	})
}

// compareFiles sends this node's digests to its peers and compares theirs, until ctx ends. A node
// without such files sends nothing.
func (n *Node) compareFiles(ctx context.Context) error {
	var sent []byte
	var sentTo []string
	var sentAt time.Time
	for period := compareFilesEvery; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(clock.UntilBeat(period)):
		}
		own, lacking := n.ownDigests()
		var peers []string
		period = repeatDigestsEvery
		if len(own) > 0 || len(lacking) > 0 && n.digests.hasReceived() {
			period, peers = compareFilesEvery, n.runningPeers()
		}
		message, now := encodeDigests(own), time.Now()
		hasNews := !bytes.Equal(message, sent) || !slices.Equal(peers, sentTo)
		isDue := hasNews || now.Sub(sentAt) >= repeatDigestsEvery // repeated in case a message was lost
		if isDue && len(own) > 0 && len(peers) > 0 {
			sent = message
			sentTo = peers
			sentAt = now
			n.calls.Send(ctx, func(t loop.Turn) {
				for _, peer := range peers {
					t.Core.Chunked().SendNow(peer, chunked.FileDigests, message)
				}
			})
		}
		n.digests.mu.Lock()
		before, problems := n.digests.problems, n.digests.comparison.compare(now, append(own, lacking...), peers)
		n.digests.problems = problems
		n.digests.mu.Unlock()
		if len(problems) > len(before) {
			n.log.Warn("the nodes' files differ", "problem", strings.Join(fault.Strings(problems), api.Also))
		} else if len(problems) == 0 && len(before) > 0 {
			n.log.Info("the nodes' files no longer differ")
		}
	}
}

// ownDigests returns the digests that fit in a message, and a zero digest for each key limit that has no
// keys_file at this node.
func (n *Node) ownDigests() (own, lacking []frontend.FileDigest) {
	own = n.frontends.FileDigests()
	if limits := n.Keys().Limits(); limits != nil {
		for _, e := range limits.Entries {
			d := (frontend.FileDigest{Listener: keysFilePrefix + e.Name})
			if e.File == nil {
				lacking = append(lacking, d)
			} else {
				d.Digest = e.File.Digest
				if len(own) < digestEntriesMax {
					own = append(own, d)
				}
			}
		}
	}
	return own, lacking
}

func (d *fileDigests) hasReceived() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.comparison.received) > 0
}

// runningPeers returns the sorted names of the other gossip members that are alive or suspect.
func (n *Node) runningPeers() (names []string) {
	for _, m := range n.gossip.Members() {
		if netcheck.IsLive(m) && m.Name != n.cfg.Node.Name {
			names = append(names, m.Name)
		}
	}
	slices.Sort(names)
	return names
}

func (d *fileDigests) alarms() []api.Alarm {
	d.mu.Lock()
	defer d.mu.Unlock()
	return api.AlarmOf(api.AlarmFilesDiffer, d.problems...)
}

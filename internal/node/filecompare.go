package node

import (
	"encoding/binary"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/subak-io/subak/gossip/wire"
	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/frontend"
	"github.com/subak-io/subak/internal/model/api"
)

const (
	// fileGrace is how long the nodes' team key files or prices may differ before an alarm is
	// raised. It starts again whenever the set of differing nodes changes. Kubernetes needs up to
	// about this long to propagate a changed Secret to all pods.
	fileGrace = 90 * time.Second
	// fileGraceMax is how long the nodes' team key files or prices may differ before an alarm is
	// raised, even if a rollout is still progressing from node to node.
	fileGraceMax = 10 * time.Minute
	// digestsValidFor is how long the file digests received from a peer stay valid. A peer stops
	// sending digests if it shuts down, or no longer has any team key files or prices.
	digestsValidFor = 35 * time.Second

	// A digest message is a list of entries. Each entry is two big-endian 64-bit integers: the hash
	// of a listener's name, and the digest of that listener's team key file. The entry with the
	// empty name has the digest of the model prices. A receiver skips unknown names.
	digestEntryBytes = 16
	digestEntriesMax = wire.PartSize / digestEntryBytes

	// keysFilePrefix, followed by a key limit's name, is the name of the entry for its keys_file. A peer
	// that sends no such entry lacks the file, whereas a missing listener is no fault.
	keysFilePrefix = "keys_file of key limit "
)

// fileComparison finds the peers whose team key files, prices or files of keys persistently differ
// from this node's. Callers pass in the time. It is not safe for concurrent use.
type fileComparison struct {
	grace       time.Duration
	received    map[string]peerDigests    // by peer
	differences map[string]fileDifference // by listener, and "" for the prices
}

type peerDigests struct {
	at      time.Time
	digests map[uint64]uint64
}

type fileDifference struct {
	peers          []string // sorted
	began, changed time.Time
	lasting        bool
}

func encodeDigests(own []frontend.FileDigest) (message []byte) {
	for _, f := range own[:min(len(own), digestEntriesMax)] {
		message = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(message, xxhash.Sum64String(f.Listener)), f.Digest)
	}
	return message
}

// receive stores the digests in a peer's message, and reports whether the message was well-formed.
func (c *fileComparison) receive(now time.Time, peer string, message []byte) bool {
	if len(message)%digestEntryBytes != 0 || len(message) > wire.PartSize {
		return false
	}
	if _, known := c.received[peer]; !known && len(c.received) >= wire.MaxNodes {
		return true
	}
	digests := map[uint64]uint64{}
	for entry := range slices.Chunk(message, digestEntryBytes) {
		digests[binary.BigEndian.Uint64(entry)] = binary.BigEndian.Uint64(entry[8:])
	}
	if c.received == nil {
		c.received = map[string]peerDigests{}
	}
	c.received[peer] = peerDigests{now, digests}
	return true
}

// compare returns a fault for each file that has differed for too long. running has the sorted
// names of the live peers.
func (c *fileComparison) compare(now time.Time, own []frontend.FileDigest, running []string) (problems []fault.Fault) {
	maps.DeleteFunc(c.received, func(_ string, p peerDigests) bool { return now.Sub(p.at) > digestsValidFor })
	before := c.differences
	c.differences = map[string]fileDifference{}
	for _, f := range own {
		peers := slices.DeleteFunc(slices.Clone(running), func(peer string) bool {
			digest, has := c.received[peer].digests[xxhash.Sum64String(f.Listener)]
			return digest == f.Digest || !has && !strings.HasPrefix(f.Listener, keysFilePrefix)
		})
		if len(peers) == 0 {
			continue
		}
		d, known := before[f.Listener]
		if !known {
			d.began = now
		}
		if !slices.Equal(d.peers, peers) {
			d.peers, d.changed = peers, now
		}
		d.lasting = d.lasting || now.Sub(d.changed) >= c.grace || now.Sub(d.began) >= fileGraceMax
		c.differences[f.Listener] = d
		if d.lasting {
			problems = append(problems, differenceFault(f.Listener, peers).WithID("files of "+f.Listener))
		}
	}
	return problems
}

func differenceFault(listener string, peers []string) fault.Fault {
	names := strings.Join(api.Abbreviate(peers, 5), ", ")
	if listener == "" {
		return fault.New("the prices differ from those at %s, so a call's cost depends on the node that handles it", names).
			WithFix("give all nodes the same prices and the same prices.file")
	}
	if strings.HasPrefix(listener, keysFilePrefix) {
		return fault.New("the %s differs from that at %s, or one side has none, so a key's limit depends on the node that gets its request", listener, names).
			WithFix("give all nodes the same file, and name it in each node's configuration")
	}
	return fault.New("the teams' keys of listener %s differ from those at %s, so a key that is revoked at one node still works at another", listener, names).
		WithFix("copy the right auth.key_file to all nodes")
}

package joining

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/gossip"
	"github.com/subak-io/subak/gossip/wire"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/node/netcheck"
)

// A node that starts without persisted state does not have the cluster's current config epoch. Its
// configuration file may be older or newer than that epoch, so the node must not derive an epoch
// from the file (rule "proof"). Such a node is provisional: it admits nothing, announces no lineage
// (cluster identity), and requests the epoch from its peers.

const (
	// requestEvery is the interval between two requests for the cluster's config epoch, in ns. The
	// requests go to the peers in round-robin order.
	requestEvery = int64(500 * time.Millisecond)
	// gatherTime is how long, in ns, a joining node waits for more peers after it finds the first
	// one that belongs to a lineage (a bootstrapped cluster). The wait reveals whether other peers
	// belong to a different lineage.
	gatherTime = int64(500 * time.Millisecond)
	// responseTimeout is how long after a request, in ns, a response is still accepted.
	responseTimeout = 10 * int64(time.Second)
)

// stage is the progress of a joiner.
type stage uint8

const (
	noPeers         stage = iota // no peer has been found
	noLineage                    // no peer belongs to a lineage
	severalLineages              // the peers belong to different lineages
	requesting
)

// joiner obtains the cluster's current epoch from the peers. It does no I/O: the caller passes in
// the time, the members and the packets. The main loop owns it.
type joiner struct {
	cluster string
	enc     *wire.Encoder
	dec     *wire.Decoder

	stage       stage
	lineages    map[uint64][]string // names of the live peers, by lineage
	firstMetAt  int64               // lease clock time at which the first peer with a lineage was found, or 0
	requestedAt map[string]int64    // time of the last request to each live peer
	due         int64               // time of the next request
	last        string              // the peer that received the last request

	found *epoch.Record // the newest epoch received
	dir   *ledger.Directory
	err   error // why the last unusable response was rejected

	duplicate string // see Manager.duplicateHint
	network   netcheck.Finding

	bootstrapFile string // see lateBootstrap
}

func newJoiner(cluster string) *joiner {
	j := &joiner{cluster: cluster, lineages: map[uint64][]string{}, requestedAt: map[string]int64{}}
	dir, vectors := ledger.NewDirectory(), wire.NewVectors() // empty: the joiner's messages need no table of names
	j.enc = wire.NewEncoder(0, dir, vectors)
	j.dec = wire.NewDecoder(0, dir, vectors, j.known)
	return j
}

// known returns the epoch with this ID if it was already received, so that the decoder can skip it.
func (j *joiner) known(id ledger.EpochID) *ledger.Epoch {
	if j.found != nil && j.found.Epoch.ID == id {
		return j.found.Epoch
	}
	return nil
}

// receive handles a peer's packet. It returns the reason for dropping the packet, or "". It accepts
// only fragments of an epoch, only from a peer that was recently sent a request, and only for the
// lineage that the peer announces.
func (j *joiner) receive(now int64, m gossip.Message) (drop string) {
	h, err := wire.Peek(m.Packet)
	switch at, asked := j.requestedAt[m.From]; {
	case err != nil:
		return wire.ReasonOf(err).String()
	case h.Kind != wire.KindEpoch || m.Via != gossip.Direct || m.Fingerprint == 0 || !asked || now-at > responseTimeout:
		return "provisional"
	}
	got, err := j.dec.Decode(m.Packet)
	switch {
	case err != nil:
		return wire.ReasonOf(err).String()
	case got.Epoch == nil: // a fragment is still missing, or the epoch was already received
		return ""
	}
	switch err := j.accept(got.Epoch, m.Fingerprint); {
	case errors.Is(err, errOnTrial):
		return "epoch-on-trial"
	case err != nil:
		j.err = fmt.Errorf("the answer of %s cannot be used: %w", m.From, err)
		return "epoch-refused"
	}
	return ""
}

// errOnTrial rejects a config epoch that is still in a canary trial. The joining node can get the
// epoch that is in force from a peer other than the canary.
var errOnTrial = errors.New("it is on trial")

// accept validates a complete epoch, and keeps it if it is the newest so far.
func (j *joiner) accept(b *wire.EpochBody, fingerprint uint64) error {
	// Decode into a new table of node names, so that a rejected response adds no names to the
	// existing table.
	dir := ledger.NewDirectory()
	r, err := epoch.Decode(b.ID, b.Body, dir)
	switch {
	case err != nil:
		return err
	case r.Epoch.Root != fingerprint:
		return fmt.Errorf("it is of lineage %016x, but the peer is of %016x", r.Epoch.Root, fingerprint)
	case r.Doc.Cluster != j.cluster:
		return fmt.Errorf("it is of cluster %q", r.Doc.Cluster)
	case r.Canary != "":
		return errOnTrial
	}
	if j.found == nil || j.found.Epoch.Root != r.Epoch.Root || j.found.Epoch.ID.Less(r.Epoch.ID) {
		j.found = r
		j.dir = dir
		j.err = nil
	}
	return nil
}

// turn returns the peer to send a request to, if one is due, or the cluster's epoch once it has
// been received.
func (j *joiner) turn(now int64, members []gossip.Member) (target string, response *epoch.Record) {
	j.groupPeers(now, members)
	if j.stage != requesting {
		return "", nil
	}
	for root, names := range j.lineages { // there is exactly one lineage
		if j.found != nil && j.found.Epoch.Root == root && now-j.firstMetAt >= gatherTime {
			return "", j.found
		}
		if now >= j.due {
			target = after(names, j.last)
			j.last = target
			j.due = now + requestEvery
			j.requestedAt[target] = now
		}
	}
	return target, nil
}

// refuse discards the received epoch because no core could be created from it.
func (j *joiner) refuse(err error) {
	j.found, j.dir = nil, nil
	j.err = fmt.Errorf("the epoch from its peers cannot be used: %w", err)
}

// groupPeers groups the live peers by lineage, and updates the stage.
func (j *joiner) groupPeers(now int64, members []gossip.Member) {
	clear(j.lineages)
	j.stage = noPeers
	here := map[string]bool{}
	for _, m := range members {
		switch {
		case !netcheck.IsLive(m):
		case m.Fingerprint == 0:
			j.stage = max(j.stage, noLineage)
		default:
			j.lineages[m.Fingerprint] = append(j.lineages[m.Fingerprint], m.Name)
			here[m.Name] = true
		}
	}
	for name := range j.requestedAt {
		if !here[name] {
			delete(j.requestedAt, name)
		}
	}
	switch {
	case len(j.lineages) == 0:
		j.firstMetAt = 0
	case len(j.lineages) > 1:
		j.stage = severalLineages
	default:
		j.stage = requesting
	}
	if len(j.lineages) > 0 && j.firstMetAt == 0 {
		j.firstMetAt = now
	}
}

// after returns the name that follows last in a sorted list, wrapping around.
func after(names []string, last string) string {
	at, found := slices.BinarySearch(names, last)
	if found {
		at++
	}
	return names[at%len(names)]
}

// joinerState is the part of a joiner's state whose changes are logged.
type joinerState struct {
	stage     stage
	failed    bool
	duplicate string
	network   string
}

func (j *joiner) state() joinerState {
	return joinerState{j.stage, j.err != nil, j.duplicate, j.network.Fault.String() + j.silence()}
}

// silence returns a sentence to append that says why no peer was found, or "".
func (j *joiner) silence() string {
	if j.stage != noPeers || j.network.Silence == "" {
		return ""
	}
	return ". " + j.network.Silence
}

// reason explains to the operator what the joiner is waiting for, and suggests a fix.
func (j *joiner) reason() string {
	const none = "no epoch yet: this node has none stored, and "
	switch j.stage {
	case noPeers:
		return none + "it has not reached a peer to ask; check gossip.seeds, and start the other nodes"
	case noLineage:
		return none + "neither has any peer that it has reached, although a cluster has existed; if all nodes have lost their state, restart them together, with empty data directories"
	case severalLineages:
		return none + "peers of several lineages answer, so two clusters share this name and key: " + j.describeLineages() + "; separate them, or stop the wrong one"
	}
	if j.err != nil {
		return none + j.err.Error()
	}
	return none + "peers are being asked" + j.duplicate
}

// describeLineages lists the peers of each lineage, in a stable order.
func (j *joiner) describeLineages() string {
	var sides []string
	for root, names := range j.lineages {
		sides = append(sides, fmt.Sprintf("%s (%016x)", strings.Join(names, ", "), root))
	}
	slices.Sort(sides)
	return strings.Join(sides, " against ")
}

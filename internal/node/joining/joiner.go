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
)

// A node that joins a cluster without saved state does not know the epoch in force. Its
// file may be older or newer, so it must not derive an epoch from it (rule "proof"). It is
// provisional: it enforces 0, announces no lineage and asks its peers.

const (
	// requestEvery is the time between two questions, each to another peer, in ns.
	requestEvery = int64(500 * time.Millisecond)
	// gatherTime is how long a node that met the first peer with a lineage waits
	// for others, in ns: they may be of another one.
	gatherTime = int64(500 * time.Millisecond)
	// responseTimeout is how long after a question the answer is read, in ns.
	responseTimeout = 10 * int64(time.Second)
)

// stage is how far a joiner has come.
type stage uint8

const (
	noPeers         stage = iota // no peer met
	noLineage                    // none of the peers met knows a lineage
	severalLineages              // peers of several lineages
	requesting
)

// joiner finds out what epoch is in force. It is told the time, the members and
// the packets, and is owned by the loop.
type joiner struct {
	cluster string
	enc     *wire.Encoder
	dec     *wire.Decoder

	stage       stage
	lineages    map[uint64][]string // names of the live peers by fingerprint
	firstMetAt  int64               // when the first of them was met, lease clock; 0 for not yet
	requestedAt map[string]int64    // when each was asked; bounded by the live peers
	due         int64               // of the next question
	last        string              // who was asked last

	found *epoch.Record // the newest answer of the only lineage
	dir   *ledger.Directory
	err   error // of the last answer that could not be used

	duplicate string // see duplicateHint

	bootstrapFile string // see lateBootstrap
}

func newJoiner(cluster string) *joiner {
	j := &joiner{cluster: cluster, lineages: map[uint64][]string{}, requestedAt: map[string]int64{}}
	dir, vectors := ledger.NewDirectory(), wire.NewVectors() // nothing that is learned by name
	j.enc = wire.NewEncoder(0, dir, vectors)
	j.dec = wire.NewDecoder(0, dir, vectors, j.known)
	return j
}

// known lets the decoder skip an answer that is already here.
func (j *joiner) known(id ledger.EpochID) *ledger.Epoch {
	if j.found != nil && j.found.Epoch.ID == id {
		return j.found.Epoch
	}
	return nil
}

// receive takes one packet of a peer and says why it was dropped, "" if it was
// not. Only parts of an epoch count, from a peer that was asked, of the lineage
// that this peer announces.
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
	case got.Epoch == nil: // some part is still missing, or it is here already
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

// errOnTrial rejects an epoch that only a canary has adopted. Other peers have a better
// answer.
var errOnTrial = errors.New("it is on trial")

// accept judges a whole answer and keeps it if it is the newest.
func (j *joiner) accept(b *wire.EpochBody, fingerprint uint64) error {
	dir := ledger.NewDirectory() // what a refused answer names leaves no trace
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
		j.found, j.dir, j.err = r, dir, nil
	}
	return nil
}

// turn returns the peer to ask now, if any, or the cluster's epoch once it is known.
func (j *joiner) turn(now int64, members []gossip.Member) (target string, response *epoch.Record) {
	if j.groupPeers(now, members); j.stage != requesting {
		return "", nil
	}
	for root, names := range j.lineages { // the only one
		if j.found != nil && j.found.Epoch.Root == root && now-j.firstMetAt >= gatherTime {
			return "", j.found
		}
		if now >= j.due {
			target = after(names, j.last)
			j.last, j.due, j.requestedAt[target] = target, now+requestEvery, now
		}
	}
	return target, nil
}

// refuse drops an answer that no core can be built from.
func (j *joiner) refuse(err error) {
	j.found, j.dir = nil, nil
	j.err = fmt.Errorf("the epoch from its peers cannot be used: %w", err)
}

// groupPeers sorts the live peers by lineage.
func (j *joiner) groupPeers(now int64, members []gossip.Member) {
	clear(j.lineages)
	j.stage = noPeers
	here := map[string]bool{}
	for _, m := range members {
		switch {
		case m.Refused != "" || m.State != gossip.Alive && m.State != gossip.Suspect:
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
}

func (j *joiner) state() joinerState { return joinerState{j.stage, j.err != nil, j.duplicate} }

// reason says in words what a joiner waits for, with the fix.
func (j *joiner) reason() string {
	const none = "no epoch yet: this node remembers none, and "
	switch j.stage {
	case noPeers:
		return none + "it has not reached a peer to ask; check gossip.seeds and that a peer runs (only the first start of a whole cluster takes --bootstrap)"
	case noLineage:
		if j.bootstrapFile != "" {
			return bootstrapAdvice(j.bootstrapFile)
		}
		return none + "neither does any peer that it has reached; if the whole cluster lost its memory, start all nodes with --bootstrap once"
	case severalLineages:
		return none + "peers of several lineages answer, so two clusters share this name and key: " + j.describeLineages() + "; separate them, or stop the wrong one"
	}
	if j.err != nil {
		return none + j.err.Error()
	}
	return none + "peers are being asked" + j.duplicate
}

// describeLineages lists the peers of each lineage, in a fixed order.
func (j *joiner) describeLineages() string {
	var sides []string
	for root, names := range j.lineages {
		sides = append(sides, fmt.Sprintf("%s (%016x)", strings.Join(names, ", "), root))
	}
	slices.Sort(sides)
	return strings.Join(sides, " against ")
}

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
	// askEvery is the time between two questions, each to another peer, in ns.
	askEvery = int64(500 * time.Millisecond)
	// gatherTime is how long a node that met the first peer with a lineage waits
	// for others, in ns: they may be of another one.
	gatherTime = int64(500 * time.Millisecond)
	// answerMax is how long after a question the answer is read, in ns.
	answerMax = 10 * int64(time.Second)
)

// stage is how far a joiner has come.
type stage uint8

const (
	alone     stage = iota // no peer met
	unlearned              // none of the peers met knows a lineage
	mixed                  // peers of several lineages
	asking
)

// joiner finds out what epoch is in force. It is told the time, the members and
// the packets, and is owned by the loop.
type joiner struct {
	cluster string
	enc     *wire.Encoder
	dec     *wire.Decoder

	stage    stage
	lineages map[uint64][]string // names of the live peers by fingerprint
	met      int64               // when the first of them was met, lease clock; 0 for not yet
	asked    map[string]int64    // when each was asked; bounded by the live peers
	due      int64               // of the next question
	last     string              // who was asked last

	found *epoch.Record // the newest answer of the only lineage
	dir   *ledger.Directory
	err   error // of the last answer that could not be used

	duplicate string // see duplicateWords

	bootstrapFile string // see lateBootstrap
}

func newJoiner(cluster string) *joiner {
	j := &joiner{cluster: cluster, lineages: map[uint64][]string{}, asked: map[string]int64{}}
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
	switch at, asked := j.asked[m.From]; {
	case err != nil:
		return wire.ReasonOf(err).String()
	case h.Kind != wire.KindEpoch || m.Via != gossip.Direct || m.Fingerprint == 0 || !asked || now-at > answerMax:
		return "provisional"
	}
	got, err := j.dec.Decode(m.Packet)
	switch {
	case err != nil:
		return wire.ReasonOf(err).String()
	case got.Epoch == nil: // some part is still missing, or it is here already
		return ""
	}
	switch err := j.take(got.Epoch, m.Fingerprint); {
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

// take judges a whole answer and keeps it if it is the newest.
func (j *joiner) take(b *wire.EpochBody, fingerprint uint64) error {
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
func (j *joiner) turn(now int64, members []gossip.Member) (ask string, answer *epoch.Record) {
	if j.look(now, members); j.stage != asking {
		return "", nil
	}
	for root, names := range j.lineages { // the only one
		if j.found != nil && j.found.Epoch.Root == root && now-j.met >= gatherTime {
			return "", j.found
		}
		if now >= j.due {
			ask = after(names, j.last)
			j.last, j.due, j.asked[ask] = ask, now+askEvery, now
		}
	}
	return ask, nil
}

// refuse drops an answer that no core can be built from.
func (j *joiner) refuse(err error) {
	j.found, j.dir = nil, nil
	j.err = fmt.Errorf("the epoch from its peers cannot be used: %w", err)
}

// look sorts the live peers by lineage.
func (j *joiner) look(now int64, members []gossip.Member) {
	clear(j.lineages)
	j.stage = alone
	here := map[string]bool{}
	for _, m := range members {
		switch {
		case m.Refused != "" || m.State != gossip.Alive && m.State != gossip.Suspect:
		case m.Fingerprint == 0:
			j.stage = max(j.stage, unlearned)
		default:
			j.lineages[m.Fingerprint] = append(j.lineages[m.Fingerprint], m.Name)
			here[m.Name] = true
		}
	}
	for name := range j.asked {
		if !here[name] {
			delete(j.asked, name)
		}
	}
	switch {
	case len(j.lineages) == 0:
		j.met = 0
	case len(j.lineages) > 1:
		j.stage = mixed
	default:
		j.stage = asking
	}
	if len(j.lineages) > 0 && j.met == 0 {
		j.met = now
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

// standing is the part of a joiner's state whose changes are logged.
type standing struct {
	stage     stage
	failed    bool
	duplicate string
}

func (j *joiner) standing() standing { return standing{j.stage, j.err != nil, j.duplicate} }

// reason says in words what a joiner waits for, with the fix.
func (j *joiner) reason() string {
	const none = "no epoch yet: this node remembers none, and "
	switch j.stage {
	case alone:
		return none + "it has not reached a peer to ask; check gossip.seeds and that a peer runs (only the first start of a whole cluster takes --bootstrap)"
	case unlearned:
		if j.bootstrapFile != "" {
			return bootstrapAdvice(j.bootstrapFile)
		}
		return none + "neither does any peer that it has reached; if the whole cluster lost its memory, start all nodes with --bootstrap once"
	case mixed:
		return none + "peers of several lineages answer, so two clusters share this name and key: " + j.sides() + "; separate them, or stop the wrong one"
	}
	if j.err != nil {
		return none + j.err.Error()
	}
	return none + "peers are being asked" + j.duplicate
}

// sides lists the peers of each lineage, in a fixed order.
func (j *joiner) sides() string {
	var sides []string
	for root, names := range j.lineages {
		sides = append(sides, fmt.Sprintf("%s (%016x)", strings.Join(names, ", "), root))
	}
	slices.Sort(sides)
	return strings.Join(sides, " against ")
}

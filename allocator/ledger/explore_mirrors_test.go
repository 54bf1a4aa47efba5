//nolint:unused // a mirror type needs all fields of its component, so that the offsets match
package ledger

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"
	"unsafe"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger/internal/ballot"
	"github.com/subak-io/subak/allocator/ledger/internal/entitlement"
	"github.com/subak-io/subak/allocator/ledger/internal/epochchain"
	"github.com/subak-io/subak/allocator/ledger/internal/lending"
	"github.com/subak-io/subak/allocator/ledger/internal/loanbook"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
	"github.com/subak-io/subak/allocator/ledger/internal/peers"
	"github.com/subak-io/subak/allocator/ledger/internal/persist"
	"github.com/subak-io/subak/allocator/ledger/internal/restart"
)

// The explorer (the model checker) copies and encodes entire ledgers, so it needs the unexported
// fields of the internal components. It casts each component to a mirror type with the same fields.
// TestMirrorTypesMatchTheComponents checks that the fields match.

type booksMirror struct {
	books, tracked   []*bookMirror
	listed, nodes    int
	layouts          []*layoutMirror
	frozen, withheld bool
}

type layoutMirror struct {
	epoch *model.Epoch
	books []*bookMirror
}

type bookMirror struct {
	Demand        []allocator.Rate
	Pressure      loanbook.Pressure
	name          string
	granularity   allocator.Rate
	index         int
	base, ceiling allocator.Rate
	withheld      allocator.Rate
	limit         allocator.Rate
	fraction      loanbook.Fraction
	own           []loanbook.Step
	ownReported   loanbook.Step
	in            []struct {
		amount allocator.Rate
		end    int64
	}
	caps []model.Release
	out  [][]struct {
		seq, borrowerInc, borrowerSeq uint64
		amount                        allocator.Rate
		end                           int64
	}
	outTotal          allocator.Rate
	outUntil          int64
	outKnown          bool
	loans             []model.Loan
	pubCeiling        allocator.Rate
	want              []model.Loan
	keep, releasedNow allocator.Rate
	changed, tracked  bool
}

type tableMirror struct {
	cfg      model.Config
	inc, seq uint64
	log      struct {
		entries []struct {
			seq uint64
			at  int64
		}
	}
	peers []struct {
		row, full    peers.Row
		at           int64
		floor        uint64
		refusedUntil int64
	}
	distrusted model.Set
}

type chainMirror struct {
	cfg                model.Config
	peers              *peers.Table
	cur                *model.Epoch
	position           int
	active             model.EpochID
	strayed, acked     bool
	adoptedAt, ackFrom int64
	wait               model.Set
	replaceable        bool
	otherRoster        bool
	steady             *epochchain.Steady
	seenActive         model.EpochID
	departed           model.Set
	scratch            []int
}

type incarnationMirror struct {
	cfg                            model.Config
	durable                        bool
	peers                          *peers.Table
	chain                          *epochchain.Chain
	highest                        uint64
	superseded, proved, recovering bool
	former                         *restart.Persisted
	stateOutdated, quarantine      bool
	startedAt                      int64
	quarantineTerm                 time.Duration
	shortQuarantine, quick         bool
}

type diskMirror struct {
	incarnation *restart.Incarnation
	books       *loanbook.Books
	version     uint64
	failing     bool
	lent, saved model.Set
}

// lowerParts holds the fields that the types Tenure, Voter and Manager have in common at the start
// of their structs.
type lowerParts struct {
	cfg         model.Config
	peers       *peers.Table
	chain       *epochchain.Chain
	incarnation *restart.Incarnation
	books       *loanbook.Books
	disk        *persist.State
}

type tenureMirror struct {
	lowerParts
	leaving                    bool
	handOverFrom, portionsFrom int64
	nodes                      []struct {
		supports             int64
		goneVotes, leftVotes []int64
		goneUntil, leftUntil int64
	}
	now     int64
	rosters []struct {
		epoch *model.Epoch
		self  int
		votes bool
	}
	returning, returned, handedOver, stale bool
	until                                  int64
	ends                                   []int64
	absent                                 int
	horizon                                int64
	sorted                                 []int64
	steps                                  []loanbook.Step
}

type voterMirror struct {
	lowerParts
	tenure *entitlement.Tenure
	nodes  []struct {
		cast                       ballot.Vote
		echo, goneFrom, aliveFrom  int64
		gone, unsaved, left, final bool
	}
	formerEnd                  int64
	formerTerm                 time.Duration
	votesUnknown               bool
	votesEnd                   int64
	unsaved                    bool
	flags                      byte
	busyUntil, renewOftenUntil int64
	rowDue                     bool
}

type managerMirror struct {
	lowerParts
	tenure  *entitlement.Tenure
	market  lending.Market
	plan    []loanbook.Planned
	loans   []model.Loan
	lenders []int
}

// mirrors holds one ledger's components, cast to their mirror types.
type mirrors struct {
	*booksMirror
	table       *tableMirror
	chain       *chainMirror
	incarnation *incarnationMirror
	disk        *diskMirror
	tenure      *tenureMirror
	voter       *voterMirror
	lending     *managerMirror
}

func as[To, From any](p *From) *To { return (*To)(unsafe.Pointer(p)) }

func mirrorsOf(l *Ledger) mirrors {
	return mirrors{
		as[booksMirror](l.books), as[tableMirror](l.peers), as[chainMirror](l.chain), as[incarnationMirror](l.incarnation),
		as[diskMirror](l.disk), as[tenureMirror](l.tenure), as[voterMirror](l.voter), as[managerMirror](l.lending),
	}
}

// shape lists the name, offset and kind of every field in a value of type t, recursively.
func shape(t reflect.Type, offset uintptr) (list []string) {
	switch t.Kind() {
	case reflect.Struct:
		for f := range t.Fields() {
			if !f.Anonymous {
				list = append(list, fmt.Sprint(f.Name, " at ", offset+f.Offset))
			}
			list = append(list, shape(f.Type, offset+f.Offset)...)
		}
		return list
	case reflect.Pointer, reflect.Slice:
		return append(shape(t.Elem(), 0), fmt.Sprint(t.Kind(), " of ", t.Elem().Size()))
	default:
		return []string{t.String()}
	}
}

func TestMirrorTypesMatchTheComponents(t *testing.T) {
	l := three(t).l
	in := mirrorsOf(l)
	for part, mirror := range map[any]any{
		l.books: in.booksMirror, l.peers: in.table, l.chain: in.chain, l.incarnation: in.incarnation,
		l.disk: in.disk, l.tenure: in.tenure, l.voter: in.voter, l.lending: in.lending,
	} {
		if got, want := shape(reflect.TypeOf(mirror), 0), shape(reflect.TypeOf(part), 0); !slices.Equal(got, want) {
			t.Errorf("give %T the fields of %T:\n got %q\nwant %q", mirror, part, got, want)
		}
	}
}

// cloneLedger copies all mutable state of l. Rows, epochs and the directory are immutable and
// shared. TestExplorerClonesAndEncodesEveryField checks that nothing is missed.
func cloneLedger(l *Ledger) *Ledger {
	c := *l
	c.books = new(*l.books)
	c.peers = new(*l.peers)
	c.chain = new(*l.chain)
	c.incarnation = new(*l.incarnation)
	c.disk = new(*l.disk)
	c.tenure = new(*l.tenure)
	c.voter = new(*l.voter)
	c.lending = new(*l.lending)
	dropScratch(&c)
	from, to := mirrorsOf(l), mirrorsOf(&c)
	lower := lowerParts{to.table.cfg, c.peers, c.chain, c.incarnation, c.books, c.disk}
	to.tenure.lowerParts = lower
	to.voter.lowerParts = lower
	to.lending.lowerParts = lower
	to.chain.peers, to.incarnation.peers, to.incarnation.chain = c.peers, c.peers, c.chain
	to.disk.incarnation, to.disk.books, to.voter.tenure, to.lending.tenure = c.incarnation, c.books, c.tenure, c.tenure

	cloneSlices(&to.books)
	for i, b := range from.books {
		to.books[i] = cloneBook(b)
	}
	cloneSlices(&to.tracked)
	for i, b := range from.tracked {
		to.tracked[i] = to.books[slices.Index(from.books, b)]
	}
	cloneSlices(&to.layouts)
	for i, y := range from.layouts {
		to.layouts[i] = &layoutMirror{y.epoch, make([]*bookMirror, len(y.books))}
		for j, b := range y.books {
			if b != nil {
				to.layouts[i].books[j] = to.books[slices.Index(from.books, b)]
			}
		}
	}
	cloneSlices(&to.table.peers)
	for k := range to.table.peers {
		if r := &to.table.peers[k].row; r.Layout != nil {
			r.Layout = as[loanbook.Layout](to.layouts[slices.Index(from.layouts, as[layoutMirror](r.Layout))])
		}
	}
	cloneSlices(&to.table.log.entries)
	cloneSlices(&to.table.distrusted, &to.chain.wait, &to.chain.departed, &to.disk.lent, &to.disk.saved)
	cloneSlices(&to.voter.nodes)
	cloneSlices(&to.tenure.rosters)
	cloneSlices(&to.tenure.ends)
	cloneSlices(&to.tenure.nodes)
	for k := range to.tenure.nodes {
		cloneSlices(&to.tenure.nodes[k].goneVotes, &to.tenure.nodes[k].leftVotes)
	}
	return &c
}

// cloneSlices replaces each slice by a copy.
func cloneSlices[S ~[]E, E any](list ...*S) {
	for _, s := range list {
		*s = slices.Clone(*s)
	}
}

func dropScratch(l *Ledger) {
	in := mirrorsOf(l)
	in.chain.scratch = nil
	in.tenure.sorted = nil
	in.tenure.steps = nil
	in.lending.market = lending.Market{}
	in.lending.plan = nil
	in.lending.loans = nil
	in.lending.lenders = nil
}

func cloneBook(b *bookMirror) *bookMirror {
	c := *b
	cloneSlices(&c.Demand)
	cloneSlices(&c.own)
	cloneSlices(&c.in)
	cloneSlices(&c.caps)
	cloneSlices(&c.want, &c.loans)
	cloneSlices(&c.out)
	for j := range c.out {
		cloneSlices(&c.out[j])
	}
	return &c
}

//nolint:unused // a twin needs all fields of its part, so that each is in the same place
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

// The explorer copies and encodes whole ledgers, so it must see inside the parts. It looks at
// each through a twin with the same fields. TestTheTwinsMatchTheParts keeps them alike.

type shelfTwin struct {
	books         []*bookTwin
	listed, nodes int
	layouts       []*layoutTwin
	frozen        bool
}

type layoutTwin struct {
	epoch *model.Epoch
	books []*bookTwin
}

type bookTwin struct {
	Demand        []allocator.Rate
	Pressure      loanbook.Pressure
	name          string
	grain         allocator.Rate
	index         int
	base, ceiling allocator.Rate
	own           []loanbook.Step
	ownTold       loanbook.Step
	in            []struct {
		amount allocator.Rate
		end    int64
	}
	caps []model.Release
	out  [][]struct {
		seq, hInc, hSeq uint64
		amount          allocator.Rate
		end             int64
	}
	outTotal          allocator.Rate
	outUntil          int64
	outKnown          bool
	loans             []model.Loan
	pubCeiling        allocator.Rate
	want              []model.Loan
	keep, releasedNow allocator.Rate
	moved             bool
}

type tableTwin struct {
	cfg      model.Config
	inc, seq uint64
	log      struct {
		entries []struct {
			seq uint64
			at  int64
		}
	}
	peers []struct {
		row, whole   peers.Row
		at           int64
		floor        uint64
		refusedUntil int64
	}
	distrusted model.Set
}

type chainTwin struct {
	cfg                model.Config
	peers              *peers.Table
	cur                *model.Epoch
	position           int
	act                model.EpochID
	strayed, acked     bool
	adoptedAt, ackFrom int64
	wait               model.Set
	replaceable        bool
	seenActive         model.EpochID
	departed           model.Set
	scratch            []int
}

type lifeTwin struct {
	cfg                            model.Config
	durable                        bool
	peers                          *peers.Table
	chain                          *epochchain.Chain
	highest                        uint64
	superseded, proved, recovering bool
	former                         *restart.Memory
	memoryOld, quarantine          bool
	startedAt                      int64
	quarTerm                       time.Duration
	shortcut                       bool
}

type diskTwin struct {
	life        *restart.Life
	books       *loanbook.Shelf
	version     uint64
	held        bool
	lent, saved model.Set
}

// lowerParts is how the three upper parts begin.
type lowerParts struct {
	cfg   model.Config
	peers *peers.Table
	chain *epochchain.Chain
	life  *restart.Life
	books *loanbook.Shelf
	disk  *persist.State
}

type tenureTwin struct {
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

type voterTwin struct {
	lowerParts
	tenure *entitlement.Tenure
	nodes  []struct {
		cast                      ballot.Vote
		echo, goneFrom, aliveFrom int64
		gone, unsaved, left       bool
	}
	formerEnd             int64
	formerTerm            time.Duration
	forgotten             bool
	votesEnd              int64
	unsaved               bool
	flags                 byte
	busyUntil, oftenUntil int64
	answer                bool
}

type deskTwin struct {
	lowerParts
	tenure  *entitlement.Tenure
	market  lending.Market
	plan    []loanbook.Planned
	loans   []model.Loan
	lenders []int
}

// insides are the twins of one ledger's parts.
type insides struct {
	*shelfTwin
	table  *tableTwin
	chain  *chainTwin
	life   *lifeTwin
	disk   *diskTwin
	tenure *tenureTwin
	voter  *voterTwin
	desk   *deskTwin
}

func as[To, From any](p *From) *To { return (*To)(unsafe.Pointer(p)) }

func inside(l *Ledger) insides {
	return insides{
		as[shelfTwin](l.books), as[tableTwin](l.peers), as[chainTwin](l.chain), as[lifeTwin](l.life),
		as[diskTwin](l.disk), as[tenureTwin](l.tenure), as[voterTwin](l.voter), as[deskTwin](l.desk),
	}
}

// shape lists the name, place and kind of all that a value of type t holds.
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

func TestTheTwinsMatchTheParts(t *testing.T) {
	l := three(t).l
	in := inside(l)
	for part, twin := range map[any]any{
		l.books: in.shelfTwin, l.peers: in.table, l.chain: in.chain, l.life: in.life,
		l.disk: in.disk, l.tenure: in.tenure, l.voter: in.voter, l.desk: in.desk,
	} {
		if got, want := shape(reflect.TypeOf(twin), 0), shape(reflect.TypeOf(part), 0); !slices.Equal(got, want) {
			t.Errorf("give %T the fields of %T:\n got %q\nwant %q", twin, part, got, want)
		}
	}
}

// cloneLedger copies all that may change in l. Rows, epochs and the directory are
// immutable and shared. What it must cover is checked by
// TestExplorerCopiesAndTellsApartEveryField.
func cloneLedger(l *Ledger) *Ledger {
	c := *l
	c.books, c.peers, c.chain, c.life = new(*l.books), new(*l.peers), new(*l.chain), new(*l.life)
	c.disk, c.tenure, c.voter, c.desk = new(*l.disk), new(*l.tenure), new(*l.voter), new(*l.desk)
	dropScratch(&c)
	from, to := inside(l), inside(&c)
	lower := lowerParts{to.table.cfg, c.peers, c.chain, c.life, c.books, c.disk}
	to.tenure.lowerParts, to.voter.lowerParts, to.desk.lowerParts = lower, lower, lower
	to.chain.peers, to.life.peers, to.life.chain = c.peers, c.peers, c.chain
	to.disk.life, to.disk.books, to.voter.tenure, to.desk.tenure = c.life, c.books, c.tenure, c.tenure

	own(&to.books)
	for i, b := range from.books {
		to.books[i] = cloneBook(b)
	}
	own(&to.layouts)
	for i, y := range from.layouts {
		to.layouts[i] = &layoutTwin{y.epoch, make([]*bookTwin, len(y.books))}
		for j, b := range y.books {
			if b != nil {
				to.layouts[i].books[j] = to.books[slices.Index(from.books, b)]
			}
		}
	}
	own(&to.table.peers)
	for k := range to.table.peers {
		if r := &to.table.peers[k].row; r.Layout != nil {
			r.Layout = as[loanbook.Layout](to.layouts[slices.Index(from.layouts, as[layoutTwin](r.Layout))])
		}
	}
	own(&to.table.log.entries)
	own(&to.table.distrusted, &to.chain.wait, &to.chain.departed, &to.disk.lent, &to.disk.saved)
	own(&to.voter.nodes)
	own(&to.tenure.rosters)
	own(&to.tenure.ends)
	own(&to.tenure.nodes)
	for k := range to.tenure.nodes {
		own(&to.tenure.nodes[k].goneVotes, &to.tenure.nodes[k].leftVotes)
	}
	return &c
}

// own replaces slices by copies.
func own[S ~[]E, E any](list ...*S) {
	for _, s := range list {
		*s = slices.Clone(*s)
	}
}

func dropScratch(l *Ledger) {
	in := inside(l)
	l.steps, in.chain.scratch, in.tenure.sorted, in.tenure.steps = nil, nil, nil, nil
	in.desk.market, in.desk.plan, in.desk.loans, in.desk.lenders = lending.Market{}, nil, nil, nil
}

func cloneBook(b *bookTwin) *bookTwin {
	c := *b
	own(&c.Demand)
	own(&c.own)
	own(&c.in)
	own(&c.caps)
	own(&c.want, &c.loans)
	own(&c.out)
	for j := range c.out {
		own(&c.out[j])
	}
	return &c
}

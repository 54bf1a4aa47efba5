package wire

import (
	"errors"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
)

// stream is a publisher whose rows are too large for a datagram, and a receiver that has merged its first row.
type stream struct {
	t        *testing.T
	from     *side
	receiver *merger
	epoch    *ledger.Epoch
	row      *ledger.Row // the newest
}

func newStream(t *testing.T) *stream {
	from, to, ep := pairOf(t, 6)
	s := &stream{t: t, from: from, receiver: newMerger(to), epoch: ep}
	s.deliver(s.publish(manySections(6, 200)))
	return s
}

// following returns a row that may follow the newest, with the same content.
func (s *stream) following() *ledger.Row { return next(s.row, rand.New(rand.NewPCG(1, 1)), 0) }

// publish encodes a row. Only the packets of its vector reach the receiver.
func (s *stream) publish(r *ledger.Row) []byte {
	s.t.Helper()
	s.row = r
	packet, extra, err := s.from.enc.Row(r, s.epoch)
	if packet == nil {
		s.t.Fatal(err)
	}
	for _, p := range extra {
		if err := s.receiver.take(p); err != nil {
			s.t.Fatal(err)
		}
	}
	return slices.Clone(packet)
}

// deliver checks that a packet gives the receiver the newest row.
func (s *stream) deliver(packet []byte) {
	s.t.Helper()
	if err := s.receiver.take(packet); err != nil {
		s.t.Fatal(err)
	}
	mustEqualRows(s.t, s.from, s.row, s.receiver.side, s.receiver.newest)
}

func kindOf(packet []byte) Kind {
	h, _ := Peek(packet)
	return h.Kind
}

func TestADeltaCarriesAChangeOfAnySingleField(t *testing.T) {
	s := newStream(t)
	for _, change := range []func(*ledger.Section){
		func(b *ledger.Section) { b.Ceiling++ },
		func(b *ledger.Section) { b.Demand = []allocator.Rate{1000, 0} },
		func(b *ledger.Section) { b.Loans = nil },
		func(b *ledger.Section) { b.Caps = []ledger.Cap{{Lender: 2, Seq: 5, Amount: 9}} },
	} {
		r, merged := s.following(), s.receiver.newest
		before := s.receiver.named(merged)
		change(&r.Sections[7])
		packet := s.publish(r)
		if h, err := Peek(packet); err != nil || h.Kind != KindDelta || h.Inc != r.Inc || h.Seq != r.Seq {
			t.Fatalf("the packet has the header %+v: %v", h, err)
		}
		s.deliver(packet)
		// The ledger still holds the earlier row.
		if !reflect.DeepEqual(s.receiver.named(merged), before) {
			t.Fatal("the delta has changed the row to which it was applied")
		}
	}
}

func TestARowThatDoesNotFollowTheLastOneIsSentInFull(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*ledger.Row)
		want   Kind
	}{
		"the next row":                   {func(*ledger.Row) {}, KindDelta},
		"another incarnation":            {func(r *ledger.Row) { r.Inc++ }, KindRow},
		"another publisher":              {func(r *ledger.Row) { r.Node = 1 }, KindRow},
		"an earlier number":              {func(r *ledger.Row) { r.Seq -= 2 }, KindRow},
		"another row of the same number": {func(r *ledger.Row) { r.Seq-- }, KindRow},
	} {
		s := newStream(t)
		s.publish(s.following())
		r := s.following()
		c.change(r)
		if got := kindOf(s.publish(r)); got != c.want {
			t.Errorf("%s: got a %v, want a %v", name, got, c.want)
		}
	}
}

// A node encodes a row twice if it sends both the row and copies of it.
func TestADeltaAppliesAfter64RowsEvenIfEachIsEncodedTwice(t *testing.T) {
	for rows, lost := range map[int]bool{64: false, 65: true} {
		s := newStream(t)
		var packet []byte
		for range rows {
			s.publish(s.following())
			packet = s.publish(s.row)
		}
		err := s.receiver.take(packet)
		if _, got := errors.AsType[*LostBaseError](err); got != lost || kindOf(packet) != KindDelta {
			t.Errorf("after %d rows: a %v, and the error %v", rows, kindOf(packet), err)
		}
	}
}

func TestRepairSendsWhatThePeerLacks(t *testing.T) {
	s := newStream(t)
	first := s.row
	s.publish(s.following())
	other := *s.epoch
	other.ID.Version++
	for name, c := range map[string]struct {
		epoch     *ledger.Epoch
		inc, have uint64
		want      Kind // KindUnknown for no packet
	}{
		"it is up to date":           {s.epoch, first.Inc, s.row.Seq, KindUnknown},
		"it has the row before":      {s.epoch, first.Inc, first.Seq, KindDelta},
		"it has none of this epoch":  {s.epoch, first.Inc, first.Seq - 1, KindRow},
		"it has another incarnation": {s.epoch, first.Inc - 1, s.row.Seq, KindRow},
		"the epoch has changed":      {&other, first.Inc, first.Seq, KindUnknown},
	} {
		if packet, err := s.from.enc.Repair(c.epoch, c.inc, c.have); err != nil || kindOf(packet) != c.want {
			t.Errorf("%s: got a %v and %v, want a %v", name, kindOf(packet), err, c.want)
		}
	}
}

func TestADeltaOfANodeThatIsNotInTheDirectoryNamesNoNode(t *testing.T) {
	from, to, ep := pairOf(t, 6)
	to.dec.SetMerged(func(id ledger.NodeID) *ledger.Row {
		t.Errorf("the merged row of the unknown node %d was requested", id)
		return nil
	})
	r := manySections(6, 200)
	r.Node, r.Heard = from.dir.Intern("stranger"), nil
	from.enc.Row(r, ep)
	packet, _, _ := from.enc.Row(next(r, rand.New(rand.NewPCG(1, 1)), 0), ep)
	_, err := to.dec.Decode(packet)
	if lost, ok := errors.AsType[*LostBaseError](err); !ok || lost.Node != -1 {
		t.Errorf("got %+v", err)
	}
}

package usage

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// relay simulates diskless nodes that leave one after another, on a network that delays, duplicates
// and drops messages.
type relay struct {
	rng      *rand.Rand
	now      int64
	loss     float64
	nodes    []*runner
	inFlight []flight
	accepted map[uint64]int // how often the counts were accepted, by handover ID
	outcomes map[Outcome]int
	logged   int64
	doubted  map[uint64]int64
}

type flight struct {
	at       int64
	from, to string
	data     []byte
}

type runner struct {
	r        *relay
	name     string
	store    *Store
	receiver *Receiver
	sender   *Sender
	leaveAt  int64
	gone     bool
}

func (n *runner) Accepts(Message) (yes, leaving bool) { return true, n.r.now >= n.leaveAt }

func (n *runner) Save(_ string, l Message, b *Totals) {
	id := l.ID
	n.store.Attach(b)
	n.r.accepted[id]++
}

func (n *runner) send(to string, data []byte) {
	r := n.r
	for range 1 + r.rng.IntN(2) {
		delay := r.rng.Int64N(int64(40 * time.Millisecond))
		if r.loss > 0 && r.rng.IntN(10) == 0 {
			delay *= 100
		}
		if r.rng.Float64() >= r.loss {
			r.inFlight = append(r.inFlight, flight{r.now + delay, n.name, to, data})
		}
	}
}

func (n *runner) step() {
	r := n.r
	if n.gone || r.now < n.leaveAt || !n.receiver.Close(r.now, r.now > n.leaveAt+int64(3*time.Second)) {
		return
	}
	if n.sender == nil {
		o := Offer{ID: r.rng.Uint64(), Month: "2026-12", Detach: func() *Totals { return n.store.Detach("2026-12", UnsavedCounts) }}
		for _, i := range r.rng.Perm(len(r.nodes)) {
			if peer := r.nodes[i]; peer != n && !peer.gone {
				o.Peers = append(o.Peers, peer.name)
			}
		}
		n.sender = NewSender(r.now, o, n.send)
	}
	g := n.sender
	g.Step(r.now)
	r.outcomes[g.Outcome]++
	switch g.Outcome {
	case InProgress:
	case Refused:
		n.store.Attach(g.Totals)
		n.sender = nil
	case TimedOut:
		r.doubted[g.offer.ID] = g.Totals.Requests()
		fallthrough
	default:
		r.logged += n.store.Unsaved()
		n.gone = true
	}
}

// run makes all but the first of 12 nodes leave. Each node starts with 100 counted requests.
func (r *relay) run(t *testing.T) {
	for i := range 12 {
		n := &runner{r: r, name: fmt.Sprint(i), store: NewStore(Config{MaxTenants: 9}, firstOf(12)), leaveAt: r.rng.Int64N(int64(2 * time.Second))}
		n.receiver = NewReceiver(r.rng.Uint64(), n, n.send)
		n.store.Add(gold, 7, Account{Requests: 100})
		r.nodes = append(r.nodes, n)
	}
	r.nodes[0].leaveAt = 1 << 62
	for ; len(r.inFlight) > 0 || slices.ContainsFunc(r.nodes[1:], func(n *runner) bool { return !n.gone }); r.now += int64(10 * time.Millisecond) {
		air := r.inFlight
		r.inFlight = nil
		for _, f := range air {
			if f.at > r.now {
				r.inFlight = append(r.inFlight, f)
				continue
			}
			n := r.nodes[slices.IndexFunc(r.nodes, func(n *runner) bool { return n.name == f.to })]
			switch l, err := ReadMessage(f.data); {
			case err != nil:
				t.Fatal(err)
			case n.gone:
			case !l.ForSender():
				n.receiver.Handle(r.now, f.from, l)
			case n.sender != nil:
				n.sender.Handle(r.now, f.from, l)
			}
		}
		for _, n := range r.nodes {
			n.step()
		}
	}
}

func TestEveryRequestReachesTheRemainingNodeOrIsLoggedAsLost(t *testing.T) {
	outcomes := map[Outcome]int{}
	for seed := range uint64(200) {
		r := &relay{
			rng: rand.New(rand.NewPCG(seed, 0)), loss: []float64{0, 0.2, 0.6, 0.9}[seed%4],
			accepted: map[uint64]int{}, doubted: map[uint64]int64{}, outcomes: outcomes,
		}
		r.run(t)
		stayed := r.nodes[0].store.Unsaved()
		for id, requests := range r.doubted {
			if r.accepted[id] == 0 { // the counts were lost, which a real node would log
				r.logged += requests
			}
		}
		if stayed+r.logged != 1200 || r.loss == 0 && stayed != 1200 {
			t.Fatalf("seed %d, loss %v: of 1200 requests, %d are at the node that stays and %d in logs", seed, r.loss, stayed, r.logged)
		}
	}
	for _, o := range []Outcome{NoReceiver, Taken, Refused, TimedOut} {
		if outcomes[o] == 0 {
			t.Errorf("no handover had the outcome %d", o)
		}
	}
}

func TestAReceiverEvictsTheTicketsOfDepartedNodes(t *testing.T) {
	receiver := NewReceiver(0, &runner{r: &relay{}}, func(string, []byte) {})
	for i := range uint64(3000) {
		receiver.Handle(int64(i)*int64(time.Second), fmt.Sprint(i), Message{Kind: offer, ID: i})
	}
	if len(receiver.tickets) > 61 {
		t.Errorf("%d tickets", len(receiver.tickets))
	}
}

func FuzzNoMessageCreatesAFileOutsideItsMonth(f *testing.F) {
	f.Add([]byte(`{"kind":"counts","id":1,"ticket":1,"counts":{"month":"2026-12","classes":[{"budget":"a","class":"b","accounts":[{"id":7,"n":[1,1,0,0]}]}]}}`))
	f.Add([]byte(`{"kind":"counts","id":1,"ticket":1,"counts":{"month":"../x"}}`))
	f.Add([]byte(`{"kind":"counts","id":1,"ticket":1}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		n := &runner{r: &relay{accepted: map[uint64]int{}}, store: NewStore(Config{MaxTenants: 9}, firstOf(12))}
		receiver := NewReceiver(0, n, func(string, []byte) {})
		receiver.Handle(0, "a", Message{Kind: offer, ID: 1})
		if l, err := ReadMessage(data); err == nil {
			receiver.Handle(0, "a", l)
		}
		for month := range n.store.months {
			if _, err := time.Parse(monthLayout, month); err != nil {
				t.Errorf("took counts of %q", month)
			}
		}
	})
}

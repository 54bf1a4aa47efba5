package lineage

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/epoch"
)

// The protocol rules are tested on entire clusters, in chaos/mixed.

// stopped is a process that never gets a core.
type stopped struct{ begun []Start }

func (*stopped) Core() *core.Core           { return nil }
func (*stopped) Stop(int64)                 {}
func (*stopped) Send(string, []byte)        {}
func (*stopped) ReadWitness(bool)           {}
func (*stopped) SwapWitness(string, []byte) {}

func (p *stopped) Begin(_ int64, s Start) error {
	p.begun = append(p.begun, s)
	return nil
}

const requester = 5

func regrouping() (*Agent, *stopped) {
	class := allocator.ClassSpec{Name: "c", Reservation: allocator.Unit, Lend: allocator.Whole, Borrow: allocator.Unlimited, Protect: allocator.Whole}
	doc := &epoch.Document{
		Cluster: "c", Nodes: []epoch.Node{{Name: "a", Weight: 1}}, Auto: &epoch.Auto{MaxNodes: 9, JoinsPerSecond: 1, RemoveAfter: 10 * time.Second},
		Budgets: []epoch.Budget{{Name: "b", Burst: time.Second, Spec: allocator.Spec{Budget: allocator.Unit, Weights: []int64{1}, Classes: []allocator.ClassSpec{class}}}},
	}
	p := &stopped{}
	return New(0, Config{
		Name: "a", Mode: Regroup, Term: 3 * time.Second, Wait: 3 * time.Second, RemoveAfter: 10 * time.Second,
		File: func() *epoch.Document { return doc }, Random: func() uint64 { return requester },
	}, p), p
}

func TestAMinorityOfAServicesAddressesDoesNotRegroup(t *testing.T) {
	a, p := regrouping()
	now, env := int64(0), Environment{Addr: "a:1", Services: [][]string{{"a:1", "b:1"}}}
	run := func(d time.Duration) {
		for end := now + int64(d); now < end && p.begun == nil; now += int64(a.Interval()) {
			a.Turn(now, env)
		}
	}
	run(time.Minute)
	if s := a.Status(now); p.begun != nil || s.Pledged || s.Obstacle.Kind != Outnumbered || !slices.Equal(s.Obstacle.Names, []string{"b:1"}) {
		t.Fatalf("half of the addresses went ahead: %+v", s)
	}
	env.Services = nil // the other pod has ended
	run(4 * time.Second)
	if len(p.begun) != 1 {
		t.Errorf("the only living process founded nothing: %+v", a.Status(now))
	}
}

func TestARecordOfALaterFormatIsNeverReplaced(t *testing.T) {
	a, _ := regrouping()
	a.witness.withPods = true
	a.OnRead(0, WitnessState{Record: []byte{snapshotFormat + 1}, Pods: []string{""}}, nil)
	if a.witness.observation != nil || a.Status(0).WitnessErr == nil {
		t.Error("a record of a later format was accepted")
	}
}

// The witness's record survives upgrades, so this encoding must stay readable.
func TestTheWitnessRecordOfAReleaseOpens(t *testing.T) {
	const format1 = "\x01\x86" +
		"\xa7lineage\xcf\x00\x00\x00\x00\x00\x00\x00\x03" + "\xa7version\xcf\x00\x00\x00\x00\x00\x00\x00\x04" +
		"\xa4hash\xcf\x00\x00\x00\x00\x00\x00\x00\x05" + "\xa5epoch\xc4\x01e" + "\xa6counts\xc4\x01c" +
		"\xa6served\xcf\x00\x00\x00\x00\x00\x00\x00\x06"
	want := snapshot{Lineage: 3, Version: 4, Hash: 5, Body: []byte("e"), Counts: []byte("c"), Served: 6}
	if got, err := decodeSnapshot([]byte(format1)); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
	if got := want.encode(); string(got) != format1 {
		t.Errorf("this tree writes %q, which a release may not read after a rollback", got)
	}
}

// No message or snapshot may crash a leader, or make it bootstrap an invalid epoch.
func FuzzMessage(f *testing.F) {
	empty := (&snapshot{}).encode()
	f.Add([]byte{0x80}, empty)
	f.Add([]byte{0x81, 0xa1, 'w', 0x81, 0xa1, 'o', 0xff}, (&snapshot{Lineage: 3, Version: 1, Body: []byte{1, 2}, Counts: []byte{1}}).encode())
	f.Fuzz(func(t *testing.T, packet, part []byte) {
		a, p := regrouping()
		for now := int64(9 * time.Second); now < int64(17*time.Second) && p.begun == nil; now += int64(time.Second) {
			a.Receive(now, "c", packet)
			pledge, _ := msgpack.Marshal(&message{Requester: requester, RequestedAt: now, State: &peerState{Mode: Regroup, Leader: "a", Pledge: 1, Size: len(part), Part: part}})
			a.Receive(now, "b", pledge)
			a.Turn(now, Environment{})
		}
		for _, s := range p.begun {
			if err := s.Record.Epoch.Validate(s.Directory); err != nil {
				t.Fatal(err)
			}
		}
		if slices.Equal(part, empty) && len(packet) == 1 && p.begun == nil {
			t.Fatalf("a proper pledge founded nothing: %+v", a.Status(0))
		}
	})
}

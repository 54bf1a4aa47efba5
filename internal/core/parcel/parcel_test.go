package parcel

import (
	"bytes"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/gossip/wire"
)

// link is a sender and a receiver with the real codec between them.
type link struct {
	from, to *Post
	dec      *wire.Decoder
	packets  [][]byte
	got      [][]byte
	now      int64
}

func newLink() *link {
	l := &link{to: New(nil), dec: wire.NewDecoder(1, ledger.NewDirectory(), wire.NewVectors(), nil)}
	enc := wire.NewEncoder(1, ledger.NewDirectory(), wire.NewVectors())
	l.from = New(func(_ string, p wire.Parcel) { l.packets = append(l.packets, enc.Parcel(p)) })
	l.to.Handle(Usage, func(_ int64, _ string, v []byte) { l.got = append(l.got, v) })
	return l
}

func (l *link) send(value []byte) {
	l.packets = nil
	l.from.Send("b", Usage, value)
	for next := l.now; next != math.MaxInt64; next = l.from.Flush(l.now) {
		l.now = next
	}
}

func (l *link) deliver(packet []byte) {
	if m, err := l.dec.Decode(packet); err == nil && m.Kind == wire.KindParcel {
		l.to.Receive(l.now, "a", m.Parcel)
	}
}

func TestARepeatedValueArrivesWholeOverALossyLink(t *testing.T) {
	for _, size := range []int{1, wire.ParcelPart, wire.ParcelPart + 1, 2 << 20} {
		l, r, value := newLink(), rand.New(rand.NewPCG(1, uint64(size))), make([]byte, size)
		_, _ = rand.NewChaCha8([32]byte{}).Read(value)
		for range 20 {
			l.send(value)
			for _, i := range r.Perm(len(l.packets)) {
				if r.IntN(2) == 0 {
					l.deliver(l.packets[i])
				}
			}
		}
		if len(l.got) == 0 || !bytes.Equal(l.got[0], value) {
			t.Errorf("%d bytes: %d values arrived, none or not the one sent", size, len(l.got))
		}
	}
}

func TestAnUnfinishedValueIsDropped(t *testing.T) {
	l := newLink()
	l.send(make([]byte, 2*wire.ParcelPart))
	l.deliver(l.packets[0])
	if l.to.Flush(l.now + 2*patience); l.to.held != 0 || len(l.to.arriving) != 0 || l.got != nil {
		t.Errorf("%d bytes are held, %d values arrived", l.to.held, len(l.got))
	}
}

func FuzzADamagedPartGivesNoOtherValue(f *testing.F) {
	l := newLink()
	l.send([]byte("value"))
	f.Add(l.packets[0])
	f.Add(bytes.Replace(l.packets[0], []byte("value"), []byte("valve"), 1))
	f.Fuzz(func(t *testing.T, packet []byte) {
		l := newLink()
		if l.deliver(packet); l.got != nil && string(l.got[0]) != "value" {
			t.Errorf("got %q", l.got[0])
		}
	})
}

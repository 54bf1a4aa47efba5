package chunked

import (
	"bytes"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/cespare/xxhash/v2"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/gossip/wire"
)

// link is a sender and a receiver with the real codec between them.
type link struct {
	from, to *Transport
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

func TestAResentValueArrivesIntactOverALossyLink(t *testing.T) {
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
	l.to.Flush(l.now + 2*reassemblyTimeout)
	if l.to.buffered != 0 || len(l.to.arriving) != 0 || l.got != nil {
		t.Errorf("%d bytes are held, %d values arrived", l.to.buffered, len(l.got))
	}
}

func FuzzADamagedPartGivesNoOtherValue(f *testing.F) {
	l := newLink()
	l.send([]byte("value"))
	f.Add(l.packets[0])
	f.Add(bytes.Replace(l.packets[0], []byte("value"), []byte("valve"), 1))
	f.Fuzz(func(t *testing.T, packet []byte) {
		l := newLink()
		l.deliver(packet)
		if l.got != nil && string(l.got[0]) != "value" {
			t.Errorf("got %q", l.got[0])
		}
	})
}

// Every three bytes of the script describe one chunk: its message, its claimed offset, and the
// delay before it arrives.
func FuzzPartsInAnyOrderGiveOnlyValuesThatWereSent(f *testing.F) {
	values := [][]byte{bytes.Repeat([]byte("ab"), wire.ParcelPart), bytes.Repeat([]byte("cde"), wire.ParcelPart-1)}
	enc := wire.NewEncoder(1, ledger.NewDirectory(), wire.NewVectors())
	f.Add([]byte{0, 1, 0, 0, 0, 0, 1, 2, 0, 1, 1, 0, 3, 0, 0, 0, 0, 0, 1, 7, 255})
	f.Fuzz(func(t *testing.T, script []byte) {
		l := newLink()
		for s := script[:min(len(script), 60)]; len(s) >= 3; s = s[3:] {
			value, other, offset := values[s[0]&1], values[(s[0]^s[0]>>1)&1], int(s[1]%8)*wire.ParcelPart/(1+int(s[1]>>7))
			part := other[min(offset, len(other)):min(offset+wire.ParcelPart, len(other))]
			l.deliver(enc.Parcel(wire.Parcel{Tag: uint8(Usage), Digest: xxhash.Sum64(value), Total: len(value), Offset: offset, Part: part}))
			l.now += int64(s[2]) * reassemblyTimeout / 200
			l.to.Flush(l.now)
		}
		for _, got := range l.got {
			if !bytes.Equal(got, values[0]) && !bytes.Equal(got, values[1]) {
				t.Errorf("%d bytes arrived that were not sent", len(got))
			}
		}
		l.to.Flush(l.now + 2*reassemblyTimeout)
		if l.to.buffered != 0 {
			t.Errorf("%d bytes are still held", l.to.buffered)
		}
	})
}

package forecast

import (
	"cmp"
	"context"
	"encoding/binary"
	"time"

	"github.com/subak-io/subak/internal/base/clock"
	"github.com/subak-io/subak/internal/base/varint"
	"github.com/subak-io/subak/internal/gateway/llm"
)

// A packet is a list of observations, each with its length first. An observation has the hash of its
// caller, the varints of [observation.append], a list of unused hashes, and its entries. A sender leaves
// that list empty. A receiver skips it, and ignores any bytes after the entries.

const (
	unusedHashesMax = 16
	// entriesMax is enough for a call's markers, the prefixes that it has read, and the doubling
	// distances in the longest prompt for which package llm returns prefixes.
	entriesMax = markersMax + 2 + 16
	// amountMax and nanosMax keep the arithmetic on a provider's or a peer's numbers from overflowing.
	amountMax, nanosMax = 1 << 32, 1 << 50
	// outboxSize is the number of observations that may wait to be sent. Further ones are dropped.
	outboxSize = 1024
	// sendPause lets the observations of a busy node share packets.
	sendPause = 20 * time.Millisecond
)

// observation is what a response has shown about a call.
type observation struct {
	caller hash
	age    int64 // since the call's forecast was made

	entries []entry // the provider has cached these

	density             density
	measured            bool // density is from the provider's count
	writes, cachedEarly bool // see profile

	expected, read int64 // the tokens that the provider should have read from its cache, and did
	doubts         bool  // the caller's other prefixes may be lost

	output, took int64 // of a complete response, or 0
}

type entry struct {
	prefix   hash
	lifetime time.Duration
}

// The flags of an observation.
const (
	flagMeasured = 1 << iota
	_            // unused
	flagDoubts
	flagWrites
	flagCachedEarly
)

// observe applies an observation of this node, and may share it with the peers.
func (f *Forecaster) observe(now int64, o *observation, share bool) {
	o.expected, o.read = min(o.expected, amountMax), min(o.read, amountMax)
	o.output, o.took = min(o.output, amountMax), min(max(o.took, 0), nanosMax)
	o.age = min(max(o.age, 0), nanosMax)
	f.apply(now, o)
	if !share {
		return
	}
	select {
	case f.outbox <- o.append(nil):
	default:
	}
}

func (f *Forecaster) apply(now int64, o *observation) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.firstAt = cmp.Or(f.firstAt, now)
	p, _ := f.profiles.get(o.caller)
	p.learn(now, o)
	f.profiles.set(teamOf(o.caller), o.caller, p)
	for _, e := range o.entries {
		// The provider's lifetime began when the call arrived there, which was not before its forecast.
		old, _ := f.notes.get(e.prefix)
		until := max(now-o.age+int64(e.lifetime), old.until)
		f.notes.set(teamOf(o.caller), e.prefix, note{at: now, until: until, lifetime: e.lifetime, density: o.density})
	}
}

func (o *observation) append(b []byte) []byte {
	flag := func(value int64, set bool) int64 {
		if set {
			return value
		}
		return 0
	}
	flags := flag(flagMeasured, o.measured) | flag(flagDoubts, o.doubts) | flag(flagWrites, o.writes) | flag(flagCachedEarly, o.cachedEarly)
	b = append(b, o.caller[:]...)
	for _, n := range [...]int64{flags, o.age, int64(o.density), o.expected, o.read, o.output, o.took} {
		b = binary.AppendUvarint(b, uint64(n))
	}
	b = append(b, 0) // no unused hashes
	b = binary.AppendUvarint(b, uint64(len(o.entries)))
	for _, e := range o.entries {
		b = binary.AppendUvarint(append(b, e.prefix[:]...), uint64(e.lifetime/time.Minute))
	}
	return b
}

func parseObservation(b []byte) (o observation, ok bool) {
	r := varint.Reader{Rest: b}
	number := func(most uint64) int64 { return int64(r.Uint(most)) }
	readHash := func() (h hash) {
		binary.BigEndian.PutUint64(h[:], r.Fixed(8))
		binary.BigEndian.PutUint64(h[8:], r.Fixed(8))
		return h
	}
	o.caller = readHash()
	flags := number(amountMax)
	o.measured, o.doubts = flags&flagMeasured != 0, flags&flagDoubts != 0
	o.writes, o.cachedEarly = flags&flagWrites != 0, flags&flagCachedEarly != 0
	o.age = number(nanosMax)
	o.density = density(number(densityMax))
	o.expected = number(amountMax)
	o.read = number(amountMax)
	o.output = number(amountMax)
	o.took = number(nanosMax)
	for range number(unusedHashesMax) {
		readHash()
	}
	for range number(entriesMax) {
		o.entries = append(o.entries, entry{readHash(), time.Duration(number(uint64(llm.LifetimeMax/time.Minute))) * time.Minute})
	}
	return o, !r.Failed
}

// Receive applies the observations in a peer's packet, up to the first malformed one.
func (f *Forecaster) Receive(now int64, packet []byte) {
	for r := (varint.Reader{Rest: packet}); len(r.Rest) > 0; {
		size := int(r.Uint(uint64(len(packet))))
		if r.Failed || size > len(r.Rest) {
			return
		}
		o, ok := parseObservation(r.Rest[:size])
		if !ok {
			return
		}
		f.apply(now, &o)
		r.Rest = r.Rest[size:]
	}
}

// Share passes this node's observations to send, in packets of at most packetMax bytes, until ctx ends.
// send must not keep the bytes.
func (f *Forecaster) Share(ctx context.Context, packetMax int, send func(packet []byte)) {
	var packet []byte
	for {
		select {
		case <-ctx.Done():
			return
		case next := <-f.outbox:
			if len(packet)+binary.MaxVarintLen16+len(next) > packetMax {
				send(packet)
				packet = packet[:0]
			}
			packet = append(binary.AppendUvarint(packet, uint64(len(next))), next...)
		}
		if len(f.outbox) == 0 {
			send(packet)
			packet = packet[:0]
			clock.Sleep(ctx, sendPause)
		}
	}
}

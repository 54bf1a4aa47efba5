package steering

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/subak-io/subak/allocator/steer"
)

// The steering extension field of a row has one report for each listener. All numbers are big-endian.
//
//	4  hash of the listener's name
//	2  digest of its backends' names and capacities
//	1  number of backends; the top bit says that the node is leaving
//	2  rate, and 2 limit
//
// For each backend:
//
//	3  hash of its name
//	2  load
//	1  latency, and 1 queueing delay, as by steer.EncodeDelay
//	1  estimated capacity, in 255ths of the configured one
//	1  reported less modelled utilization, in percent, signed; -128 without a load report
//
// A rate is a float32 without its sign and its last 15 bits.
const (
	headBytes    = 11
	backendBytes = 9
	leavingBit   = 0x80
	noGap        = math.MinInt8
	maxRate      = 1e12
)

// report is one node's gossiped state for one listener. Its slices use the reader's order of
// backends.
type report struct {
	rate, limit      float64
	leaving, differs bool
	load, latency    []float64
	// These are the node's estimates for each backend; NaN where it has none.
	queue, capacity, gap []float64
}

func newReport(backends int) report {
	m := steer.Matrix(5, backends)
	return report{load: m[0], latency: m[1], queue: m[2], capacity: m[3], gap: m[4]}
}

// layout holds the hashes that identify a listener and its backends in gossip messages.
type layout struct {
	id       uint32
	digest   uint16
	backends [][3]byte
}

func newLayout(l Listener) layout {
	out := layout{id: uint32(xxhash.Sum64String(l.Name))}
	for _, b := range l.Backends {
		h := xxhash.Sum64String(b.Name)
		out.backends = append(out.backends, [3]byte{byte(h >> 16), byte(h >> 8), byte(h)})
		out.digest += uint16(xxhash.Sum64String(fmt.Sprintf("%s %g", b.Name, b.Capacity)))
	}
	return out
}

func (l *layout) append(dst []byte, r *report) []byte {
	count := byte(len(l.backends))
	if r.leaving {
		count |= leavingBit
	}
	dst = binary.BigEndian.AppendUint32(dst, l.id)
	dst = append(binary.BigEndian.AppendUint16(dst, l.digest), count)
	dst = appendRate(appendRate(dst, r.rate), r.limit)
	for j, id := range l.backends {
		gap := int8(noGap)
		if !math.IsNaN(r.gap[j]) {
			gap = int8(math.Round(100 * clamp(r.gap[j], -1, 1)))
		}
		dst = appendRate(append(dst, id[:]...), r.load[j])
		dst = append(dst, steer.EncodeDelay(r.latency[j]), steer.EncodeDelay(r.queue[j]), byte(math.Round(255*r.capacity[j])), byte(gap))
	}
	return dst
}

// read decodes this listener's report from a row's extension field. It leaves r unchanged if there
// is none.
func (l *layout) read(part []byte, r *report) bool {
	for len(part) >= headBytes {
		size := headBytes + backendBytes*int(part[6]&^leavingBit)
		if size > len(part) {
			break
		}
		if binary.BigEndian.Uint32(part) == l.id {
			l.decode(part[:size], r)
			return true
		}
		part = part[size:]
	}
	return false
}

func (l *layout) decode(data []byte, r *report) {
	r.differs, r.leaving = binary.BigEndian.Uint16(data[4:]) != l.digest, data[6]&leavingBit != 0
	r.rate, r.limit = readRate(data[7:]), readRate(data[9:])
	for j := range l.backends {
		r.load[j], r.latency[j] = 0, math.Inf(1)
		r.queue[j] = math.NaN()
		r.capacity[j] = math.NaN()
		r.gap[j] = math.NaN()
	}
	for k, b := 0, data[headBytes:]; len(b) > 0; k, b = k+1, b[backendBytes:] {
		j := k
		id := [3]byte(b)
		load := readRate(b[3:])
		if j >= len(l.backends) || l.backends[j] != id {
			j = slices.Index(l.backends, id)
		}
		if j < 0 { // only the peer has this backend
			r.rate = max(0, r.rate-load)
			continue
		}
		r.load[j], r.latency[j] = load, delays[b[5]]
		r.queue[j], r.capacity[j] = delays[min(b[6], math.MaxUint8-1)], max(float64(b[7])/255, minCapacity)
		if gap := int8(b[8]); gap != noGap {
			r.gap[j] = float64(gap) / 100
		}
	}
}

// delays is a lookup table for steer.DecodeDelay, which would otherwise take a third of the CPU
// time of a steering tick.
var delays = func() (table [256]float64) {
	for code := range table {
		table[code] = steer.DecodeDelay(uint8(code))
	}
	return table
}()

func appendRate(dst []byte, rate float64) []byte {
	return binary.BigEndian.AppendUint16(dst, uint16((math.Float32bits(float32(rate))+1<<14)>>15))
}

func readRate(data []byte) float64 {
	if rate := float64(math.Float32frombits(uint32(binary.BigEndian.Uint16(data)) << 15)); rate <= maxRate {
		return rate
	}
	return 0
}

func clamp(x, low, high float64) float64 { return min(max(x, low), high) }

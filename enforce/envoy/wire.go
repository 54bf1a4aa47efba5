package envoy

import (
	"errors"
	"math"
	"unsafe"

	"google.golang.org/protobuf/encoding/protowire"
)

// The numbers of the fields that are read or written, from
// envoy/service/ratelimit/v3/rls.proto,
// envoy/extensions/common/ratelimit/v3/ratelimit.proto,
// envoy/config/core/v3/base.proto and google/protobuf/{wrappers,duration,struct}.proto.
const (
	requestDomain, requestDescriptors, requestHits = 1, 2, 3

	descriptorEntries, descriptorLimit, descriptorHits, descriptorNegative = 1, 2, 3, 4

	entryKey, entryValue = 1, 2

	overrideRequests, overrideUnit = 1, 2

	wrapperValue = 1

	responseCode, responseStatuses, responseHeaders, responseRequestHeaders, responseBody, responseMetadata = 1, 2, 3, 4, 5, 6

	statusCode, statusLimit, statusRemaining, statusReset = 1, 2, 3, 4

	limitRequests, limitUnit, limitName, limitMultiplier = 1, 2, 3, 4

	durationSeconds, durationNanos = 1, 2

	headerKey, headerValue = 1, 2

	structFields, mapKey, mapValue, valueString = 1, 1, 2, 3
)

// maxDescriptors is the maximum number of descriptors in a call. A call with more is refused.
// Descriptors come from Envoy's configuration, so there are usually only a handful.
const maxDescriptors = 32

// descriptor is one descriptor of a call: pairs[from:to].
type descriptor struct {
	from, to int
	hits     uint64 // the descriptor's own hits_addend; valid if set is true
	set      bool
	negative bool // is_negative_hits: the caller asks for a refund
	limit    bool // the descriptor has a limit override, given by requests and unit
	unit     uint8
	requests uint32
	found    finding // set by resolve
}

// request is a decoded RateLimitRequest. Its strings point into raw and are not copies.
type request struct {
	raw         []byte
	domain      string
	hits        uint64
	maxRead     int // maximum number of descriptors to decode; 0 means maxDescriptors
	count       int // descriptors in the message
	descriptors []descriptor
	pairs       []Pair
}

var errWire = errors.New("not a RateLimitRequest")

// decode parses raw. Unlike proto.Unmarshal it accepts invalid UTF-8: otherwise a client
// could bypass the limit at an Envoy that fails open by sending such bytes in a header.
func (q *request) decode() error {
	q.domain = ""
	q.hits = 0
	q.count = 0
	q.descriptors, q.pairs = q.descriptors[:0], q.pairs[:0]
	return fields(q.raw, func(f field) bool {
		switch {
		case f.num == requestDomain && f.typ == protowire.BytesType:
			q.domain = view(f.bytes)
		case f.num == requestHits && f.typ == protowire.VarintType:
			q.hits = uint64(uint32(f.varint))
		case f.num == requestDescriptors && f.typ == protowire.BytesType:
			q.count++
			if q.count <= max(q.maxRead, maxDescriptors) {
				return q.decodeDescriptor(f.bytes) == nil
			}
		}
		return true
	})
}

func (q *request) decodeDescriptor(b []byte) error {
	d := descriptor{from: len(q.pairs)}
	err := fields(b, func(f field) bool {
		switch {
		case f.num == descriptorNegative && f.typ == protowire.VarintType:
			d.negative = f.varint != 0
		case f.typ != protowire.BytesType:
		case f.num == descriptorEntries:
			q.pairs = append(q.pairs, Pair{})
			return q.pairs[len(q.pairs)-1].decode(f.bytes) == nil
		case f.num == descriptorLimit:
			return d.decodeLimit(f.bytes) == nil
		case f.num == descriptorHits:
			d.set = true
			return fields(f.bytes, func(f field) bool {
				if f.num == wrapperValue && f.typ == protowire.VarintType {
					d.hits = f.varint
				}
				return true
			}) == nil
		}
		return true
	})
	d.to = len(q.pairs)
	q.descriptors = append(q.descriptors, d)
	return err
}

func (d *descriptor) decodeLimit(b []byte) error {
	d.limit = true
	return fields(b, func(f field) bool {
		switch {
		case f.typ != protowire.VarintType:
		case f.num == overrideRequests:
			d.requests = uint32(f.varint)
		case f.num == overrideUnit:
			d.unit = uint8(min(f.varint, math.MaxUint8))
		}
		return true
	})
}

func (p *Pair) decode(b []byte) error {
	return fields(b, func(f field) bool {
		if f.typ == protowire.BytesType {
			switch f.num {
			case entryKey:
				p.Key = view(f.bytes)
			case entryValue:
				p.Value = view(f.bytes)
			}
		}
		return true
	})
}

// view returns a string that aliases b. It must not be retained after the call.
func view(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// field is one protobuf field. typ determines whether varint or bytes is valid.
type field struct {
	num    protowire.Number
	typ    protowire.Type
	varint uint64
	bytes  []byte
}

// fields calls visit for each field of a message, in order. It returns errWire if the message is
// malformed or visit returns false.
func fields(b []byte, visit func(field) bool) error {
	for len(b) > 0 {
		num, typ, n := protowire.ConsumeTag(b)
		if n < 0 {
			return errWire
		}
		b = b[n:]
		f := field{num: num, typ: typ}
		switch typ {
		case protowire.VarintType:
			f.varint, n = protowire.ConsumeVarint(b)
		case protowire.BytesType:
			f.bytes, n = protowire.ConsumeBytes(b)
		default:
			n = protowire.ConsumeFieldValue(num, typ, b)
		}
		if n < 0 || !visit(f) {
			return errWire
		}
		b = b[n:]
	}
	return nil
}

// out is a message that is being written.
type out []byte

func (o *out) varint(num protowire.Number, v uint64) {
	*o = protowire.AppendVarint(protowire.AppendTag(*o, num, protowire.VarintType), v)
}

func (o *out) string(num protowire.Number, s string) {
	*o = protowire.AppendString(protowire.AppendTag(*o, num, protowire.BytesType), s)
}

func (o *out) bytes(num protowire.Number, b []byte) {
	*o = protowire.AppendBytes(protowire.AppendTag(*o, num, protowire.BytesType), b)
}

// begin opens a nested message and reserves one byte for its length, which end fills in.
func (o *out) begin(num protowire.Number) (at int) {
	*o = append(protowire.AppendTag(*o, num, protowire.BytesType), 0)
	return len(*o)
}

func (o *out) end(at int) {
	n := len(*o) - at
	if n < 0x80 {
		(*o)[at-1] = byte(n)
		return
	}
	more := protowire.SizeVarint(uint64(n)) - 1
	*o = append(*o, make([]byte, more)...)
	copy((*o)[at+more:], (*o)[at:at+n])
	protowire.AppendVarint((*o)[:at-1], uint64(n))
}

func clamp32(n int64) uint64 { return uint64(min(max(n, 0), math.MaxUint32)) }

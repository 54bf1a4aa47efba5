package accesslog

import (
	"iter"
	"net/netip"
	"time"
	"unicode/utf8"
)

// batch holds copies of entries until they are formatted. Formatting many entries at once is
// cheaper than formatting one per request, because the formatting code stays in the CPU caches.
type batch struct {
	records []record
	text    []byte // the string fields of all records, concatenated
}

// record is an Entry without its string fields.
type record struct {
	time         time.Time
	took, waited time.Duration
	client       netip.Addr
	cost, bytes  int64
	omitted      int64
	keyID        uint64
	keyRemaining int64
	keyUnits     int64
	keyPeriod    time.Duration
	status       int
	cut, blocked bool
	challenged   bool
	lengths      [textFields]int32
}

const (
	textFields  = 22
	recordBytes = 224
	// keptMax is the maximum number of bytes copied from a string field. It is slightly above the
	// longest logged length, so that the formatter can tell that a string must be truncated.
	keptMax = pathMax + utf8.UTFMax
)

// texts returns pointers to the string fields. The tenant comes first and is never truncated,
// because its ID is computed from the entire name.
func (e *Entry) texts() [textFields]*string {
	return [...]*string{
		&e.Tenant, &e.Listener, &e.Frontend, &e.Method, &e.Host, &e.Path, &e.Domain, &e.UserAgent, &e.Traceparent,
		(*string)(&e.Decision), &e.Cause, &e.Detail, &e.Budget, &e.Class, &e.Backend, &e.KeyLimit,
		&e.Key, &e.KeyUnit, &e.KeySource, &e.KeyPlan, &e.KeyClass, (*string)(&e.KeyAmount.Calendar),
	}
}

func (b *batch) size() int { return len(b.records)*recordBytes + len(b.text) }

func (b *batch) add(e *Entry) {
	r := record{time: e.Time, took: e.Took, client: e.Client, cost: e.Cost, bytes: e.Bytes, status: e.Status, cut: e.Cut, omitted: e.Omitted}
	r.keyID = e.KeyID
	r.keyRemaining = e.KeyRemaining
	r.waited = e.Waited
	r.challenged = e.Challenged
	r.keyUnits = e.KeyAmount.Units
	r.keyPeriod = e.KeyAmount.Period
	r.blocked = e.KeyBlocked
	for i, field := range e.texts() {
		s := *field
		if s == "" { // as most are
			continue
		}
		if i > 0 && len(s) > keptMax {
			s = s[:keptMax]
		}
		b.text = append(b.text, s...)
		r.lengths[i] = int32(len(s))
	}
	b.records = append(b.records, r)
}

// entries yields each record as an Entry. The same Entry is reused for every record.
func (b *batch) entries() iter.Seq[*Entry] {
	return func(yield func(*Entry) bool) {
		var e Entry
		text, fields := string(b.text), e.texts()
		for i := range b.records {
			r := &b.records[i]
			e.Time = r.time
			e.Took = r.took
			e.Client = r.client
			e.Cost = r.cost
			e.Bytes = r.bytes
			e.Status = r.status
			e.Cut = r.cut
			e.KeyID = r.keyID
			e.KeyRemaining = r.keyRemaining
			e.Waited = r.waited
			e.Omitted = r.omitted
			e.Challenged = r.challenged
			e.KeyAmount.Units = r.keyUnits
			e.KeyAmount.Period = r.keyPeriod
			e.KeyBlocked = r.blocked
			for k, n := range r.lengths {
				*fields[k] = text[:n]
				text = text[n:]
			}
			if !yield(&e) {
				return
			}
		}
	}
}

// reset empties the batch. It keeps the buffers for reuse, unless they are far larger than this
// batch needed, as after a stall of the output.
func (b *batch) reset() {
	if b.size() < 2*batchBytes && cap(b.records)*recordBytes+cap(b.text) > 4*batchBytes {
		*b = batch{}
	}
	b.records, b.text = b.records[:0], b.text[:0]
}

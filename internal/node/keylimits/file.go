package keylimits

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
)

// The counts file consists of a version line, one block for each slot that has counts, and a final
// empty block. Numbers are little-endian, and the sizes below are in bytes.
//
//	block: length(4) CRC-32(4) of the rest; wall clock in ms(8); counts
//	count: ID(8) tag(4) used(8) ms left(8) level(1) kind(1)
//
// Corruption within a block's counts loses only that block. The clock of the final block is 1 if the
// counts include the monthly totals. With any other value they do not.
const (
	firstLine  = "subak key counts 1\n"
	blockHead  = 4 + 4
	clockBytes = 8
	countBytes = 8 + 4 + 8 + 8 + 1 + 1
	// maxRemainingMillis bounds the remaining lifetime of a saved count. It exceeds the lifetime of
	// any debt.
	maxRemainingMillis = uint64(32 * count.MaxPeriod / time.Millisecond)
)

// The kinds of counts. A release that lacks a kind reads it as ordinaryCount, so all strict counts must share
// one kind, and are persistent once they are read.
const (
	ordinaryCount = iota
	strictCount
	transientCount // an ordinary count that is not persistent
)

func kindOf(s *replication.Saved) byte {
	switch {
	case s.Strict:
		return strictCount
	case s.Persistent:
		return ordinaryCount
	}
	return transientCount
}

var errDamaged = errors.New("it is damaged")

// appendBlock appends a block of counts whose remaining lifetimes are relative to wall.
func appendBlock(b []byte, wall time.Time, saved []replication.Saved) []byte {
	le, start := binary.LittleEndian, len(b)
	b = le.AppendUint64(append(b, make([]byte, blockHead)...), uint64(wall.UnixMilli()))
	for _, s := range saved {
		b = le.AppendUint32(le.AppendUint64(b, s.ID), s.Tag)
		b = le.AppendUint64(le.AppendUint64(b, uint64(s.Used)), uint64((s.TTL+time.Millisecond-1)/time.Millisecond))
		b = append(b, byte(s.Level), kindOf(&s))
	}
	body := b[start+blockHead:]
	le.PutUint32(b[start:], uint32(len(body)))
	le.PutUint32(b[start+4:], crc32.ChecksumIEEE(body))
	return b
}

// appendEnd appends the final block.
func appendEnd(b []byte) []byte { return appendBlock(b, time.UnixMilli(1), nil) }

// hasTotals reports whether a file of the given size includes the monthly totals.
func hasTotals(file io.ReaderAt, size int64) bool {
	want := appendEnd(nil)
	got := make([]byte, len(want))
	n, _ := file.ReadAt(got, max(0, size-int64(len(got))))
	return slices.Equal(got[:n], want)
}

// readCounts calls take with the counts of each intact block. It reduces their remaining lifetimes
// by the time since the block was saved, and omits the counts that have expired.
func readCounts(file io.Reader, wall func() time.Time, take func([]replication.Saved)) error {
	return readAllCounts(file, wall, func(saved []replication.Saved) {
		take(slices.DeleteFunc(saved, func(s replication.Saved) bool { return s.TTL <= 0 }))
	})
}

// readAllCounts is like readCounts, but includes expired counts, from which the counter recovers
// last month's usage.
func readAllCounts(file io.Reader, wall func() time.Time, take func([]replication.Saved)) (err error) {
	le, in := binary.LittleEndian, bufio.NewReader(file)
	if line, _ := in.Peek(len(firstLine)); string(line) != firstLine {
		return fmt.Errorf("%w, or of a later version", errDamaged)
	}
	_, _ = in.Discard(len(firstLine))
	var saved []replication.Saved
	for head := make([]byte, blockHead); ; {
		if _, cut := io.ReadFull(in, head); cut != nil {
			return errDamaged
		}
		length := int64(le.Uint32(head))
		if length%countBytes != clockBytes {
			return errDamaged
		}
		body, _ := io.ReadAll(io.LimitReader(in, length)) // allocates as it reads, so a corrupt length cannot exhaust memory
		switch {
		case int64(len(body)) != length || crc32.ChecksumIEEE(body) != le.Uint32(head[4:]):
			err = errDamaged
		case length == clockBytes:
			return err
		default:
			saved = appendCounts(saved[:0], body, wall())
			take(saved)
		}
	}
}

func appendCounts(to []replication.Saved, body []byte, wall time.Time) []replication.Saved {
	le := binary.LittleEndian
	passed := uint64(max(0, wall.UnixMilli()-int64(le.Uint64(body)))) // a clock that was set back must not extend the counts
	for b := body[clockBytes:]; len(b) > 0; b = b[countBytes:] {
		left := int64(min(le.Uint64(b[20:]), maxRemainingMillis)) - int64(min(passed, maxRemainingMillis))
		to = append(to, replication.Saved{Strict: b[29] == strictCount, Copy: count.Copy{
			ID: le.Uint64(b), Tag: le.Uint32(b[8:]), Used: int64(le.Uint64(b[12:])),
			TTL: time.Duration(left) * time.Millisecond, Level: int64(b[28]), Persistent: b[29] != transientCount,
		}})
	}
	return to
}

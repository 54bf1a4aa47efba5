package keylimit

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// A note is a few bytes that one node leaves under a name, and that any node can claim. It is
// stored as ordinary counts with one owner, so it is replicated, handed over and saved like them, and
// needs no messages or files of its own. The first count is the header:
//
//	checksum (30 bits) | length (10 bits) | claims (4 bits)
//
// Each further count holds five bytes. To claim a note is to take one unit of its header under a limit
// that leaves room for just one. A note with a lost or doubled count fails its checksum, and reads as
// missing.
const (
	claimBits, lengthBits = 4, 10
	maxNoteBytes          = 1<<lengthBits - 1
	bytesPerCount         = 5

	// jobAttempts is how often a note is read, or an estimate booked, if no owner responds. The first
	// timeout may be due to a pause of this process.
	jobAttempts = 2

	// NoteTTL is how long a note lasts. It spans at most two calendar months.
	NoteTTL = 28 * 24 * time.Hour
)

var errNoteRejected = errors.New("the note is too long, its name is in use, or this node is in a minority")

// Note is a note that was unclaimed when it was read.
type Note struct {
	Data []byte
	key  uint64
}

// Notes returns the counter that stores notes, or nil if the node cannot count. A nil counter has no
// notes, and stores none.
func (s *Service) Notes() *Counter {
	if s == nil {
		return nil
	}
	return s.notes.Load()
}

// SetNotes publishes the counter for notes. nil removes it.
func (s *Service) SetNotes(c *Counter) { s.notes.Store(c) }

// noteKey does not use the secret of the key hash, so notes survive a change of that secret.
func noteKey(name string) uint64 {
	sum := sha256.Sum256([]byte("subak note 1\n" + name))
	return binary.BigEndian.Uint64(sum[:])
}

func noteHeader(data []byte) int64 {
	return (int64(crc32.ChecksumIEEE(data)>>2)<<lengthBits | int64(len(data))) << claimBits
}

func notePart(key uint64, index int, cost, limit int64) wire.Part {
	return wire.Part{ID: countID(key, scramble(uint64(index))), Cost: cost, Rule: count.Rule{Unconserved: true, Limit: limit, Period: NoteTTL}}
}

// WriteNote stores a note, which must not be empty. Notes are rejected once the table is half full, so
// that they do not evict the counts of limits.
func (c *Counter) WriteNote(ctx context.Context, name string, data []byte) error {
	if c == nil {
		return ErrUnreachable
	}
	var halfFull bool
	c.With(func(core *replication.Core, _ int64) { halfFull = core.HalfFull() })
	if halfFull {
		return ErrTableFull
	}
	if len(data) > maxNoteBytes {
		return errNoteRejected
	}
	values := []int64{noteHeader(data)}
	for chunk := range slices.Chunk(data, bytesPerCount) {
		var word [8]byte
		copy(word[:], chunk)
		values = append(values, int64(binary.LittleEndian.Uint64(word[:])))
	}
	var commands []*command
	key := noteKey(name)
	for i, v := range values {
		if v > 0 { // the limit equals the value, so a repeated command adds nothing
			commands = c.appendPart(commands, wire.Take, notePart(key, i, v, v))
			commands[len(commands)-1].Receipt = 1
		}
	}
	if ok, err := c.runAll(ctx, commands); ok || err != nil {
		return err
	}
	if have, ok := c.ReadNote(ctx, name); ok && slices.Equal(have.Data, data) {
		return nil
	}
	return errNoteRejected
}

// ReadNote returns a note. It reports false if the note is missing or claimed, or if its owner does not
// respond.
func (c *Counter) ReadNote(ctx context.Context, name string) (Note, bool) {
	if c == nil {
		return Note{}, false
	}
	n, found, _ := c.readNote(ctx, name)
	return n, found
}

// UseNote calls use with a note, unless that is missing or claimed. If a failure keeps this node from
// knowing that, it reads the note again afterwards, and may call use then, on another goroutine. Of several
// such calls for one name, only the first is kept. A restart loses them, and leaves the note unclaimed.
func (c *Counter) UseNote(ctx context.Context, name string, use func(context.Context, Note)) {
	if c != nil && !c.tryNote(ctx, name, use) {
		c.backlog.addRead(name, use)
	}
}

// tryNote reports false if the note must be read again.
func (c *Counter) tryNote(ctx context.Context, name string, use func(context.Context, Note)) (done bool) {
	n, found, responded := c.readNote(ctx, name)
	if found {
		use(ctx, n)
	}
	return found || responded && !c.mayLackCounts()
}

func (c *Counter) readNote(ctx context.Context, name string) (n Note, found, responded bool) {
	n.key = noteKey(name)
	header := c.readCounts(ctx, n.key, 0, 1)
	if header == nil || header[0] == 0 || header[0]%(1<<claimBits) != 0 {
		return Note{}, false, header != nil
	}
	length := int(header[0] >> claimBits & maxNoteBytes)
	values := c.readCounts(ctx, n.key, 1, (length+bytesPerCount-1)/bytesPerCount)
	for _, v := range values {
		n.Data = binary.LittleEndian.AppendUint64(n.Data, uint64(v))[:len(n.Data)+bytesPerCount]
	}
	n.Data = n.Data[:min(length, len(n.Data))]
	return n, noteHeader(n.Data) == header[0], values != nil || length == 0
}

// readCounts returns n counts of a note, or nil if the owner does not respond.
func (c *Counter) readCounts(ctx context.Context, key uint64, from, n int) (values []int64) {
	for range jobAttempts {
		var commands []*command
		for i := range n {
			commands = c.appendPart(commands, wire.Check, notePart(key, from+i, 0, count.MaxLimit))
		}
		if !c.run(ctx, commands, maxSleep) {
			continue
		}
		for _, m := range commands {
			for _, p := range m.result.Parts {
				values = append(values, count.MaxLimit-p.Remaining)
			}
		}
		break
	}
	return values
}

// ClaimNote marks a note as claimed. It reports false only if another call is known to have done so
// first. Several calls may therefore succeed during a failure, but never none.
func (c *Counter) ClaimNote(ctx context.Context, n Note) bool {
	p := notePart(n.key, 0, 1, noteHeader(n.Data)+1)
	// As a hold, the unit is copied to the replica at once, and is never granted without the owner. It
	// stays charged when the hold expires.
	p.TTL = DefaultHoldTTL
	commands := c.appendPart(nil, wire.Take, p)
	ok, err := c.runAll(ctx, commands)
	if ok || err != nil {
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return commands[0].Retried || commands[0].result.Parts[0].Cause == wire.Full // a retry is refused by its own first attempt
}

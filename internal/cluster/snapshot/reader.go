package snapshot

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"strconv"
	"strings"
)

// Reader reads a snapshot one chunk at a time. Every chunk that it returns has a correct checksum,
// but only io.EOF from Next shows that the whole file is intact. To act on intact files only, call
// [Inspect] first. It is not safe for concurrent use.
type Reader struct {
	in       *bufio.Reader
	previous []byte // the previous checksum, which is input to the next one
	info     Info
	err      error // the error that ended reading
}

// Inspect reads and verifies a whole file.
func Inspect(in io.Reader) (Info, error) {
	r, err := NewReader(in)
	if err != nil {
		return Info{}, err
	}
	return r.Drain(func(Chunk) error { return nil })
}

// NewReader reads the first line and the header.
func NewReader(in io.Reader) (*Reader, error) {
	r := &Reader{in: bufio.NewReader(in)}
	if err := r.readFirstLine(); err != nil {
		return nil, err
	}
	recordType, payload, err := r.readRecord()
	if err != nil {
		return nil, err
	}
	if recordType != headerRecord || json.Unmarshal(payload, &r.info.Header) != nil {
		return nil, fmt.Errorf("%w: it does not begin with a header", ErrDamaged)
	}
	return r, nil
}

// Info describes what has been read so far. It has the trailer once Next has returned io.EOF.
func (r *Reader) Info() Info { return r.info }

// Next returns the next chunk, which the caller may keep, or io.EOF after the last one.
func (r *Reader) Next() (c Chunk, err error) {
	if r.err == nil {
		c, r.err = r.next()
	}
	return c, r.err
}

// Drain passes each remaining chunk to visit, and stops at the first error.
func (r *Reader) Drain(visit func(Chunk) error) (Info, error) {
	for {
		c, err := r.Next()
		if errors.Is(err, io.EOF) {
			return r.info, nil
		}
		if err == nil {
			err = visit(c)
		}
		if err != nil {
			return Info{}, err
		}
	}
}

func (r *Reader) next() (Chunk, error) {
	start := r.info.Bytes
	recordType, payload, err := r.readRecord()
	if err != nil {
		return Chunk{}, err
	}
	if recordType == trailerRecord && json.Unmarshal(payload, &r.info.Trailer) == nil {
		return Chunk{}, r.expectEnd()
	}
	if c, ok := parseChunk(payload); ok && recordType == chunkRecord && r.tally(c) {
		return c, nil
	}
	return Chunk{}, fmt.Errorf("%w: the record at byte %d is invalid", ErrDamaged, start)
}

func (r *Reader) readFirstLine() error {
	start, err := r.in.Peek(len(magic) + 10)
	if err != nil && !isEnd(err) {
		return fmt.Errorf("read the snapshot: %w", err)
	}
	line, _, whole := strings.Cut(string(start), "\n")
	number, ours := strings.CutPrefix(line, magic)
	version, _ := strconv.ParseUint(number, 10, 31)
	switch {
	case len(start) == 0:
		return ErrEmpty
	case !whole && strings.HasPrefix(magic+strconv.Itoa(Version), line):
		return truncatedAt(int64(len(start)))
	case strings.HasPrefix(line, "\x1f\x8b"):
		return fmt.Errorf("%w: it is compressed with gzip, so unpack it first", ErrNotSnapshot)
	case !whole || !ours || version == 0:
		return fmt.Errorf("%w: it does not begin with the line %q", ErrNotSnapshot, magic+strconv.Itoa(Version))
	case version > Version:
		return fmt.Errorf("%w: it has version %d, and this program reads version %d; use the release that saved it, or a later one", ErrLaterVersion, version, Version)
	}
	r.previous = []byte(line + "\n")
	r.info.Bytes = int64(len(r.previous))
	_, err = r.in.Discard(len(r.previous))
	return err
}

func (r *Reader) readRecord() (recordType byte, payload []byte, err error) {
	le, start := binary.LittleEndian, r.info.Bytes
	head, err := r.read(recordHeadBytes)
	if err != nil {
		return 0, nil, err
	}
	length := le.Uint32(head[1:])
	if le.Uint32(head[5:]) != crc32.ChecksumIEEE(head[:5]) || length > maxPayload {
		return 0, nil, fmt.Errorf("%w: the record at byte %d has an invalid type or length", ErrDamaged, start)
	}
	rest, err := r.read(int(length) + len(Checksum{}))
	if err != nil {
		return 0, nil, err
	}
	sum := chain(r.previous, head, rest[:length])
	if sum != Checksum(rest[length:]) {
		return 0, nil, fmt.Errorf("%w: the checksum of bytes %d to %d is wrong", ErrDamaged, start, r.info.Bytes)
	}
	r.previous, r.info.Checksum = sum[:], sum
	return head[0], rest[:length:length], nil
}

func (r *Reader) read(n int) ([]byte, error) {
	b := make([]byte, n)
	got, err := io.ReadFull(r.in, b)
	r.info.Bytes += int64(got)
	switch {
	case err == nil:
		return b, nil
	case isEnd(err):
		return nil, truncatedAt(r.info.Bytes)
	}
	return nil, fmt.Errorf("read the snapshot: %w", err)
}

// expectEnd returns io.EOF if nothing follows the trailer.
func (r *Reader) expectEnd() error {
	switch _, err := r.in.ReadByte(); {
	case err == nil:
		return fmt.Errorf("%w: other data follows its end at byte %d", ErrDamaged, r.info.Bytes)
	case isEnd(err):
		return io.EOF
	default:
		return fmt.Errorf("read the snapshot: %w", err)
	}
}

// tally adds a chunk to the totals. It reports false if the file has too many kinds.
func (r *Reader) tally(c Chunk) bool {
	i := slices.IndexFunc(r.info.Kinds, func(t Total) bool { return t.Kind == c.Kind })
	if i < 0 {
		i = len(r.info.Kinds)
		r.info.Kinds = append(r.info.Kinds, Total{Kind: c.Kind})
	}
	r.info.Kinds[i].Items += int64(c.Items)
	r.info.Kinds[i].Bytes += int64(len(c.Data))
	return i < maxKinds
}

func parseChunk(payload []byte) (Chunk, bool) {
	if len(payload) == 0 || payload[0] == 0 || len(payload) < 1+int(payload[0])+4 {
		return Chunk{}, false
	}
	name, rest := payload[1:1+int(payload[0])], payload[1+int(payload[0]):]
	return Chunk{Kind: string(name), Items: int(binary.LittleEndian.Uint32(rest)), Data: rest[4:]}, len(rest[4:]) <= MaxChunk
}

func isEnd(err error) bool { return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) }

func truncatedAt(size int64) error {
	return fmt.Errorf("%w: it ends after %d bytes, so its save or a copy of it was interrupted", ErrTruncated, size)
}

package snapshot

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"strconv"
)

// errChunkTooLarge is returned by Add without writing anything, so further chunks may be added.
var errChunkTooLarge = errors.New("a chunk is too large for a snapshot")

// Writer writes a snapshot, and keeps none of it in memory. A file on which Close was not called,
// or has failed, reads as truncated. It is not safe for concurrent use.
type Writer struct {
	out      io.Writer
	previous []byte // the previous checksum, which is input to the next one
	err      error  // the first error of out
}

// NewWriter writes the first line and the header.
func NewWriter(out io.Writer, h Header) (*Writer, error) {
	w := &Writer{out: out, previous: []byte(magic + strconv.Itoa(Version) + "\n")}
	w.write(w.previous)
	return w, w.writeJSON(headerRecord, h)
}

// Add writes a chunk. The file grows by [Chunk.Size].
func (w *Writer) Add(c Chunk) error {
	if c.Kind == "" || len(c.Kind) > maxKindName {
		return fmt.Errorf("a snapshot cannot hold the kind %q", c.Kind)
	}
	if len(c.Data) > MaxChunk {
		return fmt.Errorf("%w: %d bytes of the kind %q", errChunkTooLarge, len(c.Data), c.Kind)
	}
	prefix := append([]byte{byte(len(c.Kind))}, c.Kind...)
	return w.writeRecord(chunkRecord, binary.LittleEndian.AppendUint32(prefix, uint32(c.Items)), c.Data)
}

// Size returns how many bytes the chunk takes in a file.
func (c Chunk) Size() int {
	return recordHeadBytes + 1 + len(c.Kind) + 4 + len(c.Data) + len(Checksum{})
}

// Close writes the trailer. It does not close the underlying writer.
func (w *Writer) Close(t Trailer) error { return w.writeJSON(trailerRecord, t) }

func (w *Writer) writeJSON(recordType byte, value any) error {
	payload, err := json.Marshal(value)
	if err != nil {
		return fmt.Errorf("encode a record of the snapshot: %w", err)
	}
	if len(payload) > maxPayload {
		return fmt.Errorf("a snapshot cannot hold a record of %d bytes", len(payload))
	}
	return w.writeRecord(recordType, nil, payload)
}

// writeRecord takes the payload in two parts, to avoid copying a chunk's data.
func (w *Writer) writeRecord(recordType byte, prefix, data []byte) error {
	head := binary.LittleEndian.AppendUint32([]byte{recordType}, uint32(len(prefix)+len(data)))
	head = append(binary.LittleEndian.AppendUint32(head, crc32.ChecksumIEEE(head)), prefix...)
	sum := chain(w.previous, head, data)
	w.previous = sum[:]
	w.write(head, data, sum[:])
	return w.err
}

func (w *Writer) write(parts ...[]byte) {
	for _, part := range parts {
		if w.err == nil {
			_, w.err = w.out.Write(part)
		}
	}
}

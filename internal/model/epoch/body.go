package epoch

import (
	"bytes"
	"compress/flate"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/subak-io/subak/allocator/ledger"
)

const (
	// BodyMax is the maximum size of an encoded epoch in bytes, on the wire and on disk. A thousand
	// budgets on 22 nodes take about a tenth of it.
	BodyMax = 256 << 10
	// plainMax is the maximum decompressed size of a body.
	plainMax = 8 << 20
	// format is the encoding version of most epochs. It is both the body's first byte and a field of
	// the record.
	format = 1
	// The higher versions are written only for an epoch with a key limit or a pin that needs them, because the
	// version is part of the epoch's ID.
	extendedFormat = 2
	edgeFormat     = 3
	newestFormat   = 4
)

// format returns the oldest encoding version that can hold the document.
func (d *Document) format() int {
	if len(d.Pins) > 0 {
		return newestFormat
	}
	oldest := format
	for i := range d.KeyLimits {
		switch l := &d.KeyLimits[i]; {
		case l.Nested():
			return newestFormat
		case l.UsesEdgeSettings():
			oldest = edgeFormat
		case l.Extended():
			oldest = max(oldest, extendedFormat)
		}
	}
	return oldest
}

// ErrNewer says that a body was written by a later version of this program.
var ErrNewer = errors.New("the epoch was made by a newer version of subak; upgrade this node")

// content is the encoded form of a Record. Its field order determines the bytes that are hashed.
type content struct {
	Format       int      `json:"format"`
	Version      uint64   `json:"version"`
	Parent       name     `json:"parent"`
	Root         uint64   `json:"root"` // 0 in the first epoch itself
	ParentRoster []string `json:"parent_roster,omitempty"`
	Forced       []forced `json:"forced,omitempty"` // by name
	Canary       string   `json:"canary,omitempty"`
	History      []uint64 `json:"history,omitempty"`
	Document     Document `json:"document"`

	sealed bool // the last entry of History is the hash of the extension (see extension.go), not of an ancestor
}

// name is the JSON form of an epoch ID.
type name struct {
	Version uint64 `json:"version"`
	Hash    uint64 `json:"hash"`
}

type forced struct {
	Node        string `json:"node"`
	Incarnation uint64 `json:"incarnation"`
}

// pack turns a record into its body and its hash.
func (c *content) pack() (body []byte, hash uint64, err error) {
	extension, err := c.seal()
	if err != nil {
		return nil, 0, err
	}
	plain, err := json.Marshal(c)
	if err != nil {
		return nil, 0, fmt.Errorf("epoch: encode: %w", err)
	}
	if len(plain) > plainMax {
		return nil, 0, fmt.Errorf("epoch: %d bytes of budgets and nodes, at most %d are allowed", len(plain), plainMax)
	}
	var b bytes.Buffer
	b.WriteByte(byte(c.Document.format()))
	if err = deflate(&b, plain); err == nil && extension != nil {
		err = deflate(&b, extension)
	}
	if err != nil {
		return nil, 0, fmt.Errorf("epoch: encode: %w", err)
	}
	if b.Len() > BodyMax {
		return nil, 0, fmt.Errorf("epoch: budgets and nodes take %d bytes when packed, at most %d are allowed", b.Len(), BodyMax)
	}
	if extension == nil { // a reader would take the journal for the extension
		return b.Bytes(), hashOf(plain), nil
	}
	return c.Document.Journal.appendTo(b.Bytes()), hashOf(plain), nil
}

func deflate(to io.Writer, plain []byte) error {
	w, err := flate.NewWriter(to, flate.DefaultCompression)
	if err != nil {
		return err
	}
	_, err = w.Write(plain)
	return errors.Join(err, w.Close())
}

// unpack decodes a body, and verifies that it hashes to id.
func unpack(id ledger.EpochID, body []byte) (*content, error) {
	switch {
	case len(body) == 0 || len(body) > BodyMax:
		return nil, fmt.Errorf("epoch: body of %d bytes, 1 to %d allowed", len(body), BodyMax)
	case body[0] > newestFormat:
		return nil, fmt.Errorf("format %d, this version reads %d: %w", body[0], newestFormat, ErrNewer)
	case body[0] < format:
		return nil, errors.New("epoch: body of an unknown format")
	}
	rest := bytes.NewReader(body[1:])
	plain, err := inflate(rest)
	if err != nil {
		return nil, err
	}
	if got := hashOf(plain); got != id.Hash {
		return nil, fmt.Errorf("epoch: body hashes to %016x, not %016x", got, id.Hash)
	}
	c := &content{}
	dec := json.NewDecoder(bytes.NewReader(plain))
	dec.DisallowUnknownFields()
	if err := dec.Decode(c); err != nil {
		return nil, newerOr(plain, fmt.Errorf("epoch: decode: %w", err))
	}
	if c.Format != int(body[0]) || c.Format != c.Document.format() {
		return nil, newerOr(plain, fmt.Errorf("epoch: format %d in a body of format %d", c.Format, body[0]))
	}
	again, err := json.Marshal(c)
	if err != nil || !bytes.Equal(again, plain) || slices.ContainsFunc(c.Document.Budgets, hasUnstoredMode) {
		return nil, errors.New("epoch: decode: not in canonical form")
	}
	if c.Version != id.Version {
		return nil, fmt.Errorf("epoch: version %d in a body named %v", c.Version, id)
	}
	return c, c.readExtension(rest)
}

// newerOr returns ErrNewer if plain declares a later format, and otherwise err.
func newerOr(plain []byte, err error) error {
	var head struct {
		Format int `json:"format"`
	}
	if json.Unmarshal(plain, &head) == nil && head.Format > newestFormat {
		return fmt.Errorf("format %d, this version reads %d: %w", head.Format, newestFormat, ErrNewer)
	}
	return err
}

// inflate unpacks one stream, within plainMax, and reads no byte beyond its end.
func inflate(from *bytes.Reader) ([]byte, error) {
	plain, err := io.ReadAll(io.LimitReader(flate.NewReader(from), plainMax+1))
	if err != nil {
		return nil, fmt.Errorf("epoch: unpack: %w", err)
	}
	if len(plain) > plainMax {
		return nil, fmt.Errorf("epoch: body unpacks to more than %d bytes", plainMax)
	}
	return plain, nil
}

// hashOf returns the first eight bytes of the SHA-256. It never returns 0, which is reserved for
// "no hash".
func hashOf(plain []byte) uint64 {
	sum := sha256.Sum256(plain)
	return max(1, binary.BigEndian.Uint64(sum[:]))
}

package parts

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"iter"
	"time"

	"github.com/subak-io/subak/internal/durable"
)

// A snapshot chunk is a sequence of complete parts, each preceded by its length as a varint. Each
// part names its own format.

// Export implements [durable.Facts]. It yields the newest month first. It exports all counts
// whatever the scope, because the counts of ended processes have no owner.
func (r *Replicator) Export(ctx context.Context, _ durable.Scope) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		b := r.store
		b.Seal(time.Now())
		for _, month := range b.Months() {
			var chunk []byte
			for _, h := range b.Heads(month) {
				data, err := b.storage.read(month, h.ID)
				if err == nil {
					err = ctx.Err()
				}
				if err != nil {
					yield(nil, fmt.Errorf("read %s of %s: %w", r.cfg.Noun, month, err))
					return
				}
				if len(chunk) > 0 && len(chunk)+len(data) > durable.ChunkSize {
					if !yield(chunk, nil) {
						return
					}
					chunk = nil
				}
				if data != nil {
					chunk = append(binary.AppendUvarint(chunk, uint64(len(data))), data...)
				}
			}
			if len(chunk) > 0 && !yield(chunk, nil) {
				return
			}
		}
	}
}

// Merge implements [durable.Facts]. It skips the months that this node does not keep.
func (r *Replicator) Merge(_ context.Context, chunk []byte) error {
	var found []*encodedPart
	for len(chunk) > 0 {
		size, n := binary.Uvarint(chunk)
		if n <= 0 || size > uint64(len(chunk)-n) {
			return fmt.Errorf("cannot read a chunk of %s: it is cut short", r.cfg.Noun)
		}
		p, err := r.store.storage.decode(bytes.Clone(chunk[n : n+int(size)]))
		if err != nil {
			return fmt.Errorf("cannot read a part of %s: %w", r.cfg.Noun, err)
		}
		found, chunk = append(found, p), chunk[n+int(size):]
	}
	for _, p := range found {
		switch {
		case !r.store.keeps(time.Now(), p.Month):
		case r.store.storage.put(p, false):
			r.store.begin()
		default:
			return fmt.Errorf("the storage limit for parts of %s in %s has been reached", r.cfg.Noun, p.Month)
		}
	}
	return r.save()
}

// Items implements [durable.Countable]. An item is what one process has counted in one month.
func (r *Replicator) Items(chunk []byte) (parts int) {
	for ; len(chunk) > 0; parts++ {
		size, n := binary.Uvarint(chunk) // valid, because the chunk comes from Export
		chunk = chunk[n+int(size):]
	}
	return parts
}

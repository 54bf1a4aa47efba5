package snapshot

import (
	"context"
	"errors"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/durable"
)

// The node that saves a snapshot pulls each node's export in batches, so a slow client slows the
// exports down instead of filling a buffer. The exporting node keeps its position between calls.

const (
	// An unfinished export is dropped after exportIdle without a call, or when maxExports newer
	// ones are open. The node that was pulling the export has then probably given up. If that node
	// does call again, it has to restart the export from the beginning.
	exportIdle = time.Minute
	maxExports = 8
)

var errExportLost = errors.New("it has lost its position in the export")

type exportRequest struct {
	ID    uint64 `msgpack:"i"` // random
	Batch int    `msgpack:"b"` // 0 begins the export
	Kind  string `msgpack:"k"`
	Owned bool   `msgpack:"o"`
}

type exportResponse struct {
	Chunks []exported `msgpack:"c"`
	Done   bool       `msgpack:"d"`
	// Lost means that the exporting node has lost its position, for example after a retried call,
	// so the export must restart.
	Lost bool `msgpack:"l"`
}

type exported struct {
	Items int    `msgpack:"n"`
	Data  []byte `msgpack:"d"`
}

// export is an export in progress. It is owned either by the exports list or by the one call that
// is serving it.
type export struct {
	id     uint64
	batch  int // number of the next batch
	next   func() ([]byte, error, bool)
	stop   func()
	expiry *time.Timer
}

func (s *Service) serveExport(_ context.Context, r exportRequest) (response exportResponse, err error) {
	k, err := s.kind(r.Kind)
	if err != nil {
		return response, err
	}
	e := s.exports.take(r.ID)
	if e != nil && e.batch != r.Batch {
		e.stop()
		e = nil
	}
	if e == nil && r.Batch > 0 {
		return exportResponse{Lost: true}, nil
	}
	if e == nil {
		e = &export{id: r.ID}
		// The export outlives this call. It is ended by stop, and not by a context.
		e.next, e.stop = iter.Pull2(k.Export(context.Background(), durable.Scope{Owned: r.Owned}))
	}
	for size := 0; size < batchBytes; {
		data, err, more := e.next()
		if response.Done = !more; response.Done || err != nil {
			e.stop()
			return response, err
		}
		response.Chunks = append(response.Chunks, exported{k.items(data), data})
		size += Chunk{Data: data}.Size()
	}
	e.batch++
	s.exports.keep(e)
	return response, nil
}

// exports holds the exports that are waiting for their next call, oldest first.
type exports struct {
	mu      sync.Mutex
	waiting []*export
	closed  bool
}

// take removes an export from the list and returns it, or nil.
func (x *exports) take(id uint64) *export {
	x.mu.Lock()
	defer x.mu.Unlock()
	i := slices.IndexFunc(x.waiting, func(e *export) bool { return e.id == id })
	if i < 0 {
		return nil
	}
	e := x.waiting[i]
	x.waiting = slices.Delete(x.waiting, i, i+1)
	e.expiry.Stop()
	return e
}

func (x *exports) keep(e *export) {
	x.mu.Lock()
	e.expiry = time.AfterFunc(exportIdle, func() {
		if idle := x.take(e.id); idle != nil {
			idle.stop()
		}
	})
	x.waiting = append(x.waiting, e)
	x.mu.Unlock()
	x.trim()
}

func (x *exports) close() {
	x.mu.Lock()
	x.closed = true
	x.mu.Unlock()
	x.trim()
}

// trim stops the oldest exports beyond maxExports, or all of them after close.
func (x *exports) trim() {
	x.mu.Lock()
	excess := max(0, len(x.waiting)-maxExports)
	if x.closed {
		excess = len(x.waiting)
	}
	ended := slices.Clone(x.waiting[:excess])
	x.waiting = slices.Delete(x.waiting, 0, excess)
	x.mu.Unlock()
	for _, e := range ended {
		e.expiry.Stop()
		e.stop()
	}
}

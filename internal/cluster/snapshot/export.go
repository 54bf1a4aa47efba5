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

// The node that saves pulls each node's export of a kind in batches, so a slow client slows the
// exports down and nothing piles up. Between two calls, the exporting node keeps its position.

const (
	// An export is dropped when it has not been continued for exportIdle, or when maxExports newer
	// ones are open. Its save was probably interrupted; if not, it begins that export again.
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
	// Lost says that the export must begin again, as after a call that was retried.
	Lost bool `msgpack:"l"`
}

type exported struct {
	Items int    `msgpack:"n"`
	Data  []byte `msgpack:"d"`
}

// export is an export that has begun. It belongs either to the list or to one call.
type export struct {
	id     uint64
	batch  int // the next one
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

// exports are those that wait for their next call, oldest first.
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

// trim ends the exports for which there is no room.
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

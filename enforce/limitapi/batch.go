package limitapi

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"runtime"
	"runtime/debug"
	"slices"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/httpserver"
)

const (
	maxBatch  = 256 // lines
	linesType = "application/x-ndjson"
)

// batch is a request to /v1/batch. Each line of its body is a request to /v1/limit, which is decided,
// counted and logged by itself. Answers are sent as they become ready, so a call that waits for a
// peer delays no other.
type batch struct {
	*Handler
	http  *http.Request
	began time.Time // zero without an access log
	lines [][]byte

	taken   atomic.Int32 // the number of lines that workers have taken
	spare   atomic.Bool  // a worker has been started, and has not run yet
	decided chan part    // has room for all lines
}

// part is a line that has been decided.
type part struct {
	*request
	index, status int
	panicked      string
}

// splitBatch returns the lines of a body. The last one needs no line feed.
func splitBatch(body []byte) ([][]byte, *problem) {
	body = bytes.TrimSuffix(body, []byte("\n"))
	if len(body) == 0 {
		return nil, invalid("the batch is empty; send one call on each line")
	}
	count := bytes.Count(body, []byte("\n")) + 1
	if count > maxBatch {
		return nil, &problem{http.StatusRequestEntityTooLarge, fmt.Sprintf("the batch has %d lines; send at most %d in one request", count, maxBatch)}
	}
	return bytes.Split(body, []byte("\n")), nil
}

func (h *Handler) serveBatch(w http.ResponseWriter, r *http.Request, lines [][]byte, began time.Time) {
	b := &batch{Handler: h, http: r, began: began, lines: lines, decided: make(chan part, len(lines))}
	// Every wait in a batch is short. If it ended with the connection, the node would not learn what
	// a key's owner has counted, and could not refund that.
	go b.work(context.WithoutCancel(r.Context()))

	w.Header().Set("Content-Type", linesType)
	w.Header().Set("X-Accel-Buffering", "no") // or nginx would keep the first answers until the last
	ready := make([]part, 0, len(lines))
	for left := len(lines); left > 0; left -= len(ready) {
		ready = b.awaitParts(ready[:0])
		b.send(w, ready)
	}
}

// work decides lines until none is left. A decision may block, so it first starts a spare worker,
// unless there is one. A goroutine for each line would spend more on growing its stack than on a
// decision that does not block.
func (b *batch) work(ctx context.Context) {
	defer func() {
		cause := recover()
		if cause != nil {
			b.decided <- part{panicked: fmt.Sprintf("%v\n%s", cause, debug.Stack())}
		}
	}()
	httpserver.GrowStack(len(b.lines)) // cheaper here than deep in a decision
	b.spare.Store(false)
	for {
		taken := int(b.taken.Add(1))
		if taken > len(b.lines) {
			return
		}
		if taken < len(b.lines) && b.spare.CompareAndSwap(false, true) {
			go b.work(ctx)
		}
		b.decided <- b.decide(ctx, taken-1)
	}
}

func (b *batch) decide(ctx context.Context, index int) part {
	q, rt := b.newRequest(), b.routeOf(limitPath)
	var p *problem
	q.calls, q.list, p = parse(q.calls, b.lines[index], rt)
	switch {
	case p != nil:
	case q.maxWait() > 0:
		// A caller leaves the queue by closing its connection.
		p = invalid(`a call in a batch cannot have "wait"; send it to %s`, limitPath)
	default:
		p = q.limit(ctx)
	}
	status := q.conclude(rt, p)
	if !b.began.IsZero() {
		q.log(b.http, rt, status, b.began)
	}
	return part{request: q, index: index, status: status}
}

// awaitParts waits for one part, and then lets the workers run for as long as they deliver more, so
// that these share a write.
func (b *batch) awaitParts(to []part) []part {
	for {
		p := <-b.decided
		if p.panicked != "" {
			panic(p.panicked) // in this goroutine, it ends only the connection
		}
		to = append(to, p)
		if len(b.decided) == 0 {
			runtime.Gosched()
		}
		if len(b.decided) == 0 {
			return to
		}
	}
}

// send sends the answers as one line, so that a caller gets either all of them or none. If it has
// given up, it may have sent these calls to another node, and they are refunded.
func (b *batch) send(w http.ResponseWriter, parts []part) {
	const envelope = len(`{"index":255,"status":200,"body":},`)
	size := len("[]")
	for _, p := range parts {
		size += envelope + len(p.out)
	}
	line := append(make([]byte, 0, size), '[')
	for i, p := range parts {
		line = appendNumber(appendComma(line, i), `{"index":`, int64(p.index))
		line = appendNumber(line, `,"status":`, int64(p.status))
		line = append(line, `,"body":`...)
		line = append(append(line, p.out...), '}')
	}
	anyLate := func() bool { return slices.ContainsFunc(parts, part.late) }
	undelivered := httpserver.SendLine(b.http.Context(), w, append(line, ']'), anyLate)
	for _, p := range parts {
		if undelivered && p.late() {
			p.check.Finish(false)
		}
		p.release()
	}
}

func (p part) late() bool { return p.check.Late() }

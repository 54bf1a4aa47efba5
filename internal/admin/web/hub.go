package web

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/base/clock"
	"github.com/subak-io/subak/internal/model/api"
)

// hub samples the node's status at every interval, records the history, and sends the status to the
// open event streams. While no stream is open, it fetches only each budget's totals, and only once
// in unwatchedEach intervals, because a full status of many budgets would dominate an idle node's
// CPU time. One goroutine (run) takes the samples; request goroutines add and remove streams.
type hub struct {
	backend source
	every   time.Duration
	start   time.Time
	history *history
	metrics *metrics
	wake    chan struct{} // requests an immediate sample; one pending request is enough

	mu      sync.Mutex
	streams map[*stream]struct{} // guarded by mu
}

const unwatchedEach = 2

// To limit bandwidth, an event stream of a paginated status skips one sample for every
// pageBytesPerSample bytes in its previous event. Events get that large in a cluster of many nodes.
// A stream skips at most skipMax samples in a row, because the dashboard would otherwise mark its
// data as stale.
const pageBytesPerSample, skipMax = 32 << 10, 2

// stream is the state of one client of the event stream. The channel frames is closed when the
// stream must end. Only the hub closes it, while holding hub.mu.
type stream struct {
	selection
	skip   int // number of samples to skip; guarded by hub.mu
	frames chan []byte
}

func newHub(b source, every time.Duration, m *metrics) *hub {
	return &hub{
		backend: b,
		every:   every,
		start:   time.Now(),
		history: newHistory(),
		metrics: m,
		wake:    make(chan struct{}, 1),
		streams: map[*stream]struct{}{},
	}
}

// run samples the node's status until ctx ends. The requests of the event streams use the same
// context, so they end too.
func (h *hub) run(ctx context.Context) {
	tick := time.NewTimer(clock.UntilBeat(h.every))
	defer tick.Stop()
	for wait := 0; ; {
		if wait--; wait < 0 || h.watched() {
			h.sample(h.millis())
			wait = unwatchedEach - 1
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			tick.Reset(clock.UntilBeat(h.every))
		case <-h.wake:
			wait = 0
		}
	}
}

// millis returns the current Unix time in milliseconds. It adds monotonic time to one reading of
// the wall clock, so that plots never run backwards when the clock is stepped.
func (h *hub) millis() int64 { return h.start.UnixMilli() + time.Since(h.start).Milliseconds() }

// sampleSoon requests a sample without waiting for the next interval.
func (h *hub) sampleSoon() {
	select {
	case h.wake <- struct{}{}:
	default:
	}
}

// sample adds a point to the history, and sends a status snapshot to the streams that are due.
func (h *hub) sample(millis int64) {
	var sums []api.Sum
	frames := map[selection][]byte{} // encoded once per sample
	due := h.due()
	for _, s := range due {
		if frames[s.selection] == nil {
			st := h.backend.status(s.selection)
			sums = st.Sums()
			frames[s.selection] = frame("status", millis, s.filter(&st))
		}
	}
	if len(due) == 0 {
		sums = h.backend.Sums()
	}
	if sums != nil { // nil means that the node was too busy, and not that it has no budgets
		h.history.record(millis, sums)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, s := range due {
		if _, open := h.streams[s]; !open {
			continue
		}
		frame := frames[s.selection]
		if s.paged {
			s.skip = min(len(frame)/pageBytesPerSample, skipMax)
		}
		select {
		case s.frames <- frame:
		default:
			// The stream is streamQueue snapshots behind, so close it. The dashboard reconnects and
			// gets current data, whereas a longer queue would only increase the lag.
			h.metrics.streamsClosed.WithLabelValues("slow").Inc()
			h.removeLocked(s)
		}
	}
}

func (h *hub) watched() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.streams) > 0
}

// due returns the event streams that should receive the current sample, and counts down the samples
// that the other streams still skip.
func (h *hub) due() (due []*stream) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for s := range h.streams {
		if s.skip--; s.skip < 0 {
			due = append(due, s)
			s.skip = 0
		}
	}
	return due
}

// subscribe adds a stream, or returns nil when there are too many.
func (h *hub) subscribe(sel selection) *stream {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.streams) >= streamsMax {
		h.metrics.streamsClosed.WithLabelValues("limit").Inc()
		return nil
	}
	s := &stream{selection: sel, frames: make(chan []byte, streamQueue)}
	h.streams[s] = struct{}{}
	h.metrics.streams.Inc()
	return s
}

// unsubscribe may be called more than once.
func (h *hub) unsubscribe(s *stream) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.removeLocked(s)
}

func (h *hub) removeLocked(s *stream) {
	if _, ok := h.streams[s]; !ok {
		return
	}
	delete(h.streams, s)
	close(s.frames)
	h.metrics.streams.Dec()
}

// frame encodes one server-sent event. Encoded JSON has no raw newlines, so one data line is
// enough. The event's id is the sample's timestamp, which the dashboard uses as the x value of its
// plot.
func frame(event string, id int64, value any) []byte {
	data, err := json.Marshal(value)
	if err != nil { // a figure that JSON cannot represent, such as NaN
		event = "error"
		data, _ = json.Marshal(api.Error{Error: err.Error()})
	}
	return fmt.Appendf(nil, "id: %d\nevent: %s\ndata: %s\n\n", id, event, data)
}

// Package origin is a test backend that responds to every request immediately and records its
// arrival. The demo and the testbed use it to check independently that the nodes enforce the limit,
// so it shares no code with the limiters. It enforces nothing itself.
//
// An arrival has a time (CLOCK_MONOTONIC, ns), a class (the first path segment), a phase and a
// transit time. The transit time is measured from the generator's [load.StampHeader], so it is an
// upper bound on the time since the request was admitted.
//
// Consider the arrivals whose transit time is at most a spread s. Those in a window w were all
// admitted within w+s, so the bound on admissions applies to them with w+s in place of w.
// [Origin.Check] tests that. Arrivals without a timestamp header are always included.
//
// Memory is bounded by [Config.LogMax] and the fixed length of the series. All methods are safe for
// concurrent use.
package origin

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"

	"github.com/subak-io/subak/internal/sim/load"
)

// Config selects what an [Origin] records. Zero values select the defaults.
type Config struct {
	// Windows are the lengths of the sliding time windows for which peak arrivals are recorded
	// (default 100 ms, 1 s, 10 s).
	Windows []time.Duration `json:"windows_ns"`
	// Classes lists the first path segments that are counted separately. All other requests count
	// as "other".
	Classes []string `json:"classes"`
	// LogMax is how many arrivals are logged individually (default 2^20, 24 bytes each). Later
	// arrivals are still counted, but Check ignores them.
	LogMax int `json:"log_max"`
}

// The bin width of the time series, and upper limits on the configuration and on the recorded data.
const (
	logLimit   = 1 << 24
	bin        = 100 * time.Millisecond
	binsMax    = 36_000 // an hour
	phasesMax  = 64
	classesMax = 64
	windowMax  = time.Minute
	limitMax   = 1_000_000_000 // requests/s
)

// Validate reports all problems.
func (c *Config) Validate() error {
	var errs []error
	for _, w := range c.Windows {
		if w <= 0 || w > windowMax {
			errs = append(errs, fmt.Errorf("origin: window %s is outside (0, %s]", w, windowMax))
		}
	}
	if len(c.Windows) > 16 || len(c.Classes) > classesMax {
		errs = append(errs, fmt.Errorf("origin: at most 16 windows and %d classes", classesMax))
	}
	if c.LogMax < 0 || c.LogMax > logLimit {
		errs = append(errs, fmt.Errorf("origin: log of %d arrivals is outside 0..%d", c.LogMax, logLimit))
	}
	return errors.Join(errs...)
}

// entry is one logged arrival.
type entry struct {
	at      int64
	transit int64 // -1 when unknown
	class   uint8
	phase   uint8
}

// Origin is an HTTP handler that records arrivals. Create it with [New].
type Origin struct {
	mu      sync.Mutex // guards all below
	cfg     Config
	start   int64
	log     []entry
	dropped uint64 // arrivals that did not fit in the log
	live    *peaks
	phases  []phase
	series  [][]uint32 // [class][bin]
	transit load.Histogram
}

type phase struct {
	name     string
	arrivals []uint64 // by class
	transit  load.Histogram
}

// New returns an origin. It starts in an initial phase whose name is empty.
func New(cfg Config) (*Origin, error) {
	o := &Origin{}
	return o, o.Reset(cfg)
}

// Reset discards all arrivals and applies cfg.
func (o *Origin) Reset(cfg Config) error {
	if err := cfg.Validate(); err != nil {
		return err
	}
	if len(cfg.Windows) == 0 {
		cfg.Windows = []time.Duration{100 * time.Millisecond, time.Second, 10 * time.Second}
	}
	cfg.LogMax = cmp.Or(cfg.LogMax, 1<<20)
	cfg.Classes = append(slices.Clone(cfg.Classes), "other")
	o.mu.Lock()
	defer o.mu.Unlock()
	o.cfg = cfg
	o.start = load.Monotonic()
	o.log = nil
	o.dropped = 0
	o.phases = nil
	o.live = newPeaks(cfg.Windows)
	o.series = make([][]uint32, len(cfg.Classes))
	o.transit = load.Histogram{}
	o.enterLocked("")
	return nil
}

// Enter starts a new named phase of the run, in which all later arrivals are counted. It fails
// after 64 phases.
func (o *Origin) Enter(name string) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.phases) >= phasesMax {
		return fmt.Errorf("origin: more than %d phases", phasesMax)
	}
	o.enterLocked(name)
	return nil
}

func (o *Origin) enterLocked(name string) {
	o.phases = append(o.phases, phase{name: name, arrivals: make([]uint64, len(o.cfg.Classes))})
}

// EndlessSuffix is a path suffix that requests an endless response: the origin writes one byte
// periodically until the client disconnects.
const EndlessSuffix = "/endless"

const endlessEvery = 250 * time.Millisecond

// BytesParameter is the query parameter that sets the length of the response's body, for downloads.
const BytesParameter = "bytes"

// ServeHTTP records the arrival and responds with 200.
func (o *Origin) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	o.record(r)
	w.Header().Set("Content-Type", "text/plain")
	if strings.HasSuffix(r.URL.Path, EndlessSuffix) {
		endless(w, r)
		return
	}
	if n, err := strconv.ParseInt(r.URL.Query().Get(BytesParameter), 10, 64); err == nil && n >= 0 {
		download(w, n)
		return
	}
	_, _ = w.Write([]byte("ok\n")) // the arrival counts even if the client has disconnected
}

// download writes a body of n bytes as fast as the client reads it.
func download(w http.ResponseWriter, n int64) {
	w.Header().Set("Content-Length", strconv.FormatInt(n, 10))
	for piece := make([]byte, min(n, 64<<10)); n > 0; n -= int64(len(piece)) {
		if _, err := w.Write(piece[:min(n, int64(len(piece)))]); err != nil {
			return
		}
	}
}

func endless(w http.ResponseWriter, r *http.Request) {
	_ = rig.Every(r.Context(), endlessEvery, func() error { // until the client has gone
		_, err := w.Write([]byte("."))
		return cmp.Or(err, http.NewResponseController(w).Flush())
	})
}

func (o *Origin) record(r *http.Request) {
	segment, _, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	sent, err := strconv.ParseInt(r.Header.Get(load.StampHeader), 10, 64)
	if err != nil {
		sent = -1
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	at := load.Monotonic() // read under the lock, so that the log's timestamps are in order
	o.recordLocked(at, segment, sent)
}

func (o *Origin) recordLocked(at int64, segment string, sent int64) {
	class := slices.Index(o.cfg.Classes, segment)
	if class < 0 {
		class = len(o.cfg.Classes) - 1
	}
	current := len(o.phases) - 1
	p := &o.phases[current]
	p.arrivals[class]++
	transit := int64(-1)
	if sent > 0 && sent <= at {
		transit = at - sent
		p.transit.Add(time.Duration(transit))
		o.transit.Add(time.Duration(transit))
	}
	o.live.add(at, current)
	o.countLocked(at, class)
	if len(o.log) < o.cfg.LogMax {
		o.log = append(o.log, entry{at: at, transit: transit, class: uint8(class), phase: uint8(current)})
	} else {
		o.dropped++
	}
}

func (o *Origin) countLocked(at int64, class int) {
	i := (at - o.start) / int64(bin)
	if i >= binsMax {
		return
	}
	for k := range o.series {
		for int64(len(o.series[k])) <= i {
			o.series[k] = append(o.series[k], 0)
		}
	}
	o.series[class][i]++
}

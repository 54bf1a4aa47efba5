// Package parts replicates monthly totals, such as the bill, so that nothing is counted twice.
//
// The design is a grow-only counter CRDT with one entry, called a part, for each process and month.
// A part has a random ID. Only its process changes it, and numbers its versions. All nodes keep
// copies of all parts, and a total is the sum of the newest version of each. Counts never move
// between parts, so a lost or repeated message or a restored backup cannot count anything twice.
//
// A part is closed when its process stops or its month ends. A part that is still open after its
// process has gone may lack the last counts. A process that expects to count opens an empty part
// before it serves, so that its crash is detected even if none of its counts has reached a disk or
// a peer.
//
// A [Store] holds the parts (parts.go, storage.go, files.go). It treats their content as opaque,
// and callers pass in the time. A [Replicator] exchanges the parts with the peers (replicator.go,
// exchange.go), implements [durable.Kind] (kind.go), and reports whether a total is complete
// (report.go). Both are safe for concurrent use.
package parts

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/base/volume"
)

// Content holds the counts of one process in one month.
type Content interface {
	// Encode returns the body of the part, which is empty if nothing is counted.
	Encode() []byte
}

// Config configures a store.
type Config struct {
	Node string
	Dir  string // directory for the part files; "" keeps the parts in memory only
	// Volume gives the writes to Dir a deadline.
	Volume *volume.Volume
	// Format is the first line of each part, with its line feed.
	Format string
	New    func() Content
	// Valid reports whether an untrusted body can be decoded.
	Valid func(body []byte) bool
	// MonthBytes limits the stored bytes per month; 0 means no limit. Once a month has reached the
	// limit, parts (per-process counts) that this node does not have yet are refused from peers.
	MonthBytes int
	Random     func() uint64
}

// Store holds one node's copies of the monthly counts of all processes, with one part for each
// process and month. Update never waits for the disk.
type Store struct {
	cfg      Config
	begun    chan struct{} // closed when the first count or part arrives
	begin    func()
	expected atomic.Bool // the process stores a part for this month even before it has any counts
	storage  storage

	sealing sync.Mutex // keeps versions in order; taken before mu

	mu       sync.Mutex // guards the fields below
	calendar calendar.Calendar
	month    string
	ends     time.Time // end of the current month
	own      *draft    // this process's counts for the current month; nil until it has a part
	ended    []*draft  // this process's counts of past months, whose final versions are yet to be created
}

// draft holds this process's own counts for one month while they are still changing. [Store.Seal]
// makes immutable versions of it.
type draft struct {
	Head
	content Content
	changed bool
}

// NewStore returns an empty store.
func NewStore(cfg Config) *Store {
	b := &Store{cfg: cfg, begun: make(chan struct{})}
	b.storage = storage{dir: cfg.Dir, writes: cfg.Volume.Lane(volume.Background), format: cfg.Format, monthBytes: cfg.MonthBytes, valid: cfg.Valid, months: map[string]*monthParts{}}
	b.begin = sync.OnceFunc(func() { close(b.begun) })
	return b
}

// Begun returns a channel that is closed once there may be anything to save or to exchange.
func (b *Store) Begun() <-chan struct{} { return b.begun }

// Expect declares that this process may record counts. From the next Seal until Close, the process
// then has a part for the current month even if it is empty, so that a crash leaves evidence.
func (b *Store) Expect() {
	if !b.expected.Load() {
		b.expected.Store(true)
		b.begin()
	}
}

// SetCalendar sets the calendar that determines when months begin.
func (b *Store) SetCalendar(c calendar.Calendar) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.calendar, b.ends = c, time.Time{}
}

// Month returns the current billing month, as the year and month of its first day, such as 2026-03.
func (b *Store) Month(now time.Time) string {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.advanceMonthLocked(now)
	return b.month
}

// Window returns when a month begins and ends in the present calendar.
func (b *Store) Window(month string) (start, end time.Time) {
	first, _ := time.Parse(monthLayout, month)
	b.mu.Lock()
	defer b.mu.Unlock()
	// Billing months may begin on any day. The one that contains the 15th of the named month begins
	// either in that month, and is the result, or in the previous month, and is followed by the
	// result.
	start, end = b.calendar.Window(calendar.Month, first.AddDate(0, 0, 14))
	if b.calendar.In(start).Format(monthLayout) != month {
		return b.calendar.Window(calendar.Month, end)
	}
	return start, end
}

// advanceMonthLocked starts a new month when one is due. If a change of calendar would return to
// the previous month, and the current month already has counts, it stays in the current month,
// because the previous month's bill may already have been sent.
func (b *Store) advanceMonthLocked(now time.Time) {
	if now.Before(b.ends) {
		return
	}
	start, end := b.calendar.Window(calendar.Month, now)
	b.month, b.ends = b.calendar.In(start).Format(monthLayout), end
	switch next := b.calendar.In(end).Format(monthLayout); {
	case b.own == nil || b.own.Month == b.month:
	case b.own.Month == next && !b.own.Empty:
		b.month = next
	default:
		b.ended, b.own = append(b.ended, b.own), nil
	}
}

func (b *Store) openLocked(now time.Time) {
	head := Head{ID: b.cfg.Random(), Month: b.month, Node: b.cfg.Node, From: now.UnixMilli(), Empty: true}
	b.own = &draft{Head: head, content: b.cfg.New(), changed: true}
	b.begin()
}

// Update calls count to modify this process's counts for the current month. count runs under a
// lock, and must not call the store.
func (b *Store) Update(now time.Time, count func(Content)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.advanceMonthLocked(now)
	if b.own == nil {
		b.openLocked(now)
	}
	if b.own.Empty {
		b.own.Empty, b.own.From = false, now.UnixMilli()
	}
	b.own.changed = true
	count(b.own.content)
}

// View calls read with this process's counts for the current month. read runs under a lock, and
// must not call the store. View returns the month and the ID of the part that holds the counts. If
// the process has no such part, the ID is 0 and read is not called.
func (b *Store) View(now time.Time, read func(Content)) (month string, id uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.advanceMonthLocked(now)
	if b.own == nil {
		return b.month, 0
	}
	read(b.own.content)
	return b.month, b.own.ID
}

// Seal creates a new immutable version of this process's counts, if they have changed. Only such
// versions are saved and sent to peers.
func (b *Store) Seal(now time.Time) { b.seal(now, false) }

// Close creates the final version of this process's counts. Any later count goes into a new part.
func (b *Store) Close(now time.Time) {
	b.expected.Store(false)
	b.seal(now, true)
}

func (b *Store) seal(now time.Time, last bool) {
	b.sealing.Lock()
	defer b.sealing.Unlock()
	b.mu.Lock()
	b.advanceMonthLocked(now)
	if last && b.own != nil {
		b.ended, b.own = append(b.ended, b.own), nil
	} else if b.own == nil && b.expected.Load() {
		b.openLocked(now)
	}
	due := b.ended
	b.ended = nil
	for _, d := range due {
		d.Closed = true
	}
	if d := b.own; d != nil && d.changed {
		due = append(due, d)
	}
	var sealed []*encodedPart
	for _, d := range due {
		d.Version = d.Version + 1
		d.Until = now.UnixMilli()
		d.changed = false
		sealed = append(sealed, b.storage.encode(d.Head, d.content.Encode()))
	}
	b.mu.Unlock()
	for _, p := range sealed {
		b.storage.put(p, true)
	}
}

// AddClosed imports external counts as a separate, closed part. h needs a month, a version, and an
// ID derived from the source of the counts, so that importing them again changes nothing.
func (b *Store) AddClosed(now time.Time, h Head, c Content) {
	h.Node = b.cfg.Node
	h.From = now.UnixMilli()
	h.Until = now.UnixMilli()
	h.Closed = true
	h.Imported = true
	b.storage.put(b.storage.encode(h, c.Encode()), true)
	b.begin()
}

// Open returns the ID of the part that holds this process's counts for the current month, or 0 if
// there is none.
func (b *Store) Open() uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.own == nil {
		return 0
	}
	return b.own.ID
}

// Counted lists the months that have any counts, newest first.
func (b *Store) Counted() []string {
	var own []string
	b.mu.Lock()
	if b.own != nil && !b.own.Empty {
		own = append(own, b.own.Month)
	}
	b.mu.Unlock()
	return b.storage.counted(own)
}

// monthsKept returns how many months are retained. A store without a directory retains fewer,
// because memory is scarcer than disk space.
func (b *Store) monthsKept() int {
	if b.cfg.Dir == "" {
		return 2
	}
	return 13
}

// Oldest returns the first month that is kept.
func (b *Store) Oldest(now time.Time) string {
	month, _ := time.Parse(monthLayout, b.Month(now))
	return month.AddDate(0, 1-b.monthsKept(), 0).Format(monthLayout)
}

// Heads returns the metadata of a month's stored parts, of which there is one per process.
func (b *Store) Heads(month string) []Head { return b.storage.heads(month) }

// Read calls visit with the body of each listed part, and returns the heads of the versions that it
// read. It skips parts whose files are damaged.
func (b *Store) Read(heads []Head, visit func(body []byte)) (read []Head, err error) {
	for _, h := range heads {
		data, err := b.storage.read(h.Month, h.ID)
		if err != nil {
			return read, err
		}
		if data != nil {
			h, body, _ := b.storage.split(data) // cannot fail: read has validated the data
			visit(body)
			read = append(read, h)
		}
	}
	return read, nil
}

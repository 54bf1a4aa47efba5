// Package parts replicates monthly totals, such as the bill, so that nothing is counted twice.
//
// Each process counts in a part of its own, under a random id. Only that process changes the part,
// and it numbers the versions. All nodes keep copies of all parts, and a total is the sum of the
// newest version of each. This is a grow-only counter with one entry for each process. Counts never
// move from one part to another, so no lost or repeated message and no restored backup can count
// anything twice.
//
// A part is closed when its process stops or its month ends. One that stays open without its process
// may lack its last counts. A process that expects to count opens an empty part before it serves, so
// that its crash shows even if none of its counts has reached a disk or a peer.
//
// A [Store] holds the parts. It is told the time, and does not look into their content. A [Replicator]
// exchanges them with the peers, and makes them a [durable.Kind]. Both are safe for concurrent use.
package parts

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/base/calendar"
)

// Content is what one process has counted in one month.
type Content interface {
	// Encode returns the body of the part, which is empty if nothing is counted.
	Encode() []byte
}

// Config configures a store.
type Config struct {
	Node string
	Dir  string // for its files; empty for none
	// Format is the first line of each part, with its line feed.
	Format string
	New    func() Content
	// Valid reports whether an untrusted body can be decoded.
	Valid func(body []byte) bool
	// MonthBytes, unless it is 0, is the size of a month from which further parts of peers are refused.
	MonthBytes int
	Random     func() uint64
}

// Store is what one node knows of the parts. Update never waits for the disk.
type Store struct {
	cfg      Config
	begun    chan struct{} // closed at the first count or part
	begin    func()
	expected atomic.Bool // the process keeps a part open, even without counts
	storage  storage

	sealing sync.Mutex // keeps versions in order; taken before mu

	mu       sync.Mutex // guards the rest
	calendar calendar.Calendar
	month    string
	ends     time.Time // of the month
	own      *draft    // nil while no part is open
	ended    []*draft  // of months that are over, until they are sealed
}

// draft is a part that this process counts in.
type draft struct {
	Head
	content Content
	changed bool
}

// NewStore returns an empty store.
func NewStore(cfg Config) *Store {
	b := &Store{cfg: cfg, begun: make(chan struct{})}
	b.storage = storage{dir: cfg.Dir, format: cfg.Format, monthBytes: cfg.MonthBytes, valid: cfg.Valid, months: map[string]*monthParts{}}
	b.begin = sync.OnceFunc(func() { close(b.begun) })
	return b
}

// Begun is closed once there may be anything to save or to exchange.
func (b *Store) Begun() <-chan struct{} { return b.begun }

// Expect says that this process may count. From the next Seal until Close, it has an open part.
func (b *Store) Expect() {
	if !b.expected.Load() {
		b.expected.Store(true)
		b.begin()
	}
}

// SetCalendar says when months begin from now on.
func (b *Store) SetCalendar(c calendar.Calendar) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.calendar, b.ends = c, time.Time{}
}

// Month returns the present month, named by the date of its first day.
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
	// The month that holds the 15th begins either in the same month or in the one before.
	start, end = b.calendar.Window(calendar.Month, first.AddDate(0, 0, 14))
	if b.calendar.In(start).Format(monthLayout) != month {
		return b.calendar.Window(calendar.Month, end)
	}
	return start, end
}

// advanceMonthLocked begins a new month when it is due. Counting does not go back from a month that has
// counts to an earlier one, whose bill may have been sent.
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

// Update lets count change this process's part. count runs under a lock, and must not call the store.
func (b *Store) Update(now time.Time, count func(Content)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.advanceMonthLocked(now); b.own == nil {
		b.openLocked(now)
	}
	if b.own.Empty {
		b.own.Empty, b.own.From = false, now.UnixMilli()
	}
	b.own.changed = true
	count(b.own.content)
}

// View shows this process's part to read, under the rules of Update. It returns the present month
// and the id of the part. If there is none, the id is 0 and read is not called.
func (b *Store) View(now time.Time, read func(Content)) (month string, id uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.advanceMonthLocked(now); b.own == nil {
		return b.month, 0
	}
	read(b.own.content)
	return b.month, b.own.ID
}

// Seal makes a new version of this process's part, if it has new counts. Only versions are saved
// and exchanged.
func (b *Store) Seal(now time.Time) { b.seal(now, false) }

// Close seals the part for good. A later count begins another.
func (b *Store) Close(now time.Time) {
	b.expected.Store(false)
	b.seal(now, true)
}

func (b *Store) seal(now time.Time, last bool) {
	b.sealing.Lock()
	defer b.sealing.Unlock()
	b.mu.Lock()
	if b.advanceMonthLocked(now); last && b.own != nil {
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
		d.Version, d.Until, d.changed = d.Version+1, now.UnixMilli(), false
		sealed = append(sealed, b.storage.encode(d.Head, d.content.Encode()))
	}
	b.mu.Unlock()
	for _, p := range sealed {
		b.storage.put(p, true)
	}
}

// AddClosed adds counts from outside as a closed part of their own. The head needs a month, a version,
// and an id that is derived from the source of the counts, so that adding them again changes nothing.
func (b *Store) AddClosed(now time.Time, h Head, c Content) {
	h.Node, h.From, h.Until, h.Closed, h.Imported = b.cfg.Node, now.UnixMilli(), now.UnixMilli(), true, true
	b.storage.put(b.storage.encode(h, c.Encode()), true)
	b.begin()
}

// Open returns the id of the part that this process counts in, or 0.
func (b *Store) Open() uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.own == nil {
		return 0
	}
	return b.own.ID
}

// Counted lists the months in which anything is counted, newest first.
func (b *Store) Counted() []string {
	var own []string
	b.mu.Lock()
	if b.own != nil && !b.own.Empty {
		own = append(own, b.own.Month)
	}
	b.mu.Unlock()
	return b.storage.counted(own)
}

// monthsKept is fewer without files, because memory is dearer than a disk.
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

// Heads lists the sealed parts of a month.
func (b *Store) Heads(month string) []Head { return b.storage.heads(month) }

// Read calls visit with the body of each of the parts, and returns the versions that it has read.
// It leaves out those whose files are damaged.
func (b *Store) Read(heads []Head, visit func(body []byte)) (read []Head, err error) {
	for _, h := range heads {
		data, err := b.storage.read(h.Month, h.ID)
		if err != nil {
			return read, err
		}
		if data != nil {
			h, body, _ := b.storage.split(data) // it is valid
			visit(body)
			read = append(read, h)
		}
	}
	return read, nil
}

package status

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/subak-io/subak/enforce/envoy/quota"
	"github.com/subak-io/subak/internal/base/fdlimit"
	"github.com/subak-io/subak/internal/model/api"
)

// cutFor is how long the alarm outlasts a report that was cut.
const cutFor = 5 * time.Minute

// shortFor is how long the alarm for file descriptors outlasts the shortage: at the
// limit some are free now and then, and that is one incident.
const shortFor = 30 * time.Second

const mishapsMax = 16

// Mishaps keeps an alarm raised for a while after an event. It is safe for concurrent use.
type Mishaps struct {
	now func() int64

	mu   sync.Mutex
	list []mishap
}

type mishap struct {
	kind         api.AlarmKind
	about, words string // a later one about the same replaces it
	until        int64
}

// NewMishaps takes the lease clock.
func NewMishaps(now func() int64) *Mishaps { return &Mishaps{now: now} }

func (m *Mishaps) note(kind api.AlarmKind, about, words string, lasts time.Duration) {
	x := mishap{kind, about, words, m.now() + int64(lasts)}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.list = slices.DeleteFunc(m.list, func(y mishap) bool { return y.kind == x.kind && y.about == x.about })
	m.list = append(m.list[max(0, len(m.list)-mishapsMax):], x)
}

// Alarms lists those that still stand.
func (m *Mishaps) Alarms(now int64) (list []api.Alarm) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, kind := range []api.AlarmKind{api.AlarmReport, api.AlarmDescriptors} {
		var words []string
		for _, x := range m.list {
			if x.kind == kind && now < x.until {
				words = append(words, x.words)
			}
		}
		list = append(list, api.AlarmOf(kind, words)...)
	}
	return list
}

// Cut says that a proxy's usage report was not believed.
func (m *Mishaps) Cut(c quota.Cut) {
	class := c.Budget + "/" + c.Class
	m.note(api.AlarmReport, class, fmt.Sprintf("the proxy %+q reported %d admitted units of %s, but its quotas allowed %d, and only those are counted; "+
		"fix: correct that proxy's reports", c.Holder, c.Reported, class, c.Believed), cutFor)
}

// Shortage says that no file descriptor is free.
func (m *Mishaps) Shortage() {
	m.note(api.AlarmDescriptors, "", fmt.Sprintf(
		"out of file descriptors (the limit is %d): new client connections are closed, and new backend connections may fail. "+
			"Raise the limit (LimitNOFILE= in systemd, --ulimit nofile= in Docker), or set limits.connections on the listeners", fdlimit.Limit()), shortFor)
}

// Drops counts what the core refused or could not do, by reason. Reasons are words of our
// own code, so their number is bounded. The zero value is ready for use.
type Drops struct {
	mu     sync.Mutex
	counts map[string]uint64
}

// Count notes one drop. The packages below write their reasons with dashes or underscores;
// operators see one way.
func (d *Drops) Count(reason string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.counts == nil {
		d.counts = map[string]uint64{}
	}
	d.counts[strings.ReplaceAll(reason, "-", "_")]++
}

// Counts returns a copy, which is never nil.
func (d *Drops) Counts() map[string]uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	counts := map[string]uint64{}
	maps.Copy(counts, d.counts)
	return counts
}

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

// reportAlarmDuration is how long the alarm outlasts a report that was cut.
const reportAlarmDuration = 5 * time.Minute

// descriptorAlarmDuration is how long the alarm for file descriptors outlasts the shortage: at the
// limit some are free now and then, and that is one incident.
const descriptorAlarmDuration = 30 * time.Second

const maxIncidents = 16

// Incidents keeps an alarm raised for a while after an event. It is safe for concurrent use.
type Incidents struct {
	now func() int64

	mu   sync.Mutex
	list []incident
}

type incident struct {
	kind         api.AlarmKind
	about, words string // a later one about the same replaces it
	until        int64
}

// NewIncidents takes the lease clock.
func NewIncidents(now func() int64) *Incidents { return &Incidents{now: now} }

func (m *Incidents) note(kind api.AlarmKind, about, words string, lasts time.Duration) {
	x := incident{kind, about, words, m.now() + int64(lasts)}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.list = slices.DeleteFunc(m.list, func(y incident) bool { return y.kind == x.kind && y.about == x.about })
	m.list = append(m.list[max(0, len(m.list)-maxIncidents):], x)
}

// Alarms lists those that still stand.
func (m *Incidents) Alarms(now int64) (list []api.Alarm) {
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
func (m *Incidents) Cut(c quota.Cut) {
	class := c.Budget + "/" + c.Class
	m.note(api.AlarmReport, class, fmt.Sprintf("the proxy %+q reported %d admitted units of %s, but its quotas allowed %d, and only those are counted; "+
		"fix: correct that proxy's reports", c.Holder, c.Reported, class, c.Believed), reportAlarmDuration)
}

// Shortage says that no file descriptor is free.
func (m *Incidents) Shortage() {
	m.note(api.AlarmDescriptors, "", fmt.Sprintf(
		"out of file descriptors (the limit is %d): new client connections are closed, and new backend connections may fail. "+
			"Raise the limit (LimitNOFILE= in systemd, --ulimit nofile= in Docker), or set limits.connections on the listeners", fdlimit.Limit()), descriptorAlarmDuration)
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
